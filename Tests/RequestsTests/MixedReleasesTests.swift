// What a node does while others run an earlier release.

import Bytes
import Commands
import HoldfastWire
import RaftCore
import Testing

@testable import Requests

@Suite("Mixed releases")
struct MixedReleasesTests {
    private static let oldLevel =
        "OLDLEVEL this needs cluster level 4; nothing was done. When all nodes run this release, "
        + "'holdfast upgrade finalize' raises the level"

    private let host = IdleHost()

    private func meaning(of text: String, for request: String = "SET a 1") throws -> StepResult {
        guard case .keyed(let step) = try host.view.reader.read(RequestFrame(request)) else {
            throw ErrorReply.syntax
        }
        return StepResult(leaderReply: .error(text), to: step)
    }

    @Test("the errors of released nodes keep their texts and their meanings")
    func releasedTexts() throws {
        let failures: [String: StepResult.Failure] = [
            "MOVED 1 host:7101": .moved,
            "UNAVAILABLE no leader for slot 1; nothing was done": .noLeader,
            "UNAVAILABLE no leader on a closing connection; nothing was done": .recalled,
            "UNAVAILABLE this node was removed from the cluster, connect to another one; "
                + "nothing was done": .removed,
            "UNAVAILABLE no quorum answered in time; the outcome is unknown": .unknown,
            Self.oldLevel: .oldLevel(needed: .fourth),
        ]
        for (text, failure) in failures {
            #expect(try meaning(of: text) == .failed(failure, ErrorReply(text)))
        }
        #expect(try meaning(of: "ERR " + Self.oldLevel) == meaning(of: Self.oldLevel))
        let unconfirmed =
            "UNAVAILABLE the connection is closing, and the refresh token is not the newest; "
            + "nothing was done. Keep the connection open until the reply, or add CONFIRMED"
        #expect(try meaning(of: unconfirmed) == .needsConfirmation)
    }

    @Test("a leader that cannot parse a request runs an older release")
    func olderLeader() throws {
        let refusals = [
            "APPEND a 1": "ERR unknown command 'APPEND'",
            "SESSION FORGET a": "ERR unknown subcommand 'FORGET'. Try SESSION HELP.",
            "SESSION VALIDATE id PLACE DE": "ERR syntax error",
        ]
        for (request, text) in refusals {
            #expect(try meaning(of: text, for: request) == .oldLevel(needing: .latest))
        }
        #expect(
            try meaning(of: "ERR syntax error", for: "SET a 1 EX") == .value(RESPValue(.syntax))
        )
    }

    @Test(
        "each port refuses a request while a member lacks its level",
        arguments: [
            "SET a 1": 1, "SESSION CREATE a": 1, "HOLDFAST UPGRADE FINALIZE SLOT 0": 1,
            "HOLDFAST USERS REMOVE a": 2,
            "SESSION CREATE a REFRESH": 3, "SESSION CREATE a FROM id": 3, "LLEN a": 4,
            "LPOP a 2": 4, "HOLDFAST APPS LIST": 4,
            "HOLDFAST SESSION-KEYS LIST": 4, "HOLDFAST BACKUP DONE": 4,
            "HOLDFAST POLICY SET a PLACES ON": 4,
            "SESSION ROTATE id IP a AGENT b PLACE c": 5,
        ] as [String: UInt8]
    )
    func neededLevels(request: String, level: UInt8) {
        func refusal(at port: ClientPort) -> UInt8? {
            let client = ClientState(
                Principal(.keys, at: port, isLocal: true),
                ClientOrigin(),
                host.view,
                host
            )
            let admission = client.admit(RequestFrame(request), readAt: 0, now: .zero) { _, _ in
                .null
            }
            guard case .run(let request) = admission else { return 0 }
            guard case .reply(let reply) = client.start(request) else { return nil }
            return reply.asError?.neededLevel?.rawValue
        }
        host.level = .first
        for release in 1...ClusterLevel.latest.rawValue {
            host.oldestRelease = ClusterLevel(rawValue: release)
            for port in [ClientPort.cluster, .http] {
                #expect(refusal(at: port) == (release < level ? level : nil))
            }
        }
        // A node that was started with an old release after the upgrade is about to exit.
        (host.level, host.oldestRelease) = (.latest, .first)
        #expect(refusal(at: .cluster) == nil)
    }
}
