// Defines one node of one Raft group: its state, and the dispatch of its inputs.
//
// The node does no I/O. Its caller, the driver, works in turns:
//
//   1. It passes any number of inputs to `step`, one at a time.
//   2. It calls `flush`, which adds the appends for followers, the batch for the disk and the
//      commit index to the `Effects`.
//   3. It executes the effects.
//
// The algorithm is in extensions of `RaftNode`:
//
//     file                                topic                     Raft paper or dissertation
//     Receive                             term checks               5.1
//     Election                            PreVote, votes            5.2, 5.4.1
//     Succession                          elections after a crash
//     ElectionRounds                      repeating a failed round
//     Replication, AppendEntries          log replication           5.3
//     Commit                              commit index              5.4.2
//     MembershipChanges                   joint consensus           6
//     Placement                           groups on chosen nodes
//     SnapshotTransfer, SnapshotInstall   snapshots                 7
//     ReadIndex, Lease                    linearizable reads        dissertation 6.4
//     FollowerReads                       reads at a follower       dissertation 6.4
//     LeadershipTransfer                  TimeoutNow                dissertation 3.10
//     Durability                          waiting for the disk
//     Settled                             turns without `flush`
//     LogRepair                           recovering lost entries
//     Distrust                            starting from a copy
//
// The node must never: read a clock, use randomness other than its configured seed, trap on any
// message, or send a vote or an acknowledgement before the data that it depends on is durable.

/// The consensus state of one group on one node.
package struct RaftNode: Sendable {
    package let configuration: RaftConfiguration
    /// An existential makes the compiler pass this struct, and each that contains it, by address.
    /// Otherwise it copies all their kilobytes for each call of a method that does not mutate.
    private let passedByAddress: (any Sendable)? = nil

    // Persistent state (figure 2). In memory it can be ahead of the disk; `Durability` tracks the
    // difference.
    package internal(set) var term: Term
    package internal(set) var vote: NodeID?
    package internal(set) var log: LogWindow
    /// The newest durable snapshot, created by this node or received from a leader. Invariant: the
    /// log starts at or before it.
    package internal(set) var snapshot: SnapshotMark
    /// The memberships of the snapshot and of the log entries after it.
    package internal(set) var history: MembershipHistory
    /// The majorities of the membership in force.
    var quorum: Quorum

    // Volatile state.
    package internal(set) var role = Role.follower
    /// The leader of `term`, if this node has received a message from it.
    package internal(set) var leader: NodeID?
    /// Whether this node has no leader and, when it last tried, did not reach a majority.
    package internal(set) var isPartitioned = false
    /// Invariant: never decreases, and never exceeds the last entry of the log.
    package internal(set) var commit: LogIndex

    /// Ticks since the last message from the leader or the last reset of the election timer. On a
    /// leader: ticks since the last quorum check.
    var electionElapsed = 0
    var ticksWithoutLeader = 0
    /// The randomized election timeout, redrawn whenever the timer is reset (section 5.2).
    package internal(set) var electionTimeout: Int
    var random: SplitMix64
    /// The time of the current inputs, by this node's clock.
    package internal(set) var now: Instant
    /// Whether a candidate with a less up-to-date log has sent a PreVote request while this node
    /// had no live leader. Cleared when this node campaigns or receives a message from a leader.
    package internal(set) var sawStaleCandidate = false
    /// Until this time the node votes for no other node: see `Lease.swift`.
    var votesWithheldUntil: Instant

    /// The votes received as a pre-candidate or candidate.
    var ballot = Ballot()
    /// This follower's place among the successors of a leader that has died.
    var successorRank: Int?
    var earlyPreVote: EarlyPreVote?
    /// See `holdElection`.
    var holdsElection = false

    /// The leader's state; empty in other roles.
    package internal(set) var leaderState = LeaderState()
    /// Read barriers of a leadership that ended; reported at the next flush.
    var failedReads: [ReadToken] = []
    /// The read request of this follower that the leader has not answered.
    var askedRead: AskedRead?
    /// The id of the latest read request. It starts at a random value, because a response to an
    /// earlier process may still arrive.
    var lastReadID: UInt64
    /// The time of day that a leader reports to reading followers; set by the driver, opaque here.
    package var timeOfDay: UInt64 = 0
    /// Snapshot bytes that may still be sent in this tick.
    var snapshotBudget = 0
    /// The snapshot that this follower is receiving.
    var incoming: IncomingSnapshot?
    /// The index up to which this follower's log is known to match the current leader's.
    package internal(set) var agreed: LogIndex
    /// Set while the node recovers acknowledged entries that its disk has lost.
    package internal(set) var repair: LogRepair?
    /// The state of asking the leader whether this node has lost entries; `nil` during a repair.
    package internal(set) var lossCheck: LossCheck?
    /// The state of asking the leader for its proof, while the node's files may be outdated.
    var distrust: LossCheck?

    /// Whether the disk is full; set by the driver. Batches then wait, and so do the messages that
    /// depend on them. A leader keeps leading, because its reads need no disk and the other disks
    /// may be full, too. The driver transfers leadership if another node has free space.
    package var isDiskFull = false
    /// For how many more bytes of entries this node has memory; set by a driver with a limit.
    package var logRoom: Int?
    package var electionHints = ElectionHints()
    var durability: Durability
    // The values last reported in `Effects`, so that `flush` reports only changes.
    var lastReported: Leadership
    package internal(set) var appliedReported: LogIndex
    var membershipReported: Membership

    /// Creates a node from its stored state: a snapshot and the log entries after `base`. `base`
    /// must not be past the snapshot. On first startup, pass an empty snapshot at `.origin` with
    /// the group's initial members.
    package init(
        configuration: RaftConfiguration,
        hardState: HardState = HardState(),
        snapshot: SnapshotMark,
        base: LogPosition = .origin,
        entries: [Entry] = [],
        startedAt: Instant = .zero
    ) {
        precondition(
            base.index <= snapshot.position.index,
            "the log starts at or before the snapshot"
        )
        self.configuration = configuration
        self.snapshot = snapshot
        log = LogWindow(base: base, stored: entries)
        durability = Durability(stored: hardState)
        if !log.contains(snapshot.position) {
            // The node stopped after storing a leader's snapshot, before it changed the log's
            // start.
            log = LogWindow(base: snapshot.position, stored: [])
            durability.base = snapshot.position
            // A later startup could fall back to an older snapshot, and the stored log lacks the
            // entries between the snapshots. So the stored log must be dropped before the node
            // votes or acknowledges anything.
            durability.mustPersistBase = true
        }
        (term, vote) = Self.hardState(hardState, atLeast: snapshot.position.term)
        precondition(log.last.term <= term, "the hard state is older than the log")
        // The stored commit index is a hint, and can be higher than the end of the log on the disk.
        commit = max(snapshot.position.index, min(hardState.commit, log.last.index))
        agreed = commit
        history = MembershipHistory(snapshot)
        for entry in log.slice(after: snapshot.position.index, through: log.last.index) {
            _ = history.append(entry)
        }
        quorum = Quorum(history.current)
        random = SplitMix64(configuration.seed)
        var readIDs = SplitMix64(~configuration.seed)
        lastReadID = readIDs.next()
        electionTimeout = configuration.electionTicks
        if hardState.isRepairing {
            repair = LogRepair(token: random.next())
        } else {
            lossCheck = LossCheck(token: configuration.seed)
        }
        now = startedAt
        // Section 6.4.1: this node may have extended a leader's lease just before it stopped.
        votesWithheldUntil = startedAt.advanced(by: configuration.votesWithheldFor)
        lastReported = Leadership(role: .follower, term: term, leader: nil)
        appliedReported = snapshot.position.index
        membershipReported = history.current
        resetElectionTimer()
        // Compaction is only persisted with the next batch, so the stored log may be too long.
        compactLog()
    }

    /// Returns the term and vote to start with. If the snapshot's term is later than the stored
    /// term, the node has not voted in the later term.
    private static func hardState(
        _ stored: HardState,
        atLeast snapshotTerm: Term
    ) -> (term: Term, vote: NodeID?) {
        stored.term >= snapshotTerm ? (stored.term, stored.vote) : (snapshotTerm, nil)
    }

    package var id: NodeID { configuration.id }

    /// The members in force: the newest ones in the log, committed or not.
    package var membership: Membership { history.current }

    /// The members in force at the entry at `index`, which is not before the snapshot.
    package func membership(at index: LogIndex) -> Membership { history.membership(at: index) }

    package var isLeader: Bool { role == .leader }

    /// The progress of each member, in the order of the membership. Empty if this node does not
    /// lead.
    package var progress: [Progress] { leaderState.progress }

    /// Whether leadership is being transferred: proposals are refused until the transfer succeeds
    /// or times out.
    package var isTransferring: Bool { leaderState.transfer != nil }

    var hardState: HardState {
        HardState(term: term, vote: vote, commit: commit, isRepairing: repair != nil)
    }

    /// Processes one input. Call `flush` before executing the effects.
    package mutating func step(_ input: Input, into effects: inout Effects) {
        switch input {
        case .tick:
            tick(&effects)
        case .received(let message):
            receive(message, &effects)
        case .propose(let payload, let token):
            propose(payload, token, &effects)
        case .read(let token):
            read(token, &effects)
        case .readAtFollower(let token):
            askLeader(token, &effects)
        case .persisted(let mark):
            persisted(mark, &effects)
        case .transferLeadership(let target):
            transferLeadership(to: target, &effects)
        case .changeMembership(let change, let token):
            changeMembership(change, token, &effects)
        case .snapshotStored(let mark):
            snapshotStored(mark)
        case .purge(let index):
            purgeLog(through: index)
        case .fetched(let fetch, let chunk):
            handleFetchResult(fetch, chunk, &effects)
        case .snapshotReceived(let mark):
            snapshotReceived(mark, &effects)
        case .chunkStored(let position, let end):
            chunkStored(position, through: end, &effects)
        case .snapshotDamaged(let position):
            snapshotDamaged(position)
        case .fingerprint(let fingerprint):
            report(fingerprint, &effects)
        }
    }

    /// Sets the time of the following inputs, by this node's monotonic clock. Call it before
    /// passing a message or a tick, and before `flush`: leases and withheld votes depend on it.
    package mutating func setClock(_ now: Instant) {
        self.now = max(self.now, now)
    }

    /// Ends a turn: collects the results of its inputs in `effects`.
    package mutating func flush(into effects: inout Effects) {
        continueMembershipChange(&effects)
        endRepairIfComplete()
        replicate(&effects)
        fetchChunks(&effects)
        answerReadRequests(&effects)
        startReadRoundIfNeeded(&effects)
        submitBatch(&effects)
        withdrawLeaseReads(&effects)
        log.releaseSome()
        if commit > appliedReported {
            appliedReported = commit
            effects.applyThrough = commit
        }
        if leader != nil { isPartitioned = false }
        let leadership = Leadership(role: role, term: term, leader: leader)
        if leadership != lastReported {
            lastReported = leadership
            effects.leadership = leadership
        }
        if membership != membershipReported {
            membershipReported = membership
            effects.membership = membership
        }
    }

    /// Reports a fingerprint to the leader, which may be this node.
    private func report(_ fingerprint: Fingerprint, _ effects: inout Effects) {
        if role == .leader {
            effects.fingerprints.append((id, fingerprint))
        } else if let leader {
            effects.send.append(envelope(to: leader, .fingerprint(fingerprint)))
        }
    }

    func envelope(to target: NodeID, _ body: Message.Body) -> Message {
        Message(from: id, to: target, term: term, body: body)
    }
}

/// The state that only a leader has (figure 2, "Volatile state on leaders"). Reset after each
/// election.
package struct LeaderState: Sendable {
    /// One for each member, in the order of the membership.
    var progress: [Progress] = []
    /// The first entry of this leader's term.
    package internal(set) var termStart = LogIndex.zero
    /// The end of the log when this leader last checked its quorum, at most an election timeout
    /// ago.
    var lastIndexAtQuorumCheck = LogIndex.zero
    /// Payload bytes of the entries that are not committed.
    package internal(set) var uncommittedBytes = 0
    /// Payload bytes of all proposals of this term.
    var proposedBytes = 0
    /// Ticks since the last heartbeat.
    var heartbeatElapsed = 0
    var rounds = RoundSendTimes()
    var reads = ReadQueue()
    var transfer: Transfer?
    /// Whether another node may campaign despite withheld votes: then there is no lease for the
    /// rest of this leadership.
    var isLeaseForfeited = false
    /// The last queue number (`SnapshotTransfer.queueNumber`) assigned to a snapshot transfer.
    package internal(set) var lastQueueNumber: UInt64 = 0

    func progressIndex(of member: NodeID) -> Int? { progress.firstIndex { $0.id == member } }
}
