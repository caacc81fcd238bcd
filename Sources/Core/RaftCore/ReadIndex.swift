// Linearizable reads without a log entry: Raft dissertation section 6.4.
//
// A read barrier is a request for an index at which reads are linearizable. It remembers the commit
// index at the time of the request. It is confirmed as soon as a majority has responded to a round
// of heartbeats that *started after* that time: then no newer leader had committed anything when
// the read was requested. Barriers are confirmed in batches, one batch at a time: barriers that
// arrive while a batch waits for its round form the next batch. A round number is never reused in a
// term, so an old response confirms nothing new.

/// The read barriers that wait for confirmation.
struct ReadQueue: Sendable {
    struct PendingRead: Sendable {
        var token: ReadToken
        var index: LogIndex
    }

    /// The round that the barriers in `inRound` wait for.
    var awaitedRound = ReadRound.none
    /// Confirmed when a majority has responded to `awaitedRound`.
    var inRound: [PendingRead] = []
    /// Requested after `awaitedRound` started, so they must wait for the next round.
    var next: [PendingRead] = []
    /// Requested before the first commit of the term, when the commit index may still be too low
    /// (section 8).
    var beforeFirstCommit: [ReadToken] = []
    /// The latest unanswered read request of each follower.
    var requests: [QueuedReadRequest] = []

    var count: Int { inRound.count + next.count + beforeFirstCommit.count }

    var tokens: [ReadToken] { inRound.map(\.token) + next.map(\.token) + beforeFirstCommit }
}

extension RaftNode {
    /// Confirms a barrier at once if the leader holds a lease; otherwise queues it for a round.
    /// Fails it if this node does not lead or the queue is full.
    mutating func read(_ token: ReadToken, _ effects: inout Effects) {
        guard role == .leader, leaderState.reads.count < configuration.limits.waitingReadsMax else {
            effects.unreadable.append(token)
            return
        }
        if let leaseEnd, leaseEnd > now {
            effects.readable.append(Readable(token: token, index: commit, validUntil: leaseEnd))
        } else if hasCommittedInTerm {
            leaderState.reads.next.append(ReadQueue.PendingRead(token: token, index: commit))
        } else {
            leaderState.reads.beforeFirstCommit.append(token)
        }
    }

    /// Reports the barriers that failed when this node stepped down. On a leader, starts a round
    /// for the next batch of barriers, if the previous batch is confirmed.
    mutating func startReadRoundIfNeeded(_ effects: inout Effects) {
        for token in failedReads { effects.unreadable.append(token) }
        failedReads.clear()
        guard role == .leader else { return }
        if hasCommittedInTerm, !leaderState.reads.beforeFirstCommit.isEmpty {
            for token in leaderState.reads.beforeFirstCommit {
                leaderState.reads.next.append(ReadQueue.PendingRead(token: token, index: commit))
            }
            leaderState.reads.beforeFirstCommit.removeAll(keepingCapacity: true)
        }
        // A removed member may have reduced the majority since the round started.
        confirmReads(&effects)
        let isWanted =
            leaderState.reads.inRound.isEmpty && !leaderState.reads.next.isEmpty
            || hasCommittedInTerm && leaderState.isRoundWantedByFollower
        guard isWanted else { return }
        // Each message costs both sides as much as the read itself. So send only to the followers
        // that were fastest to confirm the previous batch, if they still form a majority. If one of
        // them does not respond, the next regular heartbeat goes to all followers, confirms the
        // reads and updates `isInReadQuorum`.
        let hasReadQuorum = quorum.isReached(by: leaderState.progress.lazy.map(\.isInReadQuorum))
        broadcastHeartbeat(toReadQuorumOnly: hasReadQuorum, &effects)
        // A leader that is the only voter is the majority.
        confirmReads(&effects)
    }

    /// Stops relying on a follower whose connection broke. Without a new round, the reads that wait
    /// for its response would wait for the next regular heartbeat.
    package mutating func excludeFromReadQuorum(_ follower: NodeID, into effects: inout Effects) {
        guard let index = leaderState.progressIndex(of: follower),
            leaderState.progress[index].isInReadQuorum
        else { return }
        leaderState.progress[index].isInReadQuorum = false
        broadcastHeartbeat(&effects)
    }

    /// Reports the barriers in `inRound` as readable if a majority has confirmed their round.
    mutating func confirmReads(_ effects: inout Effects) {
        guard !leaderState.reads.inRound.isEmpty else { return }
        let awaitedRound = leaderState.reads.awaitedRound
        guard let confirmed = quorum.reached(by: leaderState.progress.lazy.map(\.round)),
            confirmed >= awaitedRound
        else { return }
        for index in leaderState.progress.indices {
            leaderState.progress[index].isInReadQuorum =
                leaderState.progress[index].round >= awaitedRound
        }
        for waiting in leaderState.reads.inRound {
            effects.readable.append(Readable(token: waiting.token, index: waiting.index))
        }
        leaderState.reads.inRound.clear()
    }
}

extension LeaderState {
    /// Starts a round, just before its heartbeats are sent. The next batch of barriers joins the
    /// round, unless the previous batch is still unconfirmed.
    mutating func startRound(of leader: NodeID, at now: Instant) {
        rounds.start(at: now)
        if let leaderIndex = progressIndex(of: leader) {
            progress[leaderIndex].round = rounds.newest
        }
        for index in reads.requests.indices where reads.requests[index].round == nil {
            reads.requests[index].round = rounds.newest
        }
        guard reads.inRound.isEmpty, !reads.next.isEmpty else { return }
        swap(&reads.inRound, &reads.next)
        reads.awaitedRound = rounds.newest
    }

    /// Records a response to `round` from the follower at `index` in `progress`.
    mutating func confirm(_ round: ReadRound, by index: Int) {
        guard round <= rounds.newest, round > progress[index].round else { return }
        progress[index].round = round
        if let sentAt = rounds.sendTime(of: round) {
            progress[index].confirmedAt = max(progress[index].confirmedAt, sentAt)
        }
    }
}
