// Starts a new cluster only when all its nodes agree that it is new.
//
// A node with an empty directory cannot know whether the cluster is new or its own disk was lost.
// If two of three nodes lost their disks, they would form a majority and start again without the
// data of the third. So such a node takes part in no election until every other founder has agreed.
// The founders are the nodes of the configuration without `join: true`. If they are few, as after
// replacements, the joining nodes may have all the data, and must agree too (`JoinerWatch`).
//
// Each disk has an identity, the incarnation, and each node records the incarnations of its
// peers at their first hello. A peer's `Notice` contains the one recorded for this node:
//
//     this node's incarnation    the peer agrees
//     another incarnation        this node has lost its disk, and must not start
//     another first placement    this node keeps waiting: a group would start on two sets of nodes
//     no notice                  this node keeps waiting; the peer may have refused the hello
//
// The file `founding` makes the wait survive a restart. It is created before the initial members
// are stored, and removed, durably, once all nodes have agreed.

import ClusterConfig
package import LogStore
import NIOConcurrencyHelpers
import NodeData
package import PeerWire
package import RaftCore

package final class BootstrapAgreement: Sendable {
    private let mark: BootstrapMark
    private let incarnation: Incarnation?
    /// The nodes that have not agreed yet.
    private let waiting: NIOLockedValueBox<Set<NodeID>>

    package enum Effect: Hashable, Sendable {
        case nothing
        /// The last node has agreed: call `finish` next.
        case allAgree
        /// The peer has recorded a different incarnation for this node.
        case isKnown(by: NodeID)
        case placesDifferently(NodeID)
    }

    /// Returns `nil` if no bootstrap is pending. `others` are the other nodes of the new cluster.
    init?(directory: String, incarnation: Incarnation?, others: [NodeID]) {
        mark = BootstrapMark(directory: directory)
        guard mark.exists else { return nil }
        self.incarnation = incarnation
        waiting = NIOLockedValueBox(Set(others))
    }

    /// The nodes that have not agreed yet, in order.
    package var missing: [NodeID] { waiting.withLockedValue { $0.sorted() } }

    /// Counts the sender as agreeing if it has recorded this node's current incarnation.
    package func receive(_ notice: Notice, founders: UInt32 = 0) -> Effect {
        guard let recorded = notice.recordedIncarnation else { return .nothing }
        guard recorded == incarnation else { return .isKnown(by: notice.from) }
        guard missing.contains(notice.from) else { return .nothing }
        guard notice.founders == founders else { return .placesDifferently(notice.from) }
        return recordAgreement(of: notice.from)
    }

    package func recordAgreement(of node: NodeID) -> Effect {
        waiting.withLockedValue { waiting in
            guard waiting.remove(node) != nil, waiting.isEmpty else { return .nothing }
            return .allAgree
        }
    }

    /// Durably records that the cluster has started. Blocks.
    package func finish() throws(LogStoreError) { try mark.remove() }
}

extension ClusterConfiguration {
    /// Returns the nodes that must agree before the founder `id` starts a new cluster.
    func witnesses(of id: NodeID) -> [NodeID] {
        (founders.count < Limits.sufficientFounders ? nodes : founders).map(\.id).filter {
            $0 != id
        }
    }
}
