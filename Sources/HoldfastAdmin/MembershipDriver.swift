// Applies an operator's membership change to all groups. Each step checks the current state and
// sends the leaders the next command. The driver needs no stored state, so an interrupted command
// can be run again.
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
//
// A group is done when its leader reports the target membership and has committed it.
// `MembershipWatch` decides how long to continue.

package import ClusterConfig
package import ClusterStatus
import HoldfastWire
package import RaftCore
import Sealing

/// The members that an operator wants in all groups.
package enum MembershipGoal: Hashable, Sendable {
    /// The node is a voter.
    case voter(NodeConfiguration)
    /// The node is a learner.
    case learner(NodeConfiguration)
    /// The node is not a member.
    case absent(NodeID)
    /// The second node is a voter, and the first is not a member.
    case replaced(NodeID, by: NodeConfiguration)
}

/// The progress of one group.
package enum GroupProgress: Hashable, Sendable {
    case done
    /// In progress. Carries the new member's progress if the group is waiting for it to catch up.
    case waiting(CatchingUp?)
    /// Like `waiting`, but the group does not reach the goal unless the driver sends another
    /// command later.
    case needsCommand(CatchingUp?)
    /// The leader could not start the change now, and is asked again.
    case notBegun
    /// No leader is known, or the leader did not answer the command.
    case noLeader
    /// The change is impossible, for this reason.
    case refused(String)
}

/// How much of a group's data a new member has.
package struct CatchingUp: Hashable, Sendable {
    /// The last entry that is durable on the member.
    package var match: UInt64
    /// Entries that the member lacks. The number grows if clients write faster than it catches up.
    package var lacks: UInt64
    /// Bytes of a snapshot that the member has received so far, during a transfer.
    package var snapshotBytes: UInt64?

    package init(match: UInt64, lacks: UInt64, snapshotBytes: UInt64? = nil) {
        self.match = match
        self.lacks = lacks
        self.snapshotBytes = snapshotBytes
    }
}

package struct MembershipDriver {
    private let cluster: KnownCluster
    private let goal: MembershipGoal
    /// Whether to continue if too few voters answer to guarantee that the group stays available.
    private let safety: Safety
    /// For each group, the leader's term and last index when it first reported the target
    /// membership.
    private var pendingCommits: [Int: LeaderPosition] = [:]
    /// The name and error of each node that gave no report in the last step.
    package private(set) var problems: [String] = []

    package enum Safety: Hashable, Sendable {
        case checked
        case forced
    }

    private struct LeaderPosition {
        var term: UInt64
        var last: UInt64
    }

    /// The next action for one group.
    enum Action: Hashable {
        case command([String])
        /// The leader reports the target membership, which may not be committed yet.
        case settled
        case waiting(CatchingUp?)
        case refused(String)
    }

    package init(
        _ cluster: KnownCluster,
        goal: MembershipGoal,
        safety: Safety = .checked
    ) {
        self.cluster = cluster
        self.goal = goal
        self.safety = safety
    }

    /// Checks all groups, sends the next commands, and returns the progress of each group.
    package mutating func step() async -> [GroupProgress] {
        let view = await MembershipView.fetch(cluster)
        problems = view.nodes.compactMap { node in
            view.problems[node.id].map { "\(node.name): \($0)" }
        }
        if view.reports.isEmpty,
            let denial = view.problems.values.first(where: { ProbeError(description: $0).isDenial })
        {
            return view.groups.map { _ in .refused(denial) }
        }
        var progress: [GroupProgress] = []
        // The other groups of a placed cluster move by `Rebalance`.
        for (number, group) in view.groups.prefix(view.isPlaced ? 1 : .max).enumerated() {
            guard let group else {
                progress.append(.noLeader)
                continue
            }
            let state = await step(number, group, view)
            if case .waiting(let member) = state, needsLaterCommand(group) {
                progress.append(.needsCommand(member))
            } else {
                progress.append(state)
            }
        }
        return progress
    }

    private mutating func step(
        _ number: Int,
        _ group: GroupMembers,
        _ view: MembershipView
    ) async -> GroupProgress {
        switch next(group, view) {
        case .settled:
            return confirm(number, group)
        case .waiting(let member):
            pendingCommits[number] = nil
            return .waiting(member)
        case .refused(let text):
            return .refused(text)
        case .command(let arguments):
            pendingCommits[number] = nil
            guard let leader = view.node(NodeID(group.leader)) else { return .noLeader }
            return await send(arguments, to: leader)
        }
    }

    /// Returns `.done` once the leader has committed the log that it had when it first reported the
    /// target membership. A membership takes effect before it is committed, so it could still be
    /// lost.
    private mutating func confirm(_ number: Int, _ group: GroupMembers) -> GroupProgress {
        if let pending = pendingCommits[number], pending.term == group.term {
            return group.commit >= pending.last ? .done : .waiting(nil)
        }
        pendingCommits[number] = LeaderPosition(term: group.term, last: group.last)
        return .waiting(nil)
    }

    private func send(_ arguments: [String], to leader: NodeConfiguration) async -> GroupProgress {
        do {
            let reply = try await NodeProbe.send(
                leader,
                ["HOLDFAST", "MEMBERS"] + arguments,
                using: cluster.encryption
            )
            guard case .error(let text) = reply else { return .waiting(nil) }
            switch text.prefix(while: { $0 != " " }) {
            case "NOTLEADER", "INPROGRESS": return .notBegun
            // The change has advanced since the check.
            case "ALREADYVOTER": return .waiting(nil)
            // The learner has fallen behind since the check.
            case "NOTCAUGHTUP": return .needsCommand(nil)
            default: return .refused(text)
            }
        } catch {
            // The command may have been executed; the next check shows it.
            return .noLeader
        }
    }

    // MARK: The next action

    /// Returns the action that moves the group toward the goal.
    func next(_ group: GroupMembers, _ view: MembershipView) -> Action {
        switch goal {
        case .voter(let node): actionForVoter(node, group, view, replacing: nil)
        case .learner(let node): actionForLearner(node, group, view)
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

    private func actionForVoter(
        _ node: NodeConfiguration,
        _ group: GroupMembers,
        _ view: MembershipView,
        replacing old: NodeID?
    ) -> Action {
        guard let member = group[node.id] else {
            if let refusal = reasonNotToAdd(node, group, view) { return .refused(refusal) }
            var arguments = ["ADD", "\(group.group)", "\(node.number)", node.contact]
            if let old { arguments += ["REPLACES", "\(old.rawValue)"] }
            return .command(arguments)
        }
        if let refusal = addressConflict(node, member) { return .refused(refusal) }
        switch member.role {
        case .voter: return group.isJoint ? .waiting(nil) : .settled
        case .learner where member.isCaughtUp:
            return .command(["PROMOTE", "\(group.group)", "\(node.number)"])
        case .learner, .joining, .incoming: return .waiting(catchingUp(member, group))
        case .outgoing: return .refused(Self.beingRemovedMessage(node))
        case .demoted: return .waiting(nil)
        }
    }

    private func actionForLearner(
        _ node: NodeConfiguration,
        _ group: GroupMembers,
        _ view: MembershipView
    ) -> Action {
        guard let member = group[node.id] else {
            if let refusal = reasonNotToAdd(node, group, view) { return .refused(refusal) }
            return .command(["ADD", "\(group.group)", "\(node.number)", node.contact, "LEARNER"])
        }
        if let refusal = addressConflict(node, member) { return .refused(refusal) }
        switch member.role {
        case .learner: return member.isCaughtUp ? .settled : .waiting(catchingUp(member, group))
        case .joining, .incoming, .voter:
            return .refused("\(node.name) is already a voter or about to become one")
        case .outgoing: return .refused(Self.beingRemovedMessage(node))
        case .demoted: return .waiting(nil)
        }
    }

    private func actionForRemoval(
        _ id: NodeID,
        _ group: GroupMembers,
        _ view: MembershipView
    ) -> Action {
        if let refusal = reasonUnknown(id, view) { return .refused(refusal) }
        guard let member = group[id] else { return group.isJoint ? .waiting(nil) : .settled }
        guard member.role != .outgoing else { return .waiting(nil) }
        if safety == .checked, let text = unavailabilityRisk(of: id, group, view) {
            return .refused(text)
        }
        return .command(["REMOVE", "\(group.group)", "\(id.rawValue)"])
    }

    private func actionForReplacement(
        _ old: NodeID,
        _ node: NodeConfiguration,
        _ group: GroupMembers,
        _ view: MembershipView
    ) -> Action {
        // Check this before adding the new node, or it would join without replacing any node.
        if let refusal = reasonUnknown(old, view) { return .refused(refusal) }
        let isEitherNodeMember = view.reports.values.joined().contains { group in
            group[old] != nil || group[node.id] != nil
        }
        guard isEitherNodeMember else {
            return .refused(
                "node \(old.rawValue) is no longer a member, so it cannot be replaced; "
                    + "to add \(node.name), run: holdfast members add --node \(node.name.shellWord)"
            )
        }
        let isOldNodeVoter = group[old]?.role == .voter
        let action = actionForVoter(node, group, view, replacing: isOldNodeVoter ? old : nil)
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
            let problem = view.problems[node.id] ?? "not asked"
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
    private func reasonUnknown(_ id: NodeID, _ view: MembershipView) -> String? {
        guard id.rawValue > view.highestID || id.rawValue == 0 else { return nil }
        return "no node \(id.rawValue) was ever a member of this cluster; 'holdfast members list' "
            + "lists the members"
    }

    private func catchingUp(_ member: ListedMember, _ group: GroupMembers) -> CatchingUp? {
        member.match.map { match in
            CatchingUp(
                match: match,
                lacks: group.last > match ? group.last - match : 0,
                snapshotBytes: member.snapshotBytes
            )
        }
    }

    /// Returns an error message if the group knows the node under another name or address.
    private func addressConflict(_ node: NodeConfiguration, _ member: ListedMember) -> String? {
        guard let known = member.node, known.contact != node.contact else { return nil }
        return "it is a member already, as '\(known.contact)'; the configuration says "
            + "'\(node.contact)'"
    }

    private static func beingRemovedMessage(_ node: NodeConfiguration) -> String {
        "\(node.name) is being removed; it can return only with a new id"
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
