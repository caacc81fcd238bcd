// Nodes that were restored differently must decide nothing together, and each has to report that.

import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastClient
import HoldfastServer
import TestConditions
import Testing

@Suite("Nodes that were restored differently", .realTime, .serialized)
struct RestoreMatchTests {
    /// Logs in sixty users, takes a backup, and stops the cluster. The next one uses its addresses.
    private func withBackup(
        _ body: (TestCluster, _ file: String, [SessionToken]) async throws -> Void
    ) async throws {
        try await TestCluster.withClient { cluster, client in
            var tokens: [SessionToken] = []
            for user in 0..<60 {
                tokens.append(try await client.sessions.create(for: "user-\(user)").token)
            }
            let file = cluster.data("backup") + ".hfbk"
            let (code, text) = try cluster.backup(to: file)
            #expect(code == 0, "\(text)")
            for name in cluster.names { try end(name, of: cluster) }
            try cluster.reconfigure("11111111222233334444555555555555", UUID().uuidString)
            try await body(cluster, file, tokens)
        }
    }

    /// Stops a node and moves its directory away.
    private func end(_ name: String, of cluster: TestCluster) throws {
        #expect(try cluster.terminate(name) == 0)
        try FileManager.default.moveItem(
            atPath: cluster.data(name),
            toPath: cluster.data(name) + "-\(UUID().uuidString)"
        )
    }

    private func expectValid(_ tokens: [SessionToken], in cluster: TestCluster) async throws {
        try await cluster.withClient { client in
            let valid = try await client.countValid(tokens)
            #expect(valid == tokens.count)
        }
    }

    @Test("a node that was restored with other flags is excluded, and the others serve")
    func otherFlags() async throws {
        try await withBackup { cluster, file, tokens in
            for (name, flags) in [("n1", []), ("n2", []), ("n3", ["--end-all"])] {
                let (code, text) = try cluster.restore(name, from: file, flags)
                #expect(code == 0, "\(text)")
                try cluster.start(name)
            }
            for name in ["n1", "n3"] {
                try await cluster.wait(for: "were restored from different backups", from: name)
            }
            try await expectValid(tokens, in: cluster)
            #expect(await cluster.groupsLed(by: "n3") == 0)
            let (code, text) = try cluster.holdfast([
                "status", "--config", cluster.configurationPath,
            ])
            #expect(code == 0, "\(text)")
            #expect(
                text.contains("n3 and most other nodes were restored from different backups"),
                "\(text)"
            )
        }
    }

    @Test(
        "another 'database-0' than the backup's is refused; without one, the backup decides",
        arguments: [("together", "spread"), ("spread", "together")]
    )
    func firstDatabase(old: String, new: String) async throws {
        let (right, wrong) = ("database-0: \(old)", "database-0: \(new)")
        try await TestCluster.with(nodeCount: 1, groupCount: 2, settings: [right]) { cluster in
            try await cluster.waitUntilWritable(at: "n1")
            let file = cluster.data("backup")
            #expect(try cluster.backup(to: file).code == 0)
            try end("n1", of: cluster)
            try cluster.reconfigure("11111111222233334444555555555555", UUID().uuidString)
            try cluster.reconfigure(right, wrong)
            let (code, text) = try cluster.restore("n1", from: file)
            #expect(code == 78 && text.contains("set '\(right)'"), "\(text)")
            try cluster.reconfigure(wrong, right)
            #expect(try cluster.restore("n1", from: file).code == 0)
            try cluster.reconfigure(right, "")
            let unset = try cluster.restore("n1", from: file, ["--data", cluster.data("other")])
            #expect(unset.code == 0 && unset.text.contains("database 0 is \(old)"))
        }
    }

    @Test("empty nodes start no cluster with a restored one, but can join it")
    func emptyNodes() async throws {
        try await withBackup { cluster, file, tokens in
            let (restored, words) = try cluster.restore("n1", from: file)
            #expect(restored == 0, "\(words)")
            for name in cluster.names { try cluster.start(name) }
            try await cluster.wait(for: "and node 2 was not", from: "n1")
            for name in ["n2", "n3"] {
                try await cluster.wait(for: "node 1 was restored from a backup", from: name)
            }
            let config = ["--config", cluster.configurationPath]
            let (code, text) = try cluster.holdfast(["ready"] + config)
            #expect(code == 1)
            #expect(text.contains("no group has a leader"), "\(text)")
            #expect(text.contains("n2 is new: waits for n1"), "\(text)")
            for name in ["n2", "n3"] {
                try end(name, of: cluster)
                try cluster.start(name, flags: ["--join"])
            }
            try await cluster.waitUntilReady()
            try await expectValid(tokens, in: cluster)
            let status = await ClusterStatus.fetch(cluster.configuration)
            #expect(Set(status.nodes.map(\.origin)).count == 1)
            #expect(status.nodes[1].restored != nil)
        }
    }
}
