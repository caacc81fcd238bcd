// Runs a node that holds only some groups. The notices of the other nodes name the groups that they
// lead: that tells this node where to send requests, and which replicas it can drop.
//
// A drop has three durable steps. A start finds a repairing replica after any of them, and the next
// notice drops what is left of it:
//
//     1. The vote is marked as repairing, and a row of the journal resets the log.
//     2. The snapshots are removed.
//     3. An empty snapshot without members is stored.

import ClusterConfig
import Logging
import NIOCore
import NodeCore
import NodeData
import NodeStorage
import PeerWire
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

extension Reactor {
    /// Tells all nodes at once which groups this one leads. The first reactor has a link to each.
    func announceLeads() {
        guard node.board.isPlaced else { return }
        for peer in peers.links { peer.sendNotice(after: 0) }
    }

    /// Notes the placed groups that a peer leads: none if it is silent, or its link has broken.
    func record(leads: [Notice.Lead], of peer: NodeID) {
        guard node.board.record(leads, of: peer), !core.isStopped else { return }
        reactors.execute { $0.applyHints() }
    }

    private func applyHints() {
        core.directory = node.board.directory
        for case let group? in core.groups
        where group.replica.leaderHint != core.directory[group.id].hint {
            group.replica.leaderHint = core.directory[group.id].hint
            core.markDirty(group)
            publish(group)
        }
        core.foundLeader()
    }

    /// Drops a replica that its leader has excluded. If it is busy, the next notice tries again.
    func dropIfExcluded(_ group: LocalGroup) {
        guard let position = group.excludedAt.take(), group.id.rawValue > 0, !group.isDropping,
            // An answer to a read looks at the state only when it is written.
            !group.isDirty, !group.requests.hasAnswers,
            group.replica.raft.mayDrop(excludedAt: position)
        else { return }
        let old = group.replica
        let batch = group.replica.drop(
            for: StateMachine(emptyGroup: group.id, of: node.configuration.cluster),
            seed: .random(in: 0 ... .max),
            into: &group.effects
        )
        (group.isDropping, group.memberState) = (true, .unknown)
        repairingGroups.remove(group.id)
        node.snapshots.cancel(group.id, freeing: old)
        diskBatches.append(DiskBatch(reactor: self, group: group.id, batch: batch))
        core.markDirty(group)
    }

    /// Notes that a dropped replica has only an empty snapshot. May be called on any thread.
    func dropped(_ group: GroupID) {
        loop.execute { self.core[group].isDropping = false }
        node.logger.notice(
            "dropped the data of a group that has moved to other nodes",
            metadata: ["group": "\(group.rawValue)"]
        )
    }
}
