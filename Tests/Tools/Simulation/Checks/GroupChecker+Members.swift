// Checks membership transitions and the memberships in snapshots. The voter sets are computed
// independently of RaftCore, so that the checker does not inherit its bugs.

import RaftCore

extension GroupChecker {
    /// The number of learners that committed membership changes have made voters.
    var promotionCount: Int {
        var total = 0
        for (before, after) in zip(memberships, memberships.dropFirst()) {
            for member in after.membership.members where !member.role.isLearner {
                if before.membership[member.id]?.role.isLearner == true { total += 1 }
            }
        }
        return total
    }

    /// Whether the membership is or was in force by a committed entry.
    func hasCommitted(_ membership: Membership) -> Bool {
        memberships.contains { $0.membership == membership }
    }

    /// Whether `after` may follow `before`. Voters change only through a joint phase (dissertation
    /// section 4.3): a joint phase starts from the current voters and ends with its new voters.
    /// Only a placed group takes a node back.
    static func isValidChange(from before: Membership, to after: Membership) -> Bool {
        let added = after.members.filter { before[$0.id] == nil }
        guard after.isPlaced || added.allSatisfy({ $0.id > before.highestID }),
            after.highestID >= before.highestID
        else { return false }
        if before.isJointByRole, after.isJointByRole { return false }
        if after.votersOf(.new).isEmpty { return false }
        return after.votersOf(.old) == before.votersOf(before.isJointByRole ? .new : .old)
    }

    /// Compares a snapshot's membership with the one committed at its index. Returns the violation,
    /// or `nil`. An empty membership is allowed: a new node that replays the log from the start
    /// knows no members until it reaches the entry that adds it.
    func checkSnapshotMembership(_ mark: SnapshotMark) -> String? {
        guard mark.membership != .none, mark.position.index <= committed else { return nil }
        let known = memberships.last { $0.index <= mark.position.index }
        guard let known, known.membership != mark.membership else { return nil }
        return "a snapshot at \(mark.position.text) holds \(mark.membership.text), "
            + "not \(known.membership.text)"
    }
}

extension MemberRole {
    func isVoter(in half: VoterSet) -> Bool {
        switch (self, half) {
        case (.voter, _), (.incoming, .new), (.outgoing, .old), (.demoted, .old): true
        case (.incoming, .old), (.outgoing, .new), (.demoted, .new), (.learner, _), (.joining, _):
            false
        }
    }
}

extension Membership {
    /// Returns the voters of one half of a joint membership. Outside of a joint phase both halves
    /// are the same.
    func votersOf(_ half: VoterSet) -> [NodeID] {
        members.filter { $0.role.isVoter(in: half) }.map(\.id)
    }

    var isJointByRole: Bool { votersOf(.old) != votersOf(.new) }

    var text: String { members.map { "\($0.id.rawValue) \($0.role)" }.joined(separator: ", ") }
}
