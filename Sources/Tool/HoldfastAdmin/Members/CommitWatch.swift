// Tells when the members that a leader reports can no longer be lost. A membership takes effect
// before it is committed, and a report does not say which entry has it.

import ClusterStatus
import RaftCore

struct CommitWatch {
    /// For each group, its leader's first report with the wanted members.
    private var first: [Int: GroupMembers] = [:]

    /// Returns whether the leader has committed the log that it had at that report.
    mutating func record(_ group: GroupMembers, isSettled: Bool, _ view: MembershipView) -> Bool {
        let number = group.group
        let isDeposed = group.members.contains {
            $0.role == .voter && view.reports[$0.id]?[number].term ?? 0 > group.term
        }
        guard isSettled, !isDeposed else {
            first[number] = nil
            return false
        }
        guard let earlier = first[number], earlier.term == group.term else {
            first[number] = group
            return false
        }
        return group.commit >= earlier.last
    }
}
