// Decides the next step that brings a group closer to its plan. One replica moves at a time:
//
//     1. The new node becomes a learner, and gets the data.
//     2. If the old node leads, it hands over first, so that no write ends with an unknown outcome.
//     3. One joint change makes the new node a voter, and removes the old one.
//
// A step names all members, and depends only on what the nodes report now. So it can be repeated,
// and even a step that arrives late leaves the group with a whole set of voters.

package import RaftCore

/// One group, as its leader and its members report it.
package struct Move {
    /// What is known about a node.
    package struct Node {
        package var zone: String?
        package var isUp = true
        /// Whether a fit leader would not hand over to it.
        package var leadsLast = false
        /// According to the leader.
        package var isCaughtUp = false
        /// According to the node itself.
        package var isRepairing = false
        /// Whether it may begin to get the group's data now.
        package var hasRoom = true
        /// Whether it was removed from group 0, and so does not learn of new nodes.
        package var hasLeft = false

        package init() {}
    }

    package enum Step: Hashable, Sendable {
        case done
        case wait
        case place(voters: [NodeID], learners: [NodeID], leader: NodeID)
    }

    private let membership: Membership
    private let leader: NodeID
    private let isOnEveryNode: Bool
    private let node: (NodeID) -> Node

    /// `isOnEveryNode` means that the nodes without a vote are learners, as in group 0.
    package init(
        _ membership: Membership,
        leader: NodeID,
        isOnEveryNode: Bool,
        node: @escaping (NodeID) -> Node
    ) {
        self.membership = membership
        self.leader = leader
        self.isOnEveryNode = isOnEveryNode
        self.node = node
    }

    package func next(toward plan: GroupPlan) -> Step {
        guard !membership.isJoint else { return .wait }
        let voters = membership.voters
        let successors = voters.filter { node($0).isUp && !node($0).hasLeft }
        if node(leader).hasLeft, let step = handOver(among: successors, plan) { return step }
        let missing = plan.voters.filter { !voters.contains($0) }
        let surplus = voters.filter { !plan.voters.contains($0) }
        guard !missing.isEmpty else {
            if surplus.contains(leader), let step = handOver(among: plan.voters, plan) {
                return step
            }
            return place(plan.voters, learner: nil, plan) ?? .done
        }
        guard let new = missing.first(where: { membership[$0] != nil }) else {
            // Even without room, the learners of an earlier plan go: other groups wait for them.
            return place(voters, learner: missing.first { node($0).hasRoom }, plan) ?? .wait
        }
        // A repairing node does not vote, so the group would survive one failure less.
        guard node(new).isUp, node(new).isCaughtUp, !node(new).isRepairing else { return .wait }
        let old =
            voters.count < plan.voters.count ? nil : surplus.max { rank($0, new) < rank($1, new) }
        let staying = voters.filter { $0 != old }
        if old == leader, let step = handOver(among: staying, plan) { return step }
        return place((staying + [new]).sorted(), learner: nil, plan) ?? .wait
    }

    /// A node that is down leaves first. Then one of the new node's zone, which keeps zones
    /// distinct.
    private func rank(_ old: NodeID, _ new: NodeID) -> Int {
        (node(old).isUp ? 0 : 4) + (node(old).zone == node(new).zone ? 2 : 0)
            + (old == leader ? 0 : 1)
    }

    /// Makes one of `staying` the preferred leader, to which the leader then transfers the group.
    private func handOver(among staying: [NodeID], _ plan: GroupPlan) -> Step? {
        let willing = staying.filter { !node($0).leadsLast }
        // The leader then steps down at its removal.
        guard !willing.isEmpty else { return nil }
        let successor = preferred(among: willing, plan)
        guard membership.placedLeader != successor else { return .wait }
        let learners = membership.members.filter(\.role.isLearner).map(\.id)
        return .place(voters: membership.voters, learners: learners, leader: successor)
    }

    private func preferred(among voters: [NodeID], _ plan: GroupPlan) -> NodeID {
        let choices = [plan.leader, leader].compactMap(\.self) + plan.voters + voters
        return choices.first { voters.contains($0) && node($0).isUp } ?? voters[0]
    }

    /// Returns the step to these members; `nil` if the group has them.
    private func place(_ voters: [NodeID], learner: NodeID?, _ plan: GroupPlan) -> Step? {
        let all = membership.members.map(\.id)
        let learners =
            isOnEveryNode ? all.filter { !voters.contains($0) } : learner.map { [$0] } ?? []
        let preferred = preferred(among: voters, plan)
        let isSame =
            voters == membership.voters && (voters + learners).sorted() == all
            && membership.isPlaced && [preferred, plan.leader].contains(membership.placedLeader)
        return isSame ? nil : .place(voters: voters, learners: learners, leader: preferred)
    }
}
