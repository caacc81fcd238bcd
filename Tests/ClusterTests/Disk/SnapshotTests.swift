// Snapshots in real processes: logs are cut, nodes start from the rest, and nodes that were offline
// for too long receive snapshots.

import ClusterStatus
import Foundation
import HoldfastClient
import HoldfastServer
import TestConditions
import Testing

@Suite("Nodes whose logs are cut", .realTime, .serialized)
struct SnapshotTests {
    /// A snapshot every 20 entries, and no entries kept before it: three rounds of `write` are
    /// enough.
    private static let settings = ["snapshot: {entries: 20, trailing: 0}"]

    private func with(
        nodeCount: Int,
        spareCount: Int = 0,
        _ body: (TestCluster, HoldfastClient) async throws -> Void
    ) async throws {
        try await TestCluster.withClient(
            nodeCount: nodeCount,
            spareCount: spareCount,
            settings: Self.settings,
            body
        )
    }

    /// Writes `rounds` times to each of 60 keys, one after the other, so that each write is an
    /// entry.
    private func write(_ client: HoldfastClient, rounds: Range<Int>) async throws {
        for round in rounds {
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<6 {
                    group.addTask {
                        for key in 0..<10 {
                            let value = Self.value(worker, key, round)
                            try await client.set("k-\(worker)-\(key)", value, repetition: .always)
                        }
                    }
                }
                try await group.waitForAll()
            }
        }
    }

    private static func value(_ worker: Int, _ key: Int, _ round: Int) -> [UInt8] {
        Array("\(worker):\(key):\(round)".utf8)
    }

    private func check(_ client: HoldfastClient, round: Int) async throws {
        for worker in 0..<6 {
            for key in 0..<10 {
                let found = try await client.get("k-\(worker)-\(key)")
                #expect(found == Self.value(worker, key, round))
            }
        }
    }

    /// Returns the last entry in the newest snapshot of each group on a node.
    private func snapshots(_ cluster: TestCluster, _ name: String) throws -> [Int: UInt64] {
        var newest: [Int: UInt64] = [:]
        for file in try cluster.snapshots(at: name) {
            let parts = file.split(separator: "-")
            guard let group = Int(parts[0]), let index = UInt64(parts[1]) else { continue }
            newest[group] = max(newest[group] ?? 0, index)
        }
        return newest
    }

    @Test("a restarted node has the data of its snapshots and of the log after them")
    func restart() async throws {
        try await with(nodeCount: 1) { cluster, client in
            let session = try await client.sessions.create(for: "alice")
            for turn in 0..<3 {
                try await write(client, rounds: turn * 6..<turn * 6 + 6)
                try cluster.crash("n1")
                let cut = try snapshots(cluster, "n1")
                #expect(cut.count == 6)
                #expect(cut.values.allSatisfy { $0 >= 20 }, "\(cut)")
                try cluster.start("n1")
                try await cluster.waitUntilReady()
                try await check(client, round: turn * 6 + 5)
            }
            guard case .valid = try await client.sessions.validate(session.token) else {
                Issue.record("the session of before the snapshots is lost")
                return
            }
        }
    }

    @Test("a node that was offline while the others cut their logs gets snapshots, and serves")
    func catchUp() async throws {
        try await with(nodeCount: 3) { cluster, client in
            try await write(client, rounds: 0..<2)
            try cluster.crash("n3")
            try await write(client, rounds: 2..<9)
            try cluster.start("n3")
            try await cluster.wait(for: "snapshot received", from: "n3")
            try await cluster.waitUntilReady()
            let received = try cluster.words("n3").matches(of: /snapshot received/).count
            print("snapshots received by the node that was away: \(received)")
            // At least the one that the test has waited for; the number of others depends on the
            // speed of the host.
            #expect(received >= 1)
            // Now it is one of the two nodes that have everything.
            try cluster.crash("n1")
            try await check(client, round: 8)
            try await write(client, rounds: 9..<11)
            try await check(client, round: 10)
        }
    }

    /// They are a majority, and could start again without the data of the third node.
    @Test("two of three nodes that lost their disks start no cluster, with or without the third")
    func lostMajority() async throws {
        try await with(nodeCount: 3) { cluster, client in
            try await write(client, rounds: 0..<2)
            for name in cluster.names { try cluster.crash(name) }
            for name in ["n2", "n3"] {
                try FileManager.default.removeItem(atPath: cluster.data(name))
                try cluster.start(name)
            }
            for name in ["n2", "n3"] {
                // They have found each other, but that is not enough.
                try await cluster.wait {
                    let lines = try cluster.words(name).split(separator: "\n")
                    let last = lines.last { $0.contains("this node is new") }
                    return last?.contains("missing=n1 ") == true
                }
                let begun = try cluster.words(name).components(
                    separatedBy: "agree that the cluster is new"
                )
                #expect(begun.count == 2, "only the first time")
            }
            try cluster.start("n1")
            for name in ["n2", "n3"] {
                #expect(try cluster.wait(name) == 65)
                #expect(try cluster.words(name).contains("has met this node with another disk"))
            }
        }
    }

    /// Follows docs/operations/members.md, the hardest way: the new node replaces the old in the
    /// configuration, with the same addresses.
    @Test("a node that lost its disk is refused under its old id, and replaced under a new one")
    func lostDisk() async throws {
        try await with(nodeCount: 3) { cluster, client in
            try await write(client, rounds: 0..<6)
            try cluster.crash("n3")
            try FileManager.default.removeItem(atPath: cluster.data("n3"))
            // The node may hear of its loss and exit before a peer has got its hello.
            var complaints = ""
            for start in 0..<10 where start < 2 || !complaints.contains("came back") {
                try cluster.start("n3", flags: start == 1 ? ["--join"] : [])
                #expect(try cluster.wait("n3") == 65)
                let words = try cluster.words("n3").split(separator: "\n")
                #expect(words.last?.contains("has met this node with another disk") == true)
                #expect(words.last?.contains("is not in \(cluster.data("n3")).") == true)
                try FileManager.default.removeItem(atPath: cluster.data("n3"))
                complaints = try cluster.words("n1") + cluster.words("n2")
            }
            #expect(complaints.contains("node 3 came back with another disk"))
            #expect(complaints.contains("holdfast members replace"))
            let reports = await ClusterStatus.fetch(cluster.configuration).nodes
            #expect(reports.contains { $0.refuses == [3] })
            try await write(client, rounds: 6..<8)

            try cluster.putInPlace(of: "n3", "n4", id: 4)
            try await cluster.startJoining("n4")
            let unnamed = try cluster.members(["replace", "--node", "n3", "--by", "n4"])
            #expect(unnamed.code == 64, "\(unnamed.text)")
            let (code, text) = try cluster.members(["replace", "--node", "3", "--by", "n4"])
            #expect(code == 0, "\(text)")
            try cluster.crash("n1")
            try await check(client, round: 7)
            try await write(client, rounds: 8..<9)
        }
    }
}
