// A sector of a node's disk becomes unreadable. Startup treats that as damage: with other nodes,
// the data is fetched again; a single node names the file and keeps everything.

import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastServer
import TestConditions
import Testing

@Suite("A disk with unreadable sectors", .realTime, .serialized)
struct UnreadableTests {
    private static let settings = ["snapshot: {entries: 20, trailing: 0}"]

    /// Returns the environment for a process that cannot read the middle of `file`, relative to the
    /// node's directory.
    private func environment(
        _ file: String,
        at name: String,
        _ cluster: TestCluster
    ) throws -> [String: String] {
        let path = cluster.data(name) + "/" + file
        let size = try FileManager.default.attributesOfItem(atPath: path)[.size] as? Int
        let fault = DiskFault(kind: .unreadable, at: try #require(size) / 2, file: path)
        return fault.environment(
            directory: cluster.data(name),
            armed: nil,
            report: cluster.directory + "/report"
        )
    }

    private func newestSnapshot(at name: String, _ cluster: TestCluster) throws -> String {
        "snapshots/" + (try #require(try cluster.snapshots(at: name).last))
    }

    /// Removes older snapshots. If the node stopped before it cut its log, an older one and the
    /// log would replace the newest.
    private func removeOlderSnapshots(at name: String, _ cluster: TestCluster) throws {
        for file in try cluster.snapshots(at: name).dropLast() {
            try FileManager.default.removeItem(atPath: cluster.data(name) + "/snapshots/" + file)
        }
    }

    @Test("a single node reports it and keeps everything, and so does holdfast verify", .nodes(1))
    func alone() async throws {
        let cluster = try TestCluster(nodeCount: 1, groupCount: 1, settings: Self.settings)
        defer { cluster.remove() }
        try cluster.start("n1")
        try await cluster.waitUntilReady()
        try cluster.write(0..<150)
        // This moves the write-ahead log into the database.
        #expect(try cluster.terminate("n1") == 0)
        try removeOlderSnapshots(at: "n1", cluster)
        var files = ["log.db", try newestSnapshot(at: "n1", cluster), "identity"]
        for round in 0..<2 {
            for file in files {
                let environment = try environment(file, at: "n1", cluster)
                let path = cluster.data("n1") + "/" + file
                let arguments = ["verify", cluster.data("n1"), "--keys", cluster.keysPath]
                let check = try cluster.holdfast(arguments, environment: environment)
                #expect(check.code == 65, "\(file): \(check.text)")
                #expect(check.text.contains("\(path) cannot be read"), "\(check.text)")
                try cluster.start("n1", environment: environment)
                let code = try cluster.wait("n1")
                let words = try cluster.words("n1").suffix(1_000)
                #expect(code == 65, "\(words)")
                #expect(words.contains("\(path) cannot be read"), "\(words)")
            }
            try cluster.start("n1")
            try await cluster.waitUntilReady()
            try cluster.expect(0..<150, at: "n1")
            // These writes stay in the write-ahead log.
            if round == 0 { try cluster.write(150..<160) }
            try cluster.crash("n1")
            files = ["log.db-wal"]
        }
    }

    /// When the write-ahead log starts again at its beginning, old data remains behind the new
    /// data.
    @Test("in an unused part of the log: a single node continues, and writes past it")
    func unusedPart() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 1) { cluster in
            // A little more than the size that causes a checkpoint.
            try cluster.write(100..<124, followedBy: TestCluster.filling)
            try cluster.write(0..<5)
            try cluster.crash("n1")
            let environment = try environment("log.db-wal", at: "n1", cluster)
            try cluster.start("n1", environment: environment)
            try await cluster.waitUntilReady()
            try cluster.write(124..<160, followedBy: TestCluster.filling)
            try cluster.expect(0..<5, at: "n1")
            #expect(try cluster.ended("n1") == nil)
            #expect(try cluster.terminate("n1") == 0)
        }
    }

    @Test("in a cluster: lost data is fetched again, and the node votes")
    func cluster() async throws {
        try await TestCluster.with(groupCount: 1, settings: Self.settings) { cluster in
            let victim = "n2"
            var written = 0
            for file in ["log.db-wal", "votes", "log.db", "snapshot"] {
                try cluster.write(written..<written + 100)
                written += 100
                if file == "log.db" {
                    #expect(try cluster.terminate(victim) == 0)
                } else {
                    try cluster.crash(victim)
                }
                if file == "snapshot" { try removeOlderSnapshots(at: victim, cluster) }
                let name = file == "snapshot" ? try newestSnapshot(at: victim, cluster) : file
                let before = try cluster.words(victim).count
                try cluster.start(victim, environment: environment(name, at: victim, cluster))
                try await cluster.wait(or: "\(file): \(try cluster.words(victim).suffix(2_000))") {
                    let status = await ClusterStatus.fetch(cluster.configuration)
                    let own = status.nodes.first { $0.name == victim }
                    return status.isReady && own?.problem == nil && own?.repairing == 0
                }
                let words = try cluster.words(victim).dropFirst(before)
                #expect(words.contains("the log is damaged") == file.hasPrefix("log"), "\(words)")
                #expect(
                    words.contains("a group has no usable snapshot") == (file == "snapshot"),
                    "\(words)"
                )
                #expect(words.contains("\(name) cannot be read") == (file != "votes"), "\(words)")
            }
            try cluster.crash("n3")
            try await cluster.waitUntilWritable(at: "n1")
            try cluster.expect(0..<written, at: victim)
        }
    }
}
