// Determines what a majority has agreed on. While a membership is joint, there are two majorities,
// one of the old voters and one of the new, and every decision needs both (Raft section 6:
// "agreement (for elections and entry commitment) requires separate majorities from both the old
// and new configurations"). The same applies to reads and leases, so all of them use this type.
//
// Groups are so small that repeated counting is faster than sorting.

/// The majorities of a membership.
package struct Quorum: Hashable, Sendable {
    /// A member without its address, whose strings are costly to copy.
    private struct Seat: Hashable {
        var id: NodeID
        var role: MemberRole
    }

    private let members: [Seat]
    /// Whether no change of the members is under way or can become due.
    let hasOnlyVoters: Bool
    /// The size of a majority of the old voters; `nil` if the membership is not joint.
    private let oldSize: Int?
    /// The size of a majority of the new voters. If the membership is not joint, it decides alone.
    private let newSize: Int

    package init(_ membership: Membership) {
        members = membership.members.map { Seat(id: $0.id, role: $0.role) }
        hasOnlyVoters = members.allSatisfy { $0.role == .voter }
        newSize = Self.majority(members.count { $0.role.votes(in: .new) })
        let isJoint = membership.isJoint
        oldSize = isJoint ? Self.majority(members.count { $0.role.votes(in: .old) }) : nil
    }

    /// The smallest size at which any two sets of voters overlap.
    private static func majority(_ voters: Int) -> Int { voters / 2 + 1 }

    /// Returns the highest value that a majority has reached (Raft figure 2, rules for leaders).
    /// `values` are in the order of the members. `nil` if there are no voters.
    package func reached<Value: Comparable>(by values: some Collection<Value>) -> Value? {
        precondition(values.count == members.count)
        // A lazy collection would copy a member's whole progress for each comparison.
        let values = values.map { $0 }
        guard let new = reached(by: values, size: newSize, in: .new) else { return nil }
        guard let oldSize else { return new }
        return reached(by: values, size: oldSize, in: .old).map { min($0, new) }
    }

    private func reached<Value: Comparable>(
        by values: [Value],
        size: Int,
        in voterSet: VoterSet
    ) -> Value? {
        var best: Value?
        for (member, candidate) in zip(members, values) where member.role.votes(in: voterSet) {
            if let best, candidate <= best { continue }
            var supporters = 0
            for (other, value) in zip(members, values)
            where other.role.votes(in: voterSet) && value >= candidate {
                supporters += 1
            }
            if supporters >= size { best = candidate }
        }
        return best
    }

    /// Whether a majority agrees. `answers` are in the order of the members.
    package func isReached(by answers: some Collection<Bool>) -> Bool {
        reached(by: answers.lazy.map { $0 ? 1 : 0 }) == 1
    }

    /// Determines the state of the election.
    func outcome(of ballot: Ballot) -> Ballot.Outcome {
        if isReached(by: members.lazy.map { ballot.granted.contains($0.id) }) { return .won }
        let canWin = isReached(by: members.lazy.map { !ballot.refused.contains($0.id) })
        return canWin ? .open : .lost
    }
}

/// The votes of one election.
struct Ballot: Hashable, Sendable {
    private(set) var granted: [NodeID] = []
    private(set) var refused: [NodeID] = []

    /// Records a node's first answer and ignores later ones. `Quorum.outcome` filters out
    /// non-voters.
    mutating func record(_ voter: NodeID, granted isGranted: Bool) {
        guard !hasAnswer(of: voter) else { return }
        if isGranted { granted.append(voter) } else { refused.append(voter) }
    }

    mutating func forgetRefusal(of voter: NodeID) { refused.removeAll { $0 == voter } }

    func hasAnswer(of voter: NodeID) -> Bool { granted.contains(voter) || refused.contains(voter) }

    enum Outcome: Hashable {
        case won
        case lost
        case open
    }
}
