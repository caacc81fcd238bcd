// A node whose host has the wrong time at startup, for example a local time taken for UTC. The
// times that a leader writes into the log end sessions permanently.

import Foundation
import HoldfastClient
import HoldfastServer
import TestConditions
import Testing

@Suite("A node that starts with a wrong clock", .realTime, .serialized)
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

    @Test("in a cluster it uses the other nodes' time, and ends no session when it leads again")
    func inACluster() async throws {
        try await TestCluster.withClient { cluster, client in
            let tokens = try await Self.logIn(40, client)
            try cluster.crash("n2")
            try cluster.start("n2", environment: Self.ahead)
            try await cluster.wait(for: "differs from those of the other nodes", from: "n2")
            // It gets its groups back, and writes its time into their logs.
            try await cluster.wait { await cluster.groupsLed(by: "n2") == 2 }
            let after = try await Self.logIn(40, client)
            #expect(try await client.countValid(tokens + after) == 80)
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
