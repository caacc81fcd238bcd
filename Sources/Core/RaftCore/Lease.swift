// Serves reads without a round trip while no other leader can have been elected: dissertation
// section 6.4.1, with later corrections from practice.
//
// After each heartbeat that is for a lease, a follower refuses to vote for other nodes for a fixed
// period, measured on its own clock. So does a node that has just started, because it may have
// responded to a leader before the restart. Once a majority responds to a heartbeat, no other
// leader can be elected until the first of these periods ends. The leader measures its lease from
// the time it *sent* the heartbeat, and shortens it to allow for clock drift.
//
// There is no lease before the first commit of the term, because the leader does not know yet what
// is committed. Nor is there one during a leadership transfer. Once TimeoutNow is sent, there is
// none for the rest of the term, even if the transfer is cancelled: the target may campaign despite
// withheld votes whenever that message arrives.

/// The times at which a leader sent its rounds of heartbeats.
struct RoundSendTimes: Hashable, Sendable {
    /// The send times of consecutive rounds, up to `newest`.
    private var sentAt: [Instant] = []
    private(set) var newest = ReadRound.none

    mutating func start(at now: Instant) {
        newest = newest.next
        sentAt.append(now)
        if sentAt.count > 2 * Limits.trackedRounds { sentAt.removeFirst(Limits.trackedRounds) }
    }

    /// Returns `nil` if the round is so old that a response to it proves nothing.
    func sendTime(of round: ReadRound) -> Instant? {
        guard round <= newest, round > .none else { return nil }
        let age = newest.rawValue - round.rawValue
        guard age < UInt64(sentAt.count) else { return nil }
        return sentAt[sentAt.count - 1 - Int(age)]
    }
}

extension RaftNode {
    /// The time until which no other leader can be elected; `nil` if there is no lease.
    package var leaseEnd: Instant? {
        guard case .lease(let drift) = configuration.reads, role == .leader,
            leaderState.transfer == nil, !leaderState.isLeaseForfeited, hasCommittedInTerm
        else { return nil }
        // A leader does not vote for others while it leads.
        let ownID = id
        let now = now
        let confirmed = quorum.reached(
            by: leaderState.progress.lazy.map { $0.id == ownID ? now : $0.confirmedAt }
        )
        // `.zero` means that no majority has responded to a heartbeat yet.
        guard let confirmed, confirmed > .zero else { return nil }
        return confirmed.advanced(
            by: Self.leaseLength(configuration.votesWithheldFor, driftPermille: drift)
        )
    }

    /// Fails the lease reads in `effects` if this node has since sent TimeoutNow or stepped down:
    /// the reads could be served after another node was elected.
    func withdrawLeaseReads(_ effects: inout Effects) {
        guard leaderState.isLeaseForfeited || role != .leader else { return }
        for readable in effects.readable where readable.validUntil != nil {
            effects.unreadable.append(readable.token)
        }
        effects.readable.removeAll { $0.validUntil != nil }
    }

    /// Shortens `period` so that the lease ends in time even if the clocks of the leader and a
    /// follower drift in opposite directions: `period * (1 - drift) / (1 + drift)`.
    static func leaseLength(_ period: UInt64, driftPermille drift: UInt64) -> UInt64 {
        precondition(drift < 1_000)
        let (product, overflow) = period.multipliedReportingOverflow(by: 1_000 - drift)
        precondition(!overflow, "the period is at most a few seconds")
        return product / (1_000 + drift)
    }

    /// Whether this node must not vote for other nodes yet.
    var isWithholdingVotes: Bool { now < votesWithheldUntil }

    /// Restarts the period in which this node withholds votes.
    mutating func withholdVotes() {
        votesWithheldUntil = max(
            votesWithheldUntil,
            now.advanced(by: configuration.votesWithheldFor)
        )
    }
}
