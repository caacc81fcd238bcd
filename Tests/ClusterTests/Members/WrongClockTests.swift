// Hosts that have the wrong time at startup, for example a local time taken for UTC. The times
// that a leader writes into the log end sessions permanently.

import Foundation
import HoldfastClient
import HoldfastServer
import TestConditions
import Testing

@Suite("Nodes that start with wrong clocks", .realTime, .serialized)
struct WrongClockTests {
    /// Sets the clock two hours ahead, by Tests/Tools/DiskFaults/clock_faults.c.
    private static let ahead = [
        "LD_PRELOAD": NodeProcess.executable("libDiskFaults.so"), "CLOCK_FAULT_SECONDS": "7200",
    ]
    private static let options = SessionOptions(idle: .seconds(1_800), lifetime: .seconds(86_400))

    private static func logIn(_ count: Int, _ client: HoldfastClient) async throws
        -> [SessionToken]
    {
        var tokens: [SessionToken] = []
        for number in 0..<count {
            let session = try await client.sessions.create(for: "user-\(number)", options)
            tokens.append(session.token)
        }
        return tokens
    }

    @Test("in a cluster it uses the other nodes' time, leads last, and ends no session")
    func inACluster() async throws {
        try await TestCluster.withClient { cluster, client in
            let tokens = try await Self.logIn(40, client)
            try cluster.crash("n2")
            try cluster.start("n2", environment: Self.ahead)
            try await cluster.wait(for: "differs from those of the other nodes", from: "n2")
            let time = try RawClient(port: cluster.port(of: "n2")).ask("TIME")
            #expect(abs(try #require(Double(time[0])) - Date().timeIntervalSince1970) < 60)
            try await cluster.wait { await cluster.groupsLed(by: "n2") == 0 }
            let after = try await Self.logIn(40, client)
            #expect(try await client.countValid(tokens + after) == 80)
        }
    }

    @Test(
        "when all clocks are corrected, dates follow and timeouts stay",
        arguments: [7200, -7200]
    )
    func corrected(error: Int) async throws {
        try await TestCluster.with(groupCount: 1) { cluster in
            let armed = URL(filePath: cluster.directory + "/wrong")
            try Data().write(to: armed)
            for name in cluster.names { try cluster.crash(name) }
            let faults = ["CLOCK_FAULT_SECONDS": "\(error)", "CLOCK_FAULT_ARMED": armed.path]
            for name in cluster.names {
                try cluster.start(name, environment: Self.ahead.merging(faults) { $1 })
            }
            try await cluster.waitUntilReady()
            let client = try RawClient(port: cluster.port(of: "n1"))
            var now: Int { Int(Date().timeIntervalSince1970) }
            func number(_ line: String) throws -> Int { try #require(Int(client.ask(line)[0])) }
            func waitForDates(ahead: Int) async throws {
                try await cluster.wait(or: "the dates are not \(ahead) s ahead") {
                    let end = try Int(client.ask("EXPIRETIME old")[0]) ?? 0
                    return try abs(end - (Int(client.ask("TTL old")[0]) ?? 0) - now - ahead) <= 2
                }
            }
            func logIn() throws -> String {
                let reply = try client.ask("SESSION CREATE ann IDLE 900 TTL 1000")
                return reply[try #require(reply.firstIndex(of: "id")) + 1]
            }
            try await cluster.wait { try client.ask("SET old 1 EX 1000") == ["OK"] }
            try await waitForDates(ahead: error)
            let (kept, ended) = (try logIn(), try logIn())
            try client.ask("SESSION REVOKE \(ended)")

            try FileManager.default.removeItem(at: armed)
            try await waitForDates(ahead: 0)
            #expect(600...1000 ~= (try number("TTL old")))
            for line in ["SET new 1 EXAT", "GETEX new EXAT", "EXPIREAT new"] {
                let date = now + 1000
                try client.ask("\(line) \(date)")
                #expect(try number("EXPIRETIME new") == date)
                #expect(600...1002 ~= (try number("TTL new")))
            }
            #expect(abs(try number("EVAL return(redis.call('TIME')[1]) 0") - now) < 400)
            let commands = [
                "CREATE ann TTL 1000", "VALIDATE \(kept)", "VALIDATE \(ended)", "RENEW \(kept)",
                "ALIVE \(kept.prefix(22))", "ROTATE \(kept)", "LIST ann", "HISTORY ann", "EVENTS *",
            ]
            for command in commands {
                let reply = try client.ask("SESSION " + command)
                let dates = zip(reply, reply.dropFirst()).filter {
                    $0.0 == "at" || $0.0.hasSuffix("-at")
                }.compactMap { Int($0.1) }
                #expect(!dates.isEmpty, "\(command): \(reply)")
                #expect(dates.allSatisfy { abs($0 / 1_000 - now) < 2_400 }, "\(command): \(reply)")
            }
        }
    }

    /// There are only two clocks, so the earlier time is used, which is the wrong one.
    @Test("a clock that is corrected while a third node is offline is followed: sessions expire")
    func setRight() async throws {
        try await TestCluster.withClient { cluster, client in
            // The logs have the right time.
            _ = try await Self.logIn(40, client)
            for name in ["n2", "n3"] { try cluster.crash(name) }
            let environment = [
                "LD_PRELOAD": NodeProcess.executable("libDiskFaults.so"),
                "CLOCK_FAULT_SECONDS": "-7200", "CLOCK_FAULT_LASTS": "10",
            ]
            try cluster.start("n2", environment: environment)
            try await cluster.wait { await cluster.groupsLed(by: "n2") >= 2 }
            var tokens: [SessionToken] = []
            for number in 0..<40 {
                let options = SessionOptions(lifetime: .seconds(1))
                let session = try await client.sessions.create(for: "user-\(number)", options)
                tokens.append(session.token)
            }
            try await cluster.wait(or: "they live on") { try await client.countValid(tokens) == 0 }
        }
    }

    /// It has no other node to ask. This also shows that the library changes the clock; otherwise
    /// the test above would prove nothing.
    @Test("a single node uses the clock of its host")
    func alone() async throws {
        try await TestCluster.withClient(nodeCount: 1) { cluster, client in
            let tokens = try await Self.logIn(5, client)
            #expect(try await client.countValid(tokens) == 5)
            try cluster.crash("n1")
            try cluster.start("n1", environment: Self.ahead)
            #expect(try await client.countValid(tokens) == 0)
        }
    }
}
