// Starts a new cluster only when all its nodes agree that it is new. A node that starts on an empty
// directory cannot know whether the cluster is new or the node's disk was lost. So it takes part in
// no election until each other node of the configuration has reported which incarnation (disk
// identity) it has recorded for this node. Otherwise, two of three nodes that have lost their disks
// would be a majority, and would start again without the data of the third one.
//
//     file `founding`    the node waits. The file is created before the initial members are stored,
//                        and removed, durably, once all nodes have agreed
//
// A peer agrees by sending a notice after it accepts this node's hello. The notice contains the
// incarnation recorded for this node's id. A peer that has recorded a different incarnation rejects
// the hello, and sends either no notice or a notice with that incarnation. In both cases this node
// must never proceed.

import LogStore
import NIOConcurrencyHelpers
import PeerWire
import RaftCore

final class BootstrapAgreement: Sendable {
    private let mark: BootstrapMark
    private let incarnation: Incarnation?
    /// The nodes that have not agreed yet.
    private let waiting: NIOLockedValueBox<Set<NodeID>>

    /// The effect of a notice.
    enum Effect: Hashable, Sendable {
        case nothing
        /// The last node has agreed: call `finish` next.
        case allAgree
        /// The peer has recorded a different incarnation for this node.
        case isKnown(by: NodeID)
    }

    /// Returns `nil` if no bootstrap is pending. `others` are the other nodes of the new cluster.
    init?(directory: String, incarnation: Incarnation?, others: [NodeID]) {
        mark = BootstrapMark(directory: directory)
        guard mark.exists else { return nil }
        self.incarnation = incarnation
        waiting = NIOLockedValueBox(Set(others))
    }

    /// The nodes that have not agreed yet, in order.
    var missing: [NodeID] { waiting.withLockedValue { $0.sorted() } }

    /// Counts the sender as agreeing if it has recorded this node's current incarnation.
    func receive(_ notice: Notice) -> Effect {
        guard let recorded = notice.recordedIncarnation else { return .nothing }
        guard recorded == incarnation else { return .isKnown(by: notice.from) }
        return waiting.withLockedValue { waiting in
            guard waiting.remove(notice.from) != nil, waiting.isEmpty else { return .nothing }
            return .allAgree
        }
    }

    /// Durably records that the cluster has started. Blocks.
    func finish() throws(LogStoreError) { try mark.remove() }
}
