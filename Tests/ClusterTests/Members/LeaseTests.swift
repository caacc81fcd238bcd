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
        var hasReadByLease = false
        // A lease lasts almost one election timeout. A busy host may need a longer one.
        for election in [500, 3_000, 12_000] where !hasReadByLease {
            let settings = Self.settings + ["timing: {election: \(election)ms}"]
            try await TestCluster.with(settings: settings) { cluster in
                for _ in 0..<3 where !hasReadByLease {
                    let (leader, client) = try await write("1", to: "k", in: cluster)
                    hasReadByLease = try freezeAndRead(cluster, leader, client)
                    if hasReadByLease {
                        // The lease ends meanwhile, and the followers cannot renew it.
                        try await Task.sleep(for: .milliseconds(election))
                        client.send(command: ["GET", "k"])
                        #expect(answer(client) == "-UNAVAILABLE")
                    }
                    try await thaw(cluster, leader)
                    try await cluster.wait {
                        client.send(command: ["GET", "k"])
                        return ["1", "-MOVED"].contains(answer(client))
                    }
                }
            }
        }
        #expect(hasReadByLease)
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

    /// Freezes all other nodes, and then reads. Returns whether the leader answers with the value,
    /// which no follower can have confirmed.
    private func freezeAndRead(
        _ cluster: TestCluster,
        _ leader: String,
        _ client: RawClient
    ) throws -> Bool {
        for name in cluster.names where name != leader { try cluster.freeze(name) }
        client.send(command: ["GET", "k"])
        let found = answer(client)
        // The lease may have ended already, or the leadership was transferred just before.
        #expect(["1", "-UNAVAILABLE", "-MOVED"].contains(found))
        return found == "1"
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
