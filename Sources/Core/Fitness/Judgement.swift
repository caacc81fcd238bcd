// What `Fitness` concludes, for the balancing of leaders, the reports and the readiness checks.

package import RaftCore

package struct Judgement: Equatable, Sendable {
    package internal(set) var standing = Standing.fit
    package internal(set) var ailment: Ailment?
    /// Whether the ailment has shown in the last seconds; if not, the node is on probation.
    package internal(set) var hasSymptom = false
    package internal(set) var badLinks: [NodeID] = []
    /// Why clients should leave this node (`Service`); `nil` if they need not.
    package internal(set) var sendsClientsAway: Ailment?
    /// Whether the node must send full-size frames to its peers, for `Fitness.recordTest`.
    package internal(set) var needsTest = false
    /// Peers with signs of an ailment, which will soon give up their groups if the signs last.
    package internal(set) var shakyPeers: [NodeID] = []
    /// The peers that are less than fit.
    var peerStandings: [NodeID: Standing] = [:]
    /// The ticks that a node needs to store a vote, for this node and each live peer.
    var voteTicks: [NodeID: Int] = [:]

    package init() {}

    /// Returns how this node should take part in the elections of a group.
    package func electionHints(for raft: borrowing RaftNode) -> ElectionHints {
        var hints = ElectionHints()
        hints.campaignsLast = standing > .fit
        guard raft.leader == nil else { return hints }
        let voters = raft.membership.voters
        let majority = voters.compactMap { voteTicks[$0] }.sorted().dropFirst(voters.count / 2)
        hints.voteTicks = max(voteTicks[raft.id] ?? 0, majority.first ?? 0)
        return hints
    }
}
