// The main test with real processes: three nodes under load that crash, freeze and return.
// Afterwards nothing acknowledged is missing, and nothing revoked or expired is valid.

import Foundation
import HoldfastClient
import TestConditions
import Testing

@Suite("A cluster of processes", .realTime, .serialized)
struct CrashTests {
    private static let workers = 12

    @Test("crashes of leaders, of all nodes, and a frozen leader lose nothing")
    func faults() async throws {
        try await TestCluster.withClient { cluster, client in
            let load = Load(client: client)
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<Self.workers {
                    group.addTask { await load.run(worker: worker) }
                }
                defer { load.stop() }
                try await crashLeaders(cluster, client, load)
                try await cluster.wait(forLogins: 20, of: load)
                try await freezeLeader(cluster, client)
                try await cluster.wait(forLogins: 20, of: load)
                try await crashAll(cluster, client)
                try await cluster.wait(forLogins: 20, of: load)
            }
            try await judge(load)
        }
    }

    /// Ten times: kills the leader of a key, waits until a write succeeds, and restarts the node.
    private func crashLeaders(
        _ cluster: TestCluster,
        _ client: HoldfastClient,
        _ load: Load
    ) async throws {
        var pauses: [Duration] = []
        for round in 0..<10 {
            try await cluster.wait(forLogins: 20, of: load)
            let key = "crash-\(round)"
            try await client.set(key, [1], repetition: .always)
            let leader = try await cluster.leader(of: key)
            try cluster.crash(leader)
            let start = ContinuousClock.now
            try await client.set(key, [2], repetition: .always)
            pauses.append(ContinuousClock.now - start)
            #expect(try await client.get(key) == [2])
            try cluster.start(leader)
            try await cluster.waitUntilReady()
        }
        pauses.sort()
        print("writes resumed after a leader's crash: median \(pauses[5]), worst \(pauses[9])")
    }

    private func freezeLeader(_ cluster: TestCluster, _ client: HoldfastClient) async throws {
        let key = "freeze"
        try await client.set(key, [1], repetition: .always)
        let leader = try await cluster.leader(of: key)
        try cluster.freeze(leader)
        try await client.set(key, [2], repetition: .always)
        try cluster.signal(leader, SIGCONT)
        // The old leader still believes that it leads, but must not return the old value.
        for _ in 0..<20 { #expect(try await client.get(key) == [2]) }
        try await cluster.waitUntilReady()
    }

    private func crashAll(_ cluster: TestCluster, _ client: HoldfastClient) async throws {
        try await client.set("all", [1], repetition: .always)
        for name in cluster.names { try cluster.crash(name) }
        for name in cluster.names { try cluster.start(name) }
        try await cluster.waitUntilReady()
        #expect(try await client.get("all") == [1])
    }

    private func judge(_ load: Load) async throws {
        let ledger = try await load.check()
        print(
            """
            acknowledged: \(ledger.created) logins, \(ledger.revocations) logouts, \
            \(ledger.written) values; \(ledger.validated) validations, \(ledger.failed) failed calls
            """
        )
        #expect(ledger.broken.prefix(5) == [])
        #expect(ledger.created >= 260, "too little was asked for this to prove anything")
        #expect(ledger.revocations >= 50)
        #expect(ledger.short.count >= 10)
        #expect(ledger.written >= 200)
        #expect(ledger.validated >= 750)
    }

    @Test("SIGTERM transfers leadership and ends with exit code 0, and the node can start again")
    func terminate() async throws {
        try await TestCluster.withClient { cluster, client in
            let session = try await client.sessions.create(for: "alice")
            for name in cluster.names {
                #expect(try cluster.terminate(name) == 0)
                guard case .valid = try await client.sessions.validate(session.token) else {
                    Issue.record("a session was lost when \(name) ended")
                    return
                }
                try cluster.start(name)
                try await cluster.waitUntilReady()
            }
        }
    }
}
