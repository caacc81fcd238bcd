// Nodes with `join: true`: who founds a cluster, and the directory that a replacement finds.

import ClusterConfig
import Foundation
import LogStore
import NodeBasics
import NodeData
import RaftCore
import Replica
import Sealing
import TestKit
import Testing

@testable import HoldfastServer
@testable import NodeStorage

@Suite("Nodes that join")
final class JoiningTests {
    private let path = NSTemporaryDirectory() + "holdfast-joining-\(UUID().uuidString)"

    deinit { try? FileManager.default.removeItem(atPath: path) }

    /// Opens the directory as the node `id` of a configuration with these nodes.
    private func open(as id: UInt64, founders: [Int], joining: [Int], setting: String = "") throws
        -> RecoveredNode
    {
        var yaml = "cluster-id: 11111111222233334444555555555555\ngroups: 2\n"
        yaml += "\(setting)\nat-rest: {encryption: off}\nnodes:\n"
        for id in founders + joining {
            yaml +=
                "  - {name: n\(id), id: \(id), host: h\(id), cluster-port: 1, standalone-port: 2, "
            yaml += "peer-port: 3, join: \(joining.contains(id))}\n"
        }
        let configuration = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
        let node = try #require(configuration.node(NodeID(id)))
        let options = NodeOptions(config: nil, node: nil, data: nil, joins: false)
        return try NodeRecovery(
            configuration: configuration,
            localNode: node,
            first: options.firstStart(of: node),
            keys: NodeKeys(.none)
        ).open(path, RecordedLog().logger)
    }

    @Test(
        "are no founders, but fewer than three founders wait for them",
        arguments: [([1, 2, 3], [4], [2, 3]), ([1, 2], [4], [2, 4]), ([1], [4, 5], [4, 5])]
    )
    func founders(founders: [Int], joining: [Int], awaited: [Int]) throws {
        let node = try open(as: 1, founders: founders, joining: joining)
        #expect(node.replicas[0].raft.membership.voters.map { Int($0.rawValue) } == founders)
        #expect(node.bootstrap?.missing.map { Int($0.rawValue) } == awaited)
        try node.store.close()
    }

    @Test("no longer hold up a sole founder once they are out of the configuration")
    func takenOut() throws {
        try open(as: 1, founders: [1], joining: [2]).store.close()
        let node = try open(as: 1, founders: [1], joining: [])
        #expect(node.bootstrap == nil && !BootstrapMark(directory: path).exists)
        try node.store.close()
    }

    @Test("take over the directory of a replaced node whose first startup has failed")
    func failedPredecessor() throws {
        #expect(throws: FatalReason.self) {
            _ = try self.open(as: 2, founders: [1, 2], joining: [3], setting: "replicas: 3")
        }
        try #require(!filesBelow(path).isEmpty)
        try open(as: 4, founders: [1], joining: [3, 4], setting: "replicas: 3").store.close()
    }

    @Test("take over the directory of a replaced node only if that has no data")
    func predecessor() throws {
        func expectRefusal(as id: UInt64, founders: [Int], joining: [Int]) throws {
            let before = try filesBelow(path)
            do {
                try open(as: id, founders: founders, joining: joining).store.close()
                Issue.record("node \(id) started")
            } catch FatalReason.refused(let text) {
                #expect(text.contains("belongs to node"))
            }
            #expect(try filesBelow(path) == before)
        }
        try open(as: 3, founders: [1, 2, 3], joining: []).store.close()
        try expectRefusal(as: 4, founders: [1, 2, 3], joining: [4])
        try expectRefusal(as: 4, founders: [1, 2, 4], joining: [])
        try open(as: 4, founders: [1, 2], joining: [4]).store.close()
        let node = try open(as: 5, founders: [1, 2], joining: [5])
        #expect(node.bootstrap == nil && node.replicas[0].raft.membership.members.isEmpty)
        func store(_ entries: [Entry], at node: RecoveredNode) throws {
            let batch = PersistBatch(
                mark: PersistMark(hardStateTerm: Term(1), last: entries.last?.position ?? .origin),
                hardState: HardState(term: Term(1)),
                base: nil,
                entries: entries
            )
            try node.store.store([(GroupID(1), batch)])
            try node.store.close()
        }
        // A leader's heartbeat may arrive before the refusal.
        try store([], at: node)
        let entry = Entry(term: Term(1), index: LogIndex(1), content: .noop)
        try store([entry], at: open(as: 6, founders: [1, 2], joining: [6]))
        try expectRefusal(as: 7, founders: [1, 2], joining: [7])
    }
}
