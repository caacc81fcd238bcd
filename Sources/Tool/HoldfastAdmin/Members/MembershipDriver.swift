// Decides the next command that adds a node to a group, or removes one. It depends only on what
// the nodes report now, so an interrupted change can be run again.
//
// The driver sends the commands in capitals; the leader takes the other steps automatically:
//
//   absent   -- ADD -->          joining --> incoming --> voter
//   absent   -- ADD LEARNER -->  learner
//   learner  -- PROMOTE -->      incoming --> voter
//   voter    -- REMOVE -->       outgoing --> absent
//
// `joining` is a learner that the leader promotes once it has caught up. `incoming` and `outgoing`
// are the roles during joint consensus: a voter of only the new, or only the old configuration.

package import ClusterConfig
import ClusterStatus
package import RaftCore
import Sealing

/// The members that an operator wants in all groups.
package enum MembershipGoal: Hashable, Sendable {
    case voter(NodeConfiguration)
    case learner(NodeConfiguration)
    case absent(NodeID)
    /// The second node is a voter, and the first is not a member.
    case replaced(NodeID, by: NodeConfiguration)

    package var new: NodeConfiguration? {
        switch self {
        case .voter(let node), .learner(let node), .replaced(_, let node): node
        case .absent: nil
        }
    }

    package var old: NodeID? {
        switch self {
        case .absent(let id), .replaced(let id, _): id
        case .voter, .learner: nil
        }
    }
}

/// What one group needs next.
enum GroupAction: Hashable {
    /// The arguments of `HOLDFAST MEMBERS`, for the group's leader.
    case command([String])
    /// The leader reports the wanted members, which may not be committed yet.
    case settled
    case waiting(CatchingUp?)
    case refused(String)
}

struct MembershipDriver {
    let goal: MembershipGoal
    /// Whether to continue if too few voters answer to guarantee that the group stays available.
    var isForced = false
    /// Appended to the commands that a message suggests.
    var options = ""

    /// Returns the action that moves the group toward the goal.
    func next(_ group: GroupMembers, _ view: MembershipView) -> GroupAction {
        switch goal {
        case .voter(let node), .learner(let node): actionForAddition(node, group, view)
        case .absent(let id): actionForRemoval(id, group, view)
        case .replaced(let old, let node): actionForReplacement(old, node, group, view)
        }
    }

    /// Returns whether the group needs a further command after the action that `next` returns.
    func needsLaterCommand(_ group: GroupMembers) -> Bool {
        func isLaggingLearner(_ id: NodeID) -> Bool {
            guard let member = group[id] else { return false }
            return member.role == .learner && !member.isCaughtUp
        }
        switch goal {
        case .learner, .absent: return false
        case .voter(let node): return isLaggingLearner(node.id)
        case .replaced(let old, let node):
            if isLaggingLearner(node.id) { return true }
            guard let oldRole = group[old]?.role, oldRole != .outgoing else { return false }
            // The leader removes the old node automatically only after `ADD ... REPLACES`, which
            // the driver sends only for a voter.
            guard let new = group[node.id] else { return oldRole != .voter }
            if new.role == .joining { return new.replaces != old }
            // Otherwise the next action is `REMOVE` only once the new node's promotion is complete.
            return new.role != .voter || group.isJoint
        }
    }

    private func actionForAddition(
        _ node: NodeConfiguration,
        _ group: GroupMembers,
        _ view: MembershipView,
        replacing old: NodeID? = nil
    ) -> GroupAction {
        let isLearner = goal == .learner(node)
        guard let member = group[node.id] else {
            if let refusal = reasonNotToAdd(node, group, view) { return .refused(refusal) }
            var arguments = ["ADD", "\(group.group)", "\(node.number)", node.contact]
            if isLearner { arguments.append("LEARNER") }
            if let old { arguments += ["REPLACES", "\(old.rawValue)"] }
            return .command(arguments)
        }
        if let refusal = addressConflict(node, member) { return .refused(refusal) }
        switch member.role {
        case .outgoing:
            return .refused("\(node.name) is being removed; it can return only with a new id")
        case .learner where member.isCaughtUp:
            return isLearner ? .settled : .command(["PROMOTE", "\(group.group)", "\(node.number)"])
        case .learner: return .waiting(CatchingUp(member, in: group))
        // In a placed cluster the planner decides which members of group 0 vote.
        case _ where isLearner && group.placedLeader != nil: return .settled
        case .demoted: return .waiting(nil)
        case _ where isLearner:
            return .refused("\(node.name) is already a voter or about to become one")
        case .joining, .incoming: return .waiting(CatchingUp(member, in: group))
        case .voter: return group.isJoint ? .waiting(nil) : .settled
        }
    }

    private func actionForRemoval(
        _ id: NodeID,
        _ group: GroupMembers,
        _ view: MembershipView
    ) -> GroupAction {
        if let refusal = reasonUnknown(id, view) { return .refused(refusal) }
        guard let member = group[id] else { return group.isJoint ? .waiting(nil) : .settled }
        guard member.role != .outgoing else { return .waiting(nil) }
        if !isForced, let text = unavailabilityRisk(of: id, group, view) { return .refused(text) }
        return .command(["REMOVE", "\(group.group)", "\(id.rawValue)"])
    }

    private func actionForReplacement(
        _ old: NodeID,
        _ node: NodeConfiguration,
        _ group: GroupMembers,
        _ view: MembershipView
    ) -> GroupAction {
        // Check this before adding the new node, or it would join without replacing any node.
        if let refusal = reasonUnknown(old, view) { return .refused(refusal) }
        let isEitherNodeMember = view.reports.values.joined().contains { group in
            group[old] != nil || group[node.id] != nil
        }
        guard isEitherNodeMember else {
            return .refused(
                "node \(old.rawValue) is no longer a member, so it cannot be replaced; "
                    + "to add \(node.name), run: holdfast members add --node \(node.name.shellWord)"
                    + options
            )
        }
        let isOldNodeVoter = group[old]?.role == .voter
        let action = actionForAddition(node, group, view, replacing: isOldNodeVoter ? old : nil)
        guard case .settled = action else { return action }
        return actionForRemoval(old, group, view)
    }

    /// Returns why a node cannot be added; `nil` if it can, or if the leader will report the
    /// reason.
    private func reasonNotToAdd(
        _ node: NodeConfiguration,
        _ group: GroupMembers,
        _ view: MembershipView
    ) -> String? {
        // Ids are never reused. The leader refuses an id that is too low, with its own message.
        guard node.number > group.highestID else { return nil }
        guard let nodeReport = view.reports[node.id] else {
            let problem = view.problems[node.id]?.description ?? "not asked"
            return "\(node.name) does not answer (\(problem)); start it with holdfastd --join, "
                + "or with 'join: true' in its entry of the configuration"
        }
        // The group does not know the node. If the node lists itself as a voter, it has formed a
        // cluster of its own. If it lists itself as a learner or as joining, a leader added it and
        // was cut off before the change was committed; the node can be added again.
        let hasBootstrapped = nodeReport[group.group].members.contains { member in
            member.id == node.id && ![.learner, .joining].contains(member.role)
        }
        guard !hasBootstrapped else {
            return
                "\(node.name) was started without --join, as a member of a new cluster. Stop it, "
                + "empty its data directory, and start it with --join or 'join: true'"
        }
        return nil
    }

    /// Returns an error message if `id` can never have been a member. All groups are considered,
    /// since an interrupted change may not have reached some of them.
    func reasonUnknown(_ id: NodeID, _ view: MembershipView) -> String? {
        guard id.rawValue > view.highestID || id.rawValue == 0 else { return nil }
        return "no node \(id.rawValue) was ever a member of this cluster; 'holdfast members list' "
            + "lists the members"
    }

    /// Returns an error message if the group knows the node under another name or address.
    private func addressConflict(_ node: NodeConfiguration, _ member: ListedMember) -> String? {
        guard let known = member.node, known.contact != node.contact,
            member.original?.contact != node.contact
        else { return nil }
        return "it is a member already, as '\(known.contact)'; the configuration says "
            + "'\(node.contact)'"
    }

    /// Returns why the group might become unavailable without the node; `nil` if a majority of the
    /// other voters answers, or there is no other voter.
    private func unavailabilityRisk(
        of id: NodeID,
        _ group: GroupMembers,
        _ view: MembershipView
    ) -> String? {
        let others = group.members.filter { $0.role == .voter && $0.id != id }
        let up = others.count { view.isAnswering($0.id) }
        guard up <= others.count / 2, !others.isEmpty else { return nil }
        return "only \(up) of the \(others.count) remaining voters answer: the group would become "
            + "unavailable. Start them, or use --force if you are sure"
    }
}
