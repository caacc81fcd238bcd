// Startup with unusable snapshots: an older one is used, or the node does not start. Also a restart
// while the node of a new cluster waits for the others.

import ClusterConfig
import Foundation
import LogStore
import Logging
import NodeBasics
import NodeData
import RaftCore
import Replica
import Sealing
import StateMachine
import TestKit
import Testing

@testable import HoldfastServer
@testable import NodeStorage

/// A node's directory with a snapshot of each group at entry 0, and a valid one of group 0 at entry
/// 3.
private final class Directory {
    let path = NSTemporaryDirectory() + "holdfast-recovery-\(UUID().uuidString)"
    let configuration: ClusterConfiguration
    let words = RecordedLog()
    let group = GroupID(0)

    init(peers: [Int] = []) throws {
        configuration = try TestNode.configuration(peers: peers)
        let node = try open()
        var encoder = SnapshotEncoder(node.replicas[0].machine)
        var sections: [[UInt8]] = []
        while let section = encoder.next() { sections.append(section) }
        try write(sections, at: 3, node.store.snapshots)
        try node.store.close()
    }

    deinit {
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            print("left behind: \(path): \(error)")
        }
    }

    func open() throws -> RecoveredNode {
        let localNode = configuration.nodes[0]
        let recovery = NodeRecovery(
            configuration: configuration,
            localNode: localNode,
            first: .bootstrap,
            keys: NodeKeys(.none)
        )
        return try recovery.open(path, words.logger)
    }

    func write(_ sections: [[UInt8]], at index: UInt64, _ files: SnapshotFiles) throws {
        // A node that is not the only voter may have a snapshot that is ahead of its log.
        let mark = SnapshotMark(
            position: LogPosition(term: Term(1), index: LogIndex(index)),
            membership: Membership(voters: [NodeID(1), NodeID(2)])
        )
        let writer = try files.writer(of: group, at: mark)
        for section in sections { try writer.append(section[...]) }
        try writer.finish()
    }

    /// Writes a snapshot with valid checksums and meaningless content.
    func writeNonsense(_ sections: [[UInt8]], at index: UInt64) throws {
        let store = try LogStore.open(
            directory: path,
            identity: NodeIdentity(cluster: configuration.cluster, node: NodeID(1)),
            groupCount: 2,
            keys: .none
        )
        try write(sections, at: index, store.snapshots)
        try store.close()
    }

    func file(_ index: Int, _ suffix: String = "") -> String {
        let digits = String(repeating: "0", count: 19)
        let term = index == 0 ? 0 : 1
        return "00000-\(digits)\(index)-\(digits)\(term).snapshot\(suffix)"
    }

    /// The snapshot files of group 0.
    var files: [String] {
        get throws {
            try FileManager.default.contentsOfDirectory(atPath: path + "/snapshots")
                .filter { $0.hasPrefix("00000-") }.sorted()
        }
    }
}

@Suite("Startup with unusable snapshots", .serialized)
struct NodeRecoveryTests {
    @Test(
        "a snapshot that is intact but cannot be loaded is skipped for an older one, and kept",
        arguments: [[], [[1, 2, 3]], [[UInt8](repeating: 0, count: 5_000)]]
    )
    func nonsense(sections: [[UInt8]]) throws {
        let directory = try Directory()
        try directory.writeNonsense(sections, at: 5)
        let node = try directory.open()
        #expect(node.replicas.map(\.raft.snapshot.position.index.rawValue) == [3, 0])
        #expect(try directory.files == [directory.file(3), directory.file(5, ".damaged")])
        let reports = directory.words.all(with: "a snapshot cannot be used")
        #expect(reports.count == 1)
        #expect(reports[0].contains(directory.file(5)))
        // At the next startup, the file is ignored.
        try node.store.close()
        try directory.open().store.close()
        #expect(directory.words.all(with: "a snapshot cannot be used").count == 1)
    }

    @Test("a snapshot that cannot be read is skipped, even if the disk is the cause")
    func unreadable() throws {
        let directory = try Directory()
        // A directory can be opened, but every read of it fails.
        let path = directory.path + "/snapshots/" + directory.file(5)
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: false)
        let node = try directory.open()
        #expect(node.replicas[0].raft.snapshot.position.index == LogIndex(3))
        #expect(
            try directory.files
                == [directory.file(0), directory.file(3), directory.file(5, ".damaged")]
        )
        #expect(directory.words.all(with: "cannot be read").count == 1)
        try node.store.close()
    }

    @Test("without a usable snapshot the node does not start, and changes nothing")
    func none() throws {
        let directory = try Directory()
        for index in [0, 3] {
            let path = directory.path + "/snapshots/" + directory.file(index)
            try Data("nonsense".utf8).write(to: URL(fileURLWithPath: path))
        }
        let before = try directory.files
        do {
            _ = try directory.open()
            Issue.record("it started")
        } catch FatalReason.damage(let text) {
            #expect(text.contains(directory.file(3)), "\(text)")
        }
        #expect(try directory.files == before)
    }
}

@Suite("A restart while a new cluster waits for its nodes")
struct RestartedBootstrapTests {
    private func isNewCluster(_ directory: Directory) throws -> [Bool] {
        let node = try directory.open()
        try node.store.close()
        return node.replicas.map(\.isNewCluster)
    }

    @Test("the cluster is still new after all nodes have agreed")
    func staysNew() throws {
        let directory = try Directory(peers: [5, 6])
        try BootstrapMark(directory: directory.path).remove()
        #expect(try isNewCluster(directory) == [true, true])
    }

    @Test("a cluster that the first release began is not new")
    func firstRelease() throws {
        let directory = try Directory(peers: [5, 6])
        try DurableFile.replace(directory.path + "/founding", with: [])
        try DurableFile.remove(directory.path + "/new-cluster")
        #expect(try isNewCluster(directory) == [false, false])
    }
}
