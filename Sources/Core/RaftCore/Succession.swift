// Elects a new leader without waiting for the election timeout if the leader's process has died.
//
// The driver reports two degrees of evidence. Each voter derives the same order of successors:
//
//     evidence                          the first successor campaigns
//     a connection broke                just after the shortest election timeout
//     all broke, and a new one failed   at once; a voter with the same evidence grants the pre-vote
//
// The other successors follow a tick apart, which avoids a split vote.
//
// Safety does not depend on the evidence, which a firewall can fake: it only moves timers, and a
// node that withholds its votes for a lease ignores it. A healthy leader is not disturbed unless a
// majority has the evidence, and any message from it undoes the evidence.

/// A pre-vote request that was refused because the leader seemed alive.
struct EarlyPreVote: Sendable {
    let request: PreVoteRequest
    let candidate: NodeID
    /// Two, so that at least one whole tick passes.
    var ticksLeft = 2
}

extension RaftNode {
    /// Sets the election timeout after the connection to the leader broke. `rotation` shifts the
    /// order of the successors, so that groups elect different nodes.
    package mutating func suspectLeader(rotation: Int) {
        guard let rank = rank(rotation: rotation) else { return }
        electionTimeout = configuration.electionTicks + 1 + rank
    }

    /// Acts as if the shortest election timeout had passed, because the leader's process has died.
    package mutating func succeedLeader(rotation: Int, into effects: inout Effects) {
        guard successorRank == nil, !isWithholdingVotes, let rank = rank(rotation: rotation) else {
            return
        }
        suspectLeader(rotation: rotation)
        electionElapsed = max(electionElapsed, configuration.electionTicks)
        successorRank = rank
        // The successor may have had the evidence a moment before this node.
        if let early = earlyPreVote.take() {
            answerPreVote(early.request, from: early.candidate, &effects)
        }
        if rank == 0, !electionHints.campaignsLast { electionTimedOut(&effects) }
    }

    /// This node's place in the order of the leader's successors; `nil` if it is none.
    private func rank(rotation: Int) -> Int? {
        guard role == .follower, let leader else { return nil }
        let otherVoters = membership.voters.filter { $0 != leader }
        return otherVoters.firstIndex(of: id).map { ($0 + rotation) % otherVoters.count }
    }

    /// Called each tick.
    mutating func forgetOldPreVote() {
        earlyPreVote?.ticksLeft -= 1
        if earlyPreVote?.ticksLeft == 0 { earlyPreVote = nil }
    }
}
