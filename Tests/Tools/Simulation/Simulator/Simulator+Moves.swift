// Simulates `holdfast rebalance`: the operator moves the group within a small pool of nodes, so
// that nodes drop it and soon take it back, often in the same term. Notices may be very late.

import Bytes
import NodeCore
import RaftCore
import Replica
import Routing
import StateInvariants
import StateMachine

extension Simulator {
    /// Returns the next step toward the plan, which is replaced when it is done, or at any time by
    /// a new request.
    func nextMove(of leader: SimNode) -> MembershipChange? {
        guard let replica = leader.process?.replica, replica.machine.level >= .floor else {
            return nil
        }
        let raft = replica.raft
        let isLost = { (id: NodeID) in self.nodes[Int(id.rawValue) - 1].isLost }
        let isHopeless = (operatorState.plan?.group.voters ?? raft.membership.voters).contains(
            where: isLost
        )
        if operatorState.pendingChanges > 0 || isHopeless {
            operatorState.pendingChanges = 0
            drawPlan()
        }
        guard let plan = operatorState.plan else { return nil }
        let isInMembership = plan.group.voters.allSatisfy { raft.membership[$0] != nil }
        let move = Move(
            raft.membership,
            leader: leader.id,
            isOnEveryNode: plan.keepsLearners && isInMembership
        ) { id in
            let own = self.nodes[Int(id.rawValue) - 1].process?.replica.raft
            var node = Move.Node()
            (node.isUp, node.isCaughtUp, node.isRepairing) = (
                own != nil, raft.isCaughtUp(id), own?.isRepairing == true
            )
            return node
        }
        switch move.next(toward: plan.group) {
        case .done: drawPlan()
        case .wait:
            // The server's balancer does this.
            if let successor = raft.membership.placedLeader, successor != leader.id {
                deliver(.transfer(successor), to: leader.number, leader.epoch)
            }
        case .place(let voters, let learners, let preferred):
            let promoted = voters.filter { !raft.membership.isVoter($0) }
            if promoted.contains(where: {
                nodes[Int($0.rawValue) - 1].process?.replica.raft.isRepairing == true
            }) {
                fail("a node is promoted during its repair")
            }
            let members = (voters + learners).sorted().map {
                Member(id: $0, role: voters.contains($0) ? .voter : .learner)
            }
            return .place(Membership(members: members, placedLeader: preferred))
        }
        return nil
    }

    private func drawPlan() {
        if nodes.count(where: { !$0.isLost }) < 5, nodes.count < Network.nodesMax - 1 {
            addIfNew(NodeID(UInt64(nodes.count + 1)))
        }
        var pool = nodes.filter { !$0.isLost }.map(\.id)
        operatorState.random.shuffle(&pool)
        guard pool.count >= 3 else { return }
        let voters = pool.prefix(operatorState.random.chance(permille: 100) ? 5 : 3)
        operatorState.plan = (
            GroupPlan(voters: voters.sorted(), leader: voters.first),
            operatorState.random.chance(permille: 200)
        )
    }

    /// Lets each leader tell the other nodes that it does without them.
    func sendNotices() {
        for leader in nodes where !leader.isWipedWithOldID {
            // The server publishes at the end of a turn, and the checker sees commits there.
            guard let process = leader.process, process.position >= process.steps.count,
                let position = process.replica.raft.settledAt
            else { continue }
            let raft = process.replica.raft
            if !checker.hasCommitted(raft.membership) {
                fail("\(leader.number) excludes nodes before the commit")
            }
            for node in nodes
            where raft.membership[node.id] == nil && operatorState.random.chance(permille: 500) {
                let delay = operatorState.random.logUniform(
                    100 * Time.microsecond...3 * Time.second
                )
                queue.schedule(
                    .input(node.number, epoch: node.epoch, .excluded(position)),
                    at: now + delay
                )
            }
        }
    }

    /// Drops the replica. The server replaces it in the running process, which has the effect of a
    /// restart; here the process may also end before any of the durable steps.
    func dropIfAllowed(excludedAt position: LogPosition, _ node: SimNode, _ process: Process) {
        // The first input of a turn is between turns. Inputs after the safety phase would undo the
        // healing.
        guard process.position == 1, phase == .safety, !node.isDamaged, !node.isWipedWithOldID,
            !node.isCorrupt, process.replica.hasState,
            process.replica.raft.mayDrop(excludedAt: position), canLoseDisk(node)
        else { return }
        let batch = process.replica.drop(
            for: initialStateMachine(),
            seed: 0,
            into: &process.group.effects
        )
        logTrace("\(node.number) drops its replica")
        counts[.drops] += 1
        crash(
            node,
            restartAfter: node.diskRandom.logUniform(Time.millisecond...200 * Time.millisecond)
        )
        let empty = SnapshotFile(
            mark: SnapshotMark(position: .origin, membership: .none),
            bytes: initialStateMachine().encodedSnapshot()
        )
        let steps = min(node.diskRandom.below(12), 3)
        guard steps > 0 else { return }
        node.disk.drop(batch.hardState, steps: steps, empty: empty)
        node.hasDropped = true
        guard let left = node.disk.recover() else {
            return fail("\(node.number) cannot start after a drop")
        }
        node.shadow.recordLoss(base: left.base.index, left.entries)
        // Nobody may count on the node before it has started again.
        if steps > 1 { node.membership = left.snapshot.mark.membership }
    }
}
