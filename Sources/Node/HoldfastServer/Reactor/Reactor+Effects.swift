// Executes the effects of a group's turn that need the disk, other threads or the log.

import Logging
import NodeBasics
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests
import StateMachine

extension Reactor {
    func executeEffects(of group: LocalGroup) {
        if let reason = group.effects.stop { stop(reason, group) }
        if let batch = group.effects.persist {
            diskBatches.append(DiskBatch(reactor: self, group: group.id, batch: batch))
        }
        for database in group.effects.endedImports {
            node.logger.warning(
                "ended an import, because the memory has no room for its marks of written keys",
                metadata: ["group": "\(group.id.rawValue)", "database": "\(database)"]
            )
        }
        collectPublications(of: group)
        if let membership = group.effects.membership { membershipChanged(membership, group) }
        // A change of users or applications must take effect on this node before its reply is sent.
        if group.id.rawValue == 0,
            group.replica.inspect({ $0.machine.userList }) != node.users.all
                || group.replica.inspect({ $0.machine.applications }) != view.applications
        {
            publish(group)
        }
        checkRemoval(from: group)
        if let leadership = group.effects.leadership { report(leadership, group) }
        if let index = group.effects.dispute { report(disputeAt: index, group) }
        if let loss = group.effects.loss { report(loss, group) }
        answerChanges(group)
        startSnapshotJobs(group)
        answerBackups(group)
    }

    private func report(disputeAt index: LogIndex, _ group: LocalGroup) {
        node.logger.error(
            """
            replicas differ, and no majority agrees on the state: start the nodes that are down \
            before you replace any
            """,
            metadata: ["group": "\(group.id.rawValue)", "entry": "\(index.rawValue)"]
        )
    }

    private func report(_ loss: Loss, _ group: LocalGroup) {
        repairingGroups.insert(group.id)
        node.logger.error(
            """
            the disk contains less than this node has acknowledged, as an outdated copy of it \
            would: this node does not vote until it has the rest again from the leader
            """,
            metadata: [
                "group": "\(group.id.rawValue)", "acknowledged": "\(loss.acknowledged.rawValue)",
                "durable": "\(loss.durable.rawValue)",
            ]
        )
    }

    private func stop(_ reason: StopReason, _ group: LocalGroup) -> Never {
        let text = "group \(group.id.rawValue): \(reason)"
        switch reason {
        case .diverged, .memoryCorrupted: fatal(.diverged(text))
        case .violation, .undecodableEntry: fatal(.violation(text))
        case .newerLevel: fatal(.refused(text))
        }
    }
}
