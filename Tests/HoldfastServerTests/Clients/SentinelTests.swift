// Tests the replies of the Sentinel port, without sockets.

import Commands
import HoldfastWire
import Secrets
import Testing

@testable import HoldfastServer

@Suite("The Sentinel port")
struct SentinelTests {
    private var session = SentinelSession()
    private var view = SentinelView(
        name: "mymaster",
        master: .init(runID: "a", host: "db1", port: 7201),
        others: [.init(runID: "b", host: "db2", port: 7502)],
        runID: "c"
    )
    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: RequestBounds(valueBytesMax: 1_024)
    )

    /// Returns all words of the replies; `nil` if the request waits.
    private mutating func ask(_ line: String) -> String? {
        let frame = RequestFrame(arguments: line.split(separator: " ").map { Array($0.utf8) })
        let view = view
        return session.replies(to: frame, reader, { view }).map { words(.array($0)) }
    }

    private func words(_ value: RESPValue) -> String {
        switch value {
        case .bulk(let bytes): String(decoding: bytes, as: UTF8.self)
        case .status(let text), .error(let text): text
        case .integer(let number): "\(number)"
        case .array(let values), .push(let values): values.map(words).joined(separator: " ")
        case .map(let pairs): words(.array(pairs.flatMap { [$0.key, $0.value] }))
        default: "nil"
        }
    }

    @Test("it names the master and the other nodes, and waits during an election")
    mutating func master() {
        check(ask("sentinel get-master-addr-by-name mymaster"), "db1 7201")
        check(ask("SENTINEL GET-MASTER-ADDR-BY-NAME other"), "nil")
        check(ask("SENTINEL MASTER other"), "ERR No such master with that name")
        check(ask("SENTINEL SENTINELS mymaster"), "name b ip db2 port 7502 runid b flags sentinel")
        check(ask("SENTINEL MASTERS")?.hasPrefix("name mymaster ip db1 port 7201"), true)
        view.master = nil
        for line in ["MASTERS", "MASTER mymaster", "GET-MASTER-ADDR-BY-NAME mymaster"] {
            check(ask("SENTINEL " + line), nil)
        }
        check(ask("SENTINEL SLAVES mymaster"), "")
        check(ask("INFO")?.contains("redis_mode:sentinel"), true)
    }

    @Test("it accepts any login, which gives access to nothing")
    mutating func noData() {
        check(ask("AUTH app wrong"), "OK")
        check(ask("HELLO 3 AUTH app wrong")?.contains("proto 3 id 0 mode sentinel"), true)
        for line in ["GET a", "SESSION CREATE a", "CLIENT LIST", "ACL USERS", "HOLDFAST NONCE"] {
            check(ask(line)?.hasPrefix("ERR unknown command: this is the Sentinel port"), true)
        }
    }

    @Test("a connection has few patterns, and short ones")
    mutating func patterns() {
        let refusal = "ERR the Sentinel port takes at most 8 patterns, of 256 bytes together"
        check(ask("PSUBSCRIBE " + String(repeating: "?", count: 257)), refusal)
        check(ask("PSUBSCRIBE a b c d e f g h")?.hasSuffix("h 8"), true)
        check(ask("PSUBSCRIBE a"), "psubscribe a 8")
        check(ask("PSUBSCRIBE i"), refusal)
    }

    @Test("subscribers of the channel or of a pattern learn of a new master")
    mutating func subscriptions() {
        let old = SentinelView.Server(runID: "b", host: "db2", port: 7202)
        let text = "+switch-master mymaster db2 7202 db1 7201"
        check(
            ask("SUBSCRIBE +switch-master +sdown"),
            "subscribe +switch-master 1 subscribe +sdown 2"
        )
        check(ask("PSUBSCRIBE * x*"), "psubscribe * 3 psubscribe x* 4")
        let replica = "pmessage * +slave slave db2:7202 db2 7202 @ mymaster db1 7201"
        let planned = ["message \(text)", "pmessage * \(text)", replica]
        check(session.messages(from: old, isDown: false, in: view).map(words), planned)
        let master = "master mymaster db2 7202"
        check(
            session.messages(from: old, isDown: true, in: view).map(words),
            [
                "message +sdown \(master)", "pmessage * +sdown \(master)",
                "pmessage * +odown \(master) #quorum 2/2",
            ] + planned
        )
        check(ask("PING"), "pong ")
        check(
            ask("SUBSCRIBE" + String(repeating: " a", count: 61))?.hasPrefix("ERR too many"),
            true
        )
        check(ask("UNSUBSCRIBE"), "unsubscribe +switch-master 3 unsubscribe +sdown 2")
        check(ask("PUNSUBSCRIBE *"), "punsubscribe * 1")
        check(session.messages(from: old, isDown: true, in: view), [])
    }
}
