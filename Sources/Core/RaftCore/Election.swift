// Leader election: Raft section 5.2 (timeouts, votes), 5.4.1 (which candidates can win),
// dissertation 9.6 (PreVote) and 6.2 (a leader that cannot reach a majority steps down:
// CheckQuorum).

extension RaftNode {
    /// Processes one tick. A leader sends heartbeats and checks its quorum; other nodes check their
    /// election timeout.
    mutating func tick(_ effects: inout Effects) {
        electionElapsed += 1
        switch role {
        case .leader:
            tickLeader(&effects)
        case .follower, .preCandidate, .candidate:
            if electionElapsed >= electionTimeout + electionDelay { electionTimedOut(&effects) }
            repeatRefusedPreVotes(&effects)
            if distrust == nil {
                checkForLoss(&effects)
                requestRepair(&effects)
            }
            requestProof(&effects)
            forgetOldPreVote()
        }
        // Time spent waiting for free space does not count toward a disk stall.
        if durability.inFlight != nil, !isDiskFull { durability.ticksInFlight += 1 }
        snapshotBudget = configuration.limits.snapshotBytesPerTickMax
    }

    private var electionDelay: Int {
        let isVoting = leader == nil && log.last.term < term && role != .preCandidate
        return (isVoting ? electionHints.voteTicks : 0)
            + (electionHints.campaignsLast ? configuration.electionTicks : 0)
    }

    mutating func electionTimedOut(_ effects: inout Effects) {
        // Do not campaign with a stalled or full disk: this node could not store its own vote. A
        // node that withholds its votes for a lease must not vote for itself either.
        guard canCampaign, canStore, !isWithholdingVotes else {
            leader = nil
            // Step down if `canCampaign` no longer holds. Otherwise keep the role: the current
            // campaign may still succeed.
            if role != .follower, !canCampaign { becomeFollower(term: term, leader: nil) }
            return
        }
        // The previous campaign timed out. If no majority answered it, this node is cut off.
        if role != .follower { isPartitioned = !isAnsweredByMajority }
        startPreVote(&effects)
    }

    /// Whether a majority of the voters has answered this node's last request for votes.
    private var isAnsweredByMajority: Bool {
        quorum.isReached(by: membership.members.lazy.map { ballot.hasAnswer(of: $0.id) })
    }

    /// Whether this node may start an election.
    ///
    /// Dissertation section 4.2.2: "a server that is not part of its own latest configuration
    /// should still start new elections, as it might still be needed until the C_new entry is
    /// committed". It may be the only node with that entry. Its own vote does not count.
    ///
    /// A node that is not a voter yet may also have to campaign. Suppose that candidate A has an
    /// uncommitted entry that makes B a voter. B lacks that entry, but its log is more up to date.
    /// A needs B's vote and cannot get it. So if B has no live leader, a PreVote request from a
    /// stale candidate allows B one campaign. Several requests do not add up.
    package var canCampaign: Bool {
        guard !isRepairing, !membership.voters.isEmpty else { return false }
        return membership.isVoter(id) || history.membership(at: commit).isVoter(id)
            || sawStaleCandidate
    }

    private mutating func tickLeader(_ effects: inout Effects) {
        // Step down if the disk is stalled. Otherwise heartbeats would keep the followers from
        // replacing a leader that cannot persist entries.
        guard !isDiskStalled else { return becomeFollower(term: term, leader: nil) }
        if electionElapsed >= configuration.electionTicks {
            electionElapsed = 0
            leaderState.lastIndexAtQuorumCheck = log.last.index
            // A leadership transfer that is still pending has timed out.
            leaderState.transfer = nil
            guard checkQuorum() else {
                isPartitioned = true
                becomeFollower(term: term, leader: nil)
                return
            }
        }
        leaderState.heartbeatElapsed += 1
        if leaderState.heartbeatElapsed >= configuration.heartbeatTicks {
            leaderState.heartbeatElapsed = 0
            broadcastHeartbeat(&effects)
            probeStalledFollowers(&effects)
            leaderState.retryStalledTransfers()
        }
    }

    /// Dissertation section 6.2: "a leader in Raft steps down if an election timeout elapses
    /// without a successful round of heartbeats to a majority of its cluster".
    private mutating func checkQuorum() -> Bool {
        let ownID = id
        let isReached = quorum.isReached(
            by: leaderState.progress.lazy.map { $0.id == ownID || $0.isActive }
        )
        for index in leaderState.progress.indices {
            leaderState.progress[index].wasActive = leaderState.progress[index].isActive
            leaderState.progress[index].isActive = false
        }
        return isReached
    }

    /// Whether a leader may be alive: this node leads, received a message from the leader within
    /// the shortest election timeout, or withholds its votes for a lease (`Lease.swift`).
    var hasLiveLeader: Bool {
        role == .leader || isWithholdingVotes
            || (leader != nil && electionElapsed < configuration.electionTicks)
    }

    mutating func resetElectionTimer() {
        electionElapsed = 0
        drawElectionTimeout()
    }

    /// Chooses a new random timeout, which also undoes `suspectLeader`.
    package mutating func drawElectionTimeout() {
        successorRank = nil
        let jitterTicks =
            switch configuration.priority {
            case .normal: configuration.electionTicks
            case .preferred: max(1, configuration.electionTicks / 2)
            }
        electionTimeout = configuration.electionTicks + random.below(jitterTicks)
    }

    // MARK: Roles

    /// Becomes a follower, from any role. Within a term the vote does not change.
    mutating func becomeFollower(term newTerm: Term, leader newLeader: NodeID?) {
        precondition(newTerm >= term, "terms never decrease")
        if newTerm > term {
            term = newTerm
            vote = nil
            resetLeaderMatch()
        }
        role = .follower
        leader = newLeader
        failedReads += leaderState.reads.tokens
        leaderState = LeaderState()
        resetElectionTimer()
    }

    /// Asks the voters whether this node could win an election, before it starts a new term.
    private mutating func startPreVote(_ effects: inout Effects) {
        resetElectionTimer()
        role = .preCandidate
        leader = nil
        sawStaleCandidate = false
        ballot = Ballot()
        ballot.record(id, granted: true)
        let request = PreVoteRequest(proposedTerm: term.next, last: log.last)
        for voter in membership.voters where voter != id {
            effects.send.append(envelope(to: voter, .preVoteRequest(request)))
        }
        if hasWonPreVote, !holdsElection { startElection(isTransfer: false, &effects) }
    }

    private var hasWonPreVote: Bool { role == .preCandidate && quorum.outcome(of: ballot) == .won }

    /// Ends this node's leadership, if another voter could take it.
    package mutating func stepDownUnlessAlone() {
        if membership.voters != [id] { becomeFollower(term: term, leader: nil) }
    }

    /// Whether only `holdElection` keeps this node from starting an election.
    package var isElectionHeld: Bool { holdsElection && hasWonPreVote }

    /// While the driver is not ready to lead, this node asks for pre-votes, but starts no election.
    package mutating func holdElection(_ holds: Bool, into effects: inout Effects) {
        if !holds, isElectionHeld { startElection(isTransfer: false, &effects) }
        holdsElection = holds
    }

    /// Section 5.2: "To begin an election, a follower increments its current term and transitions
    /// to candidate state. It then votes for itself and issues RequestVote RPCs." The vote for
    /// itself is counted, and the requests are sent, once the term and vote are durable.
    mutating func startElection(isTransfer: Bool, _ effects: inout Effects) {
        resetElectionTimer()
        role = .candidate
        ballot = Ballot()
        term = term.next
        vote = id
        resetLeaderMatch()
        leader = nil
        sawStaleCandidate = false
        incoming = nil
        let request = VoteRequest(last: log.last, isTransfer: isTransfer)
        for voter in membership.voters {
            let body: Message.Body =
                voter == id
                ? .voteResponse(VoteResponse(granted: true)) : .voteRequest(request)
            sendWhenDurable(envelope(to: voter, body))
        }
    }

    /// Takes over as the leader, and appends the no-op entry that starts the term (section 8).
    private mutating func becomeLeader(_ effects: inout Effects) {
        precondition(role == .candidate)
        role = .leader
        leader = id
        sawStaleCandidate = false
        electionElapsed = 0
        let start = log.last.index.next
        log.append(Entry(term: term, index: start, content: .noop))
        leaderState = LeaderState(
            // Section 5.3: nextIndex starts just after the last entry of the leader's log.
            progress: membership.members.map { Progress(id: $0.id, next: start) },
            termStart: start,
            lastIndexAtQuorumCheck: start,
            uncommittedBytes: log.payloadBytes(after: commit, through: start)
        )
        recordOwnDurableLog()
    }

    // MARK: PreVote

    /// Answers a PreVote request without adopting the term, recording a vote or resetting a voter's
    /// timer.
    mutating func answerPreVote(
        _ request: PreVoteRequest,
        from candidate: NodeID,
        _ effects: inout Effects
    ) {
        let isBehind = !request.last.isAtLeastAsUpToDate(as: log.last)
        if isBehind, !hasLiveLeader { recordStaleCandidate() }
        let granted = !hasLiveLeader && !isRepairing && request.proposedTerm > term && !isBehind
        let answer = PreVoteResponse(proposedTerm: request.proposedTerm, granted: granted)
        effects.send.append(envelope(to: candidate, .preVoteResponse(answer)))
        if granted { giveWay(to: candidate, request) }
        if role == .follower, hasLiveLeader {
            earlyPreVote = EarlyPreVote(request: request, candidate: candidate)
        }
        // An earlier successor lacks entries, so the next one need not wait for its turn.
        let isNext = electionHints.campaignsLast ? successorRank != nil : successorRank == 1
        if isBehind, role == .follower, isNext { electionTimedOut(&effects) }
    }

    /// Records a request from a candidate whose log is behind this node's: see `canCampaign`.
    private mutating func recordStaleCandidate() {
        guard !sawStaleCandidate else { return }
        sawStaleCandidate = true
        // A non-voter's timeout starts only now. The voters' timeouts are already running, so they
        // go first.
        guard !membership.isVoter(id) else { return }
        // Forget the previous leader, or resetting the timer would make it appear alive.
        leader = nil
        resetElectionTimer()
    }

    /// Counts a PreVote response. Starts the election if the ballot is won.
    mutating func countPreVote(
        _ response: PreVoteResponse,
        from voter: NodeID,
        _ effects: inout Effects
    ) {
        guard role == .preCandidate, response.proposedTerm == term.next else { return }
        // A voter changes its answer when it misses the leader too.
        if response.granted { ballot.forgetRefusal(of: voter) }
        ballot.record(voter, granted: response.granted)
        if hasWonPreVote, !holdsElection { startElection(isTransfer: false, &effects) }
    }

    // MARK: RequestVote

    /// Section 5.2: "Each server will vote for at most one candidate in a given term, on a
    /// first-come-first-served basis"; section 5.4.1: "the voter denies its vote if its own log is
    /// more up-to-date than that of the candidate". A repairing node (`LogRepair.swift`) cannot
    /// trust its own log, so it does not vote. The response waits until the vote is durable.
    mutating func answerVote(_ request: VoteRequest, from candidate: NodeID) {
        // Any message can bring the new term, so check again that votes are not withheld.
        let canVote = !isRepairing && (request.isTransfer || !isWithholdingVotes)
        // A node that already knows the leader of this term gives no new vote in it.
        let isVoteAvailable = vote == candidate || (vote == nil && leader == nil)
        let granted = isVoteAvailable && canVote && request.last.isAtLeastAsUpToDate(as: log.last)
        if granted {
            vote = candidate
            resetElectionTimer()
        }
        sendWhenDurable(envelope(to: candidate, .voteResponse(VoteResponse(granted: granted))))
    }

    /// Counts a vote response. Becomes the leader if the ballot is won; steps down if lost.
    mutating func countVote(
        _ response: VoteResponse,
        from voter: NodeID,
        _ effects: inout Effects
    ) {
        guard role == .candidate else { return }
        ballot.record(voter, granted: response.granted)
        switch quorum.outcome(of: ballot) {
        case .won: becomeLeader(&effects)
        case .lost:
            becomeFollower(term: term, leader: nil)
            repeatElectionSoon()
        case .open: if isAnsweredByMajority { repeatElectionSoon() }
        }
    }
}
