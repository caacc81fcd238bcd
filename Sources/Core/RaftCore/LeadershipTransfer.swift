// Transfers leadership to another node: Raft dissertation section 3.10. The leader stops accepting
// proposals, brings the target's log up to its own, and tells it to start an election at once. If
// there is no new leader after about an election timeout, the leader cancels the transfer.

struct Transfer: Hashable, Sendable {
    var target: NodeID
    var isTimeoutNowSent: Bool
}

extension RaftNode {
    mutating func transferLeadership(to target: NodeID, _ effects: inout Effects) {
        guard role == .leader, target != id, membership.isVoter(target) else { return }
        if leaderState.transfer?.target == target { return }
        // The transfer times out at the next quorum check; a new target must not extend it.
        if leaderState.transfer == nil { electionElapsed = 0 }
        leaderState.transfer = Transfer(target: target, isTimeoutNowSent: false)
        sendTimeoutNowIfCaughtUp(&effects)
    }

    /// Sends TimeoutNow, once, when the target has the whole log. This ends the leader's lease.
    mutating func sendTimeoutNowIfCaughtUp(_ effects: inout Effects) {
        guard role == .leader, let pending = leaderState.transfer, !pending.isTimeoutNowSent,
            let index = leaderState.progressIndex(of: pending.target),
            leaderState.progress[index].match == log.last.index
        else { return }
        leaderState.transfer?.isTimeoutNowSent = true
        // A new entry before the target has stored its vote would make it lose the election. The
        // wait also delays the quorum check, so it happens once in a term.
        if !leaderState.isLeaseForfeited {
            electionElapsed = min(electionElapsed, configuration.electionTicks / 2)
        }
        leaderState.isLeaseForfeited = true
        effects.send.append(envelope(to: pending.target, .timeoutNow))
    }

    /// Section 3.10: "This server then starts a new election (incrementing its term and becoming a
    /// candidate)": without PreVote, because its leader requested it.
    mutating func handleTimeoutNow(_ effects: inout Effects) {
        guard role == .follower, canCampaign, canStore else { return }
        startElection(isTransfer: true, &effects)
    }
}
