// Opens the data of clusters that were killed: in place, and by a backup from their directories.
// scripts/record_crashes.py has recorded them with the programs of each release.
//
// In each archive n1 has a tail of uncommitted writes and logouts. After `load`, n3 also lags, with
// a tail that a later term has replaced. After `finalize`, some groups have the release's level and
// the others that of the previous release, and n1's tail has the raise of one or two more.

import Bytes
import TestConditions
import Testing

@Suite("Killed clusters of released commits", .realTime)
struct ReleasedCrashTests {
    private static let archives =
        ReleasedDataTests.commits.map { $0.name + "-load" }
        // The first release had nothing to finalize.
        + ReleasedDataTests.commits.dropFirst().map { $0.name + "-finalize" }

    private struct Expected: Decodable {
        /// Shows each acknowledged login, logout and write.
        var acknowledged: [ReleasedStep]
        /// Shows the outcomes of unanswered requests at the release itself, by the node that stayed
        /// down. The two other nodes must both vote, so the outcomes are certain.
        var without: [String: [ReleasedStep]]

        func steps(without node: String?) throws -> [ReleasedStep] {
            try acknowledged + (node.map { try #require(without[$0]) } ?? [])
        }
    }

    @Test(
        "opens in place, also while a node stays down",
        .nodes(3),
        arguments: archives,
        [nil, "n1", "n2"]
    )
    func inPlace(name: String, down: String?) async throws {
        let cluster = try TestCluster(groupCount: 4)
        defer { cluster.remove() }
        let archive = try ReleasedArchive<Expected>(name, for: cluster)
        let steps = try archive.expected.steps(without: down)
        try archive.putInPlace()
        try archive.start(cluster.names.filter { $0 != down })
        if let down {
            try await check(steps, at: "n3", of: cluster)
            try archive.start([down])
        }
        try await cluster.waitUntilReady()
        try await archive.waitForLevel(.floor)
        let (code, text) = try archive.finalize()
        #expect(code == 0, "\(text)")
        for node in cluster.names { try await check(steps, at: node, of: cluster) }
    }

    /// Two directories of three have every acknowledged entry between them.
    @Test("is restored from the directories of a majority", .nodes(3), arguments: archives)
    func restored(name: String) async throws {
        let cluster = try TestCluster(groupCount: 4)
        defer { cluster.remove() }
        let archive = try ReleasedArchive<Expected>(name, for: cluster)
        let file = cluster.directory + "/cluster.backup"
        let (code, text) = try cluster.holdfast([
            "backup", file, "--config", archive.configurationPath,
            "--from", archive.data("n3"), "--from", archive.data("n1"),
        ])
        try #require(code == 0, "\(text)")
        try await archive.restore(file)
        try await check(archive.expected.steps(without: "n2"), at: "n2", of: cluster)
    }

    private func check(_ steps: [ReleasedStep], at name: String, of cluster: TestCluster)
        async throws
    {
        // DBSIZE needs an answer from each group.
        try await cluster.wait(or: "\(name) does not serve: \(try cluster.words(name))") {
            let reply = try? RawClient(port: cluster.port(of: name)).ask("DBSIZE")
            return reply?.first.flatMap { Int($0) } != nil
        }
        #expect(steps.count > 100)
        let client = try RawClient(port: cluster.port(of: name))
        for step in steps { try step.check(on: client) }
    }
}
