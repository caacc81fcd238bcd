// Starts nodes on copies of their directories, and on directories that were only moved.

import ClusterConfig
import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastServer
import PeerWire
import RaftCore
import TestConditions
import Testing

@Suite("Copies of a node", .realTime, .serialized)
struct CopyTests {
    private static let alarm = "this node runs on copied or older files"
    private var files: FileManager { .default }

    @Test("a cluster of copies serves nothing until the operator keeps their sessions")
    func allCopied() async throws {
        try await TestCluster.with { cluster in
            try cluster.write(0..<20)
            for name in cluster.names { _ = try cluster.terminate(name) }
            for name in cluster.names {
                let path = cluster.data(name)
                try files.moveItem(atPath: path, toPath: path + ".old")
                try files.copyItem(atPath: path + ".old", toPath: path)
                try cluster.start(name)
                try await cluster.wait(for: Self.alarm, from: name)
            }
            // A restart makes no choice.
            try cluster.crash("n1")
            try cluster.start("n1")
            try await cluster.wait {
                let nodes = await ClusterStatus.fetch(cluster.configuration).nodes
                return nodes.allSatisfy { $0.hasCopiedFiles && $0.repairing == 6 }
            }
            for command in ["status", "doctor"] {
                let output = try cluster.holdfast([command, "--config", cluster.configurationPath])
                #expect(output.code != 0 && output.text.contains("docs/operations/copies.md"))
            }
            for name in ["n1", "n2"] {
                _ = try cluster.terminate(name)
                try files.removeItem(atPath: cluster.data(name) + "/copied")
                try cluster.start(name)
            }
            try await cluster.wait { !files.fileExists(atPath: cluster.data("n3") + "/copied") }
            try await cluster.waitUntilReady()
            try cluster.expect(0..<20, at: "n3")
        }
    }

    /// Returns the progress of n2 that n1 has stored.
    private func recordedProgress(_ cluster: TestCluster) throws -> UInt64 {
        var check = CopyCheck()
        let file = try Data(contentsOf: URL(fileURLWithPath: cluster.data("n1") + "/progress"))
        _ = try check.load(Array(file), birth: 0)
        var notice = Notice(
            from: NodeID(1),
            to: NodeID(2),
            isLowOnSpace: false,
            time: 0,
            recordedIncarnation: nil
        )
        check.report(in: &notice, rows: 0)
        return notice.recordedProgress
    }

    @Test("a peer detects the image of a running node's disk, although all nodes have restarted")
    func image() async throws {
        try await TestCluster.with { cluster in
            let path = cluster.data("n2")
            try cluster.freeze("n2")
            try files.copyItem(atPath: path, toPath: path + ".image")
            try cluster.signal("n2", SIGCONT)
            // An image of a disk keeps the birth times, so this file would show nothing.
            try files.removeItem(atPath: path + ".image/progress")
            // The first record may be older than the image, and the second as old.
            var records: Set<UInt64> = [0]
            try await cluster.wait(minutes: 2) {
                try cluster.write(0..<20)
                _ = try cluster.terminate("n1")
                records.insert(try recordedProgress(cluster))
                try cluster.start("n1")
                try await cluster.waitUntilReady()
                return records.count > 3
            }
            for name in cluster.names { try cluster.crash(name) }
            try files.removeItem(atPath: path)
            try files.moveItem(atPath: path + ".image", toPath: path)
            for name in ["n1", "n2"] { try cluster.start(name) }
            try await cluster.wait { files.fileExists(atPath: path + "/copied") }
            try cluster.start("n3")
            try await cluster.wait { !files.fileExists(atPath: path + "/copied") }
            try cluster.crash("n3")
            try await cluster.waitUntilWritable(at: "n1")
            try cluster.expect(0..<20, at: "n2")
        }
    }

    @Test("status and doctor name a clone, and the member keeps its vote")
    func clone() async throws {
        try await TestCluster.with { cluster in
            try cluster.write(0..<20)
            let (path, configuration) = (cluster.data("clone"), cluster.directory + "/clone.yaml")
            try cluster.freeze("n2")
            try files.copyItem(atPath: cluster.data("n2"), toPath: path)
            try cluster.signal("n2", SIGCONT)
            var nodes = try String(contentsOfFile: cluster.configurationPath, encoding: .utf8)
                .components(separatedBy: "  - name: ")
            nodes[2].replace("127.0.0.1", with: "127.0.0.2")
            try nodes.joined(separator: "  - name: ")
                .write(toFile: configuration, atomically: true, encoding: .utf8)
            let clone = NodeProcess()
            let arguments = ["--config", configuration, "--node", "n2", "--data", path]
            try clone.start(arguments, log: cluster.log("clone"))
            defer { _ = clone.end(by: SIGKILL) }
            try await cluster.wait(for: "it is a clone", from: "n1")
            for command in ["status", "doctor"] {
                let output = try cluster.holdfast([command, "--config", cluster.configurationPath])
                #expect(output.text.contains("has a clone at 127.0.0."), "\(output.text)")
            }
            try cluster.crash("n3")
            try await cluster.waitUntilWritable(at: "n1")
            #expect(try !cluster.words("n2").contains(Self.alarm))
        }
    }

    @Test("nodes move to new hosts and paths one by one, without an alarm")
    func moved() async throws {
        try await TestCluster.with { cluster in
            try cluster.write(0..<20)
            try cluster.reconfigure("host: 127.0.0.1", "host: 127.0.0.2")
            let moved = try ClusterConfiguration(path: cluster.configurationPath)
            for (name, node) in zip(cluster.names, moved.nodes) {
                try cluster.crash(name)
                let path = cluster.data(name)
                try files.moveItem(atPath: path, toPath: path + ".moved")
                try files.createSymbolicLink(atPath: path, withDestinationPath: path + ".moved")
                try cluster.start(name)
                // A node learns a leader only if the leader has found its new host.
                try await cluster.wait(or: try cluster.words(name)) {
                    let nodes = await ClusterStatus.fetch(moved).nodes
                    let groups = nodes.first { $0.name == node.name }?.groups ?? []
                    return !groups.isEmpty && groups.allSatisfy { $0.leader != 0 }
                }
            }
            for name in cluster.names {
                let log = try cluster.words(name)
                #expect(!log.contains(Self.alarm) && !log.contains("clone"))
            }
        }
    }
}
