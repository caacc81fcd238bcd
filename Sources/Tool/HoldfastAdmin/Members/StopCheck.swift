// Checks whether a node may be stopped now: each of its groups must keep a majority without it.

package import ClusterStatus
package import RaftCore

package enum StopCheck {
    /// Returns the reasons not to stop these nodes at once; empty if none. `unfit` nodes answer
    /// but are stopping or badly connected, or cannot vote or store data.
    package static func obstacles(
        to ids: Set<NodeID>,
        _ view: MembershipView,
        unfit: Set<NodeID> = []
    ) -> [String] {
        var reasons: [String: [Int]] = [:]
        for (number, group) in view.groups.enumerated() {
            guard let group else {
                reasons["no leader answers", default: []].append(number)
                continue
            }
            if let reason = reason(against: ids, group, view, unfit) {
                reasons[reason, default: []].append(number)
            }
        }
        // Order the reasons by the first group that each one concerns.
        return reasons.sorted { ($0.value[0], $0.key) < ($1.value[0], $1.key) }.map { entry in
            let numbers = entry.value.map { "\($0)" }.joined(separator: ", ")
            return "\(entry.key) (groups \(numbers))"
        }
    }

    /// Returns why this group cannot spare the node; `nil` if it can.
    private static func reason(
        against ids: Set<NodeID>,
        _ group: GroupMembers,
        _ view: MembershipView,
        _ unfit: Set<NodeID>
    ) -> String? {
        let voters = group.members.filter { !$0.role.isLearner }
        guard voters.contains(where: { ids.contains($0.id) }) else { return nil }
        if group.isJoint { return "the members are being changed" }
        let healthy = voters.filter { voter in
            !ids.contains(voter.id) && view.isAnswering(voter.id) && !unfit.contains(voter.id)
                && (voter.id.rawValue == group.leader || voter.isCaughtUp)
        }
        guard healthy.count <= voters.count / 2 else { return nil }
        let missing = voters.filter { voter in
            !ids.contains(voter.id) && !healthy.contains { $0.id == voter.id }
        }
        guard !missing.isEmpty else { return "it is needed for a majority" }
        let names = missing.map { view.name(of: $0.id) }.joined(separator: ", ")
        let verb = missing.count == 1 ? "is" : "are"
        return "without it there is no majority: "
            + "\(names) \(verb) down, stopping, behind, badly connected, or cannot store data"
    }
}
