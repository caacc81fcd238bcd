// Tests `reads: lease` with real clocks and paused processes: a lease allows reads without a quorum
// while it lasts, and not a moment longer.

import ClusterConfig
import Foundation
import HoldfastServer
import TestConditions
import Testing

@Suite("Reads by lease", .realTime, .serialized)
struct LeaseTests {
    private static let settings = ["reads: lease", "max-clock-drift: 1%"]

    /// Returns the reply to a GET: the value, or the first word of the error.
    private func answer(_ client: RawClient) -> String {
        guard let line = client.line() else { return "nothing" }
        guard line.hasPrefix("$") else { return String(line.prefix { $0 != " " }) }
        return client.line() ?? "nothing"
    }

    @Test("a leader whose followers are frozen answers until its lease ends")
    func followersFrozen() async throws {
        try await TestCluster.with(settings: Self.settings) { cluster in
            var answered = 0
            var leader = ""
            // A host that is busy with other tests may need several attempts.
            for attempt in 1...10 where answered < 3 {
                if attempt > 1 { try await thaw(cluster, leader) }
                let client: RawClient
                (leader, client) = try await write("1", to: "k", in: cluster)
                answered = try freezeAndRead(cluster, leader, client)
            }
            print("reads by lease while nobody else could be asked: \(answered)")
            // A follower may still confirm the first read, before its signal has taken effect.
            #expect(answered >= 3)
            // The lease has ended, and the followers cannot renew it.
            try await Task.sleep(for: .seconds(1))
            let late = try RawClient(port: cluster.clusterPort(of: leader))
            late.send(command: ["GET", "k"])
            #expect(answer(late) == "-UNAVAILABLE")
            try await thaw(cluster, leader)
            late.send(command: ["GET", "k"])
            #expect(["1", "-MOVED"].contains(answer(late)))
        }
    }

    /// Writes through the leader. Returns its name and the connection to it.
    private func write(
        _ value: String,
        to key: String,
        in cluster: TestCluster
    ) async throws -> (String, RawClient) {
        let (leader, client, line) = try await cluster.askLeader(of: key, ["SET", key, value])
        #expect(line == "+OK")
        return (leader, client)
    }

    /// Freezes all other nodes. Returns how many reads are answered in the next 150 ms.
    private func freezeAndRead(
        _ cluster: TestCluster,
        _ leader: String,
        _ client: RawClient
    ) throws -> Int {
        for name in cluster.names where name != leader { try cluster.freeze(name) }
        let frozen = ContinuousClock.now
        var answered = 0
        while true {
            client.send(command: ["GET", "k"])
            while !client.hasBytes {
                if ContinuousClock.now - frozen > .milliseconds(150) { return answered }
            }
            let found = answer(client)
            // The leadership was transferred just before the others froze.
            if found == "-MOVED" { return answered }
            #expect(found == "1")
            answered += 1
        }
    }

    private func thaw(_ cluster: TestCluster, _ leader: String) async throws {
        for name in cluster.names where name != leader { try cluster.signal(name, SIGCONT) }
        try await cluster.waitUntilReady()
    }

    @Test("a leader that wakes up after others have written serves nothing stale")
    func leaderFrozen() async throws {
        try await TestCluster.with(settings: Self.settings) { cluster in
            var values = 0
            var redirects = 0
            for round in 1...4 {
                let key = "k\(round)"
                let (leader, old) = try await write("old", to: key, in: cluster)
                try cluster.freeze(leader)
                // They wait in its socket while it is frozen, and it reads them when it wakes up.
                for _ in 0..<200 { old.send(command: ["GET", key]) }
                try await write(key, "new", past: leader, in: cluster)
                try cluster.signal(leader, SIGCONT)
                for _ in 0..<200 {
                    let found = answer(old)
                    if found == "new" { values += 1 }
                    if found == "-MOVED" { redirects += 1 }
                    #expect(["new", "-MOVED", "-UNAVAILABLE"].contains(found))
                }
                try await cluster.waitUntilReady()
            }
            print("reads of a leader that woke up: \(values) new, \(redirects) redirected")
            #expect(values + redirects >= 400)
        }
    }

    /// Writes through the current leader.
    private func write(
        _ key: String,
        _ value: String,
        past frozen: String,
        in cluster: TestCluster
    ) async throws {
        let others = cluster.names.filter { $0 != frozen }
        for attempt in 0..<200 {
            let name = others[attempt % others.count]
            let client = try RawClient(port: cluster.clusterPort(of: name))
            client.send(command: ["SET", key, value])
            if client.line() == "+OK" { return }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw ProcessFailure(description: "nobody took the write")
    }
}
