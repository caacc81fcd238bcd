// A node without groups, for the tests of admission.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import Routing
import StateMachine

@testable import Requests
@testable import Simulation

final class IdleHost: RequestHost {
    let view = NodeView(
        reactor: 0,
        cluster: 1,
        groupCount: 2,
        parkingTicks: 10,
        patienceTicks: 5,
        tickMilliseconds: 50,
        reader: RequestReader(
            secrets: SeededSecrets(seed: 1),
            bounds: RequestBounds(valueBytesMax: 1_000)
        )
    )
    var auditedCount = 0

    let now = Instant.zero
    let agreedTime = HostTime(millisecondsSince1970: 0)
    let isTickNear = false
    let leaders = GroupDirectory(of: NodeID(1), groupCount: 2, reactorCount: 1)
    let scriptSources: any ScriptSources = KnownScripts()

    init() { view.isTogether = false }

    func recordRefusedCommand(by user: [UInt8], from address: String) { auditedCount += 1 }
    func subscriberCount(of channel: ArraySlice<UInt8>, in application: ApplicationID) -> Int { 0 }
    func lookUp(_: Requests.ClientRequest, in group: GroupID, suitsFollower: Bool) -> Bool { false }
    func submit(_ request: GroupRequest) {}
    func forward(_ forward: Forward) {}
    func withdrawWrites(of clients: Set<UInt64>) {}
    func reply(to target: ReplyTarget, with work: @escaping @Sendable () -> RESPValue) {}
    func scheduleTurn() {}
}

extension RequestFrame {
    private static let examples: [Substring: String] = {
        let id = SeededSecrets(seed: 2).mint(slot: 0)
        let token = RefreshSecret(
            handle: id.handle,
            familyDigits: ArraySlice(repeating: 1, count: RefreshSecret.familyCount),
            digits: ArraySlice(repeating: 2, count: RefreshSecret.secretCount)
        )
        let nobody = Requester(user: [], address: [])
        return [
            "id": id.text, "handle": "\(id.handle)",
            "token": String(decoding: token.ascii, as: UTF8.self),
            "verifier": "sha256$" + String(repeating: "0", count: 64),
            "a-user": Command.audited(.user(.remove([97])), by: nobody).text,
            "a-level": Command.audited(.raiseLevel(.latest), by: nobody).text,
        ]
    }()

    /// Splits a line into words, and replaces those such as `id` with a valid example.
    init(_ line: String) {
        let words = line.split(separator: " ").map { Self.examples[$0] ?? String($0) }
        self.init(arguments: words.map { Array($0.utf8) })
    }
}
