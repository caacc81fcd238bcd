// The configuration of a Raft node, and its limits, each with its reason.

/// The limits of one group's queues, windows and messages.
package struct Limits: Sendable {
    /// Maximum payload bytes in one AppendEntries. Larger messages would delay the heartbeats
    /// behind them. An entry that exceeds the limit is sent on its own.
    package var appendBytesMax = 512 * 1024
    /// Maximum entries in one AppendEntries. Unlike the byte limit, this also bounds empty entries.
    package var appendEntriesMax = 1_024
    /// Maximum AppendEntries in flight to one follower. Covers a round trip of 250 ms at 1,000
    /// messages/s.
    package var inflightMessagesMax = 256
    /// Maximum payload bytes in flight to one follower. Bounds the memory that a slow peer can
    /// occupy in the send queues.
    package var inflightBytesMax = 8 * 1024 * 1024
    /// Maximum uncommitted payload bytes before a leader refuses proposals as overloaded. Bounds
    /// memory while the leader has lost its quorum but has not detected that yet.
    package var uncommittedBytesMax = 64 * 1024 * 1024
    /// Maximum pending read barriers per group. Callers batch many reads behind one barrier.
    package var waitingReadsMax = 65_536

    /// Maximum bytes in one snapshot chunk, so that it does not delay heartbeats. One chunk is in
    /// flight at a time, which gives 17 MB/s at a round trip of 30 ms.
    package var snapshotChunkBytesMax = 512 * 1024
    /// Maximum snapshot bytes that a group's leader sends per tick, across all followers: 80 MB/s
    /// at a tick of 50 ms. A follower that is catching up must not use all the bandwidth. The
    /// driver limits how many of a node's groups send at once.
    package var snapshotBytesPerTickMax = 4 * 1024 * 1024
    /// Maximum concurrent snapshot transfers per group; further transfers are queued.
    package var snapshotStreamsMax = 2
    /// Maximum entries retained in the log after a snapshot covers them, so that a follower that is
    /// slightly behind needs no snapshot.
    package var trailingEntries = 4_096
    /// Maximum payload bytes of the trailing entries, which every group holds in memory. Enough for
    /// about 3,000 logins with 256 bytes of fields.
    package var trailingBytesMax = 1024 * 1024
    /// Maximum lag, in entries, at which a learner counts as caught up regardless of load.
    package var promotionLagMax = 64

    /// Number of heartbeat rounds whose send times a leader remembers. A response to an older round
    /// does not extend the lease.
    package static let trackedRounds = 128
    /// Entries in one chunk of the log in memory.
    static let chunkEntries = 256
    /// Maximum chunks freed per turn (one `RaftNode.flush`). Freeing them takes a fraction of a
    /// millisecond.
    static let chunksFreedPerTurnMax = 4
    /// Maximum members of a group, including learners. No cluster needs more than seven voters; the
    /// headroom allows replacing all of them at once.
    package static let membersMax = 16
    /// Maximum size of a member's contact address: a host name and a few ports.
    package static let contactBytesMax = 512
    /// The highest accepted term; messages of later terms are ignored. At a thousand elections per
    /// second it takes 146 million years to reach. Terms just above it can still be encoded.
    package static let highestTerm = Term(1 << 62 - 1)
    /// Maximum amount by which a message's term may exceed this node's. No node misses that many
    /// elections, and one corrupt message must not use up the remaining terms.
    package static let termStepMax: UInt64 = 1 << 40

    /// The highest accepted index; messages that would extend the log further are ignored. Index
    /// arithmetic stays far within 64 bits, also for entries that this node itself appends. At a
    /// million entries per second it takes 146,000 years to reach.
    package static let highestIndex = LogIndex(UInt64(Int64.max) / 2)

    package init() {}
}

/// How a leader ensures that its reads are current.
package enum ReadRule: Hashable, Sendable {
    /// Confirms reads with a round of heartbeats to a majority (dissertation section 6.4).
    case quorum
    /// Uses a lease from the latest heartbeat round, or starts a new round if there is no lease.
    /// Assumes that no clock drifts from true time by more than `driftPermille`.
    case lease(driftPermille: UInt64)
}

/// Whether a node should lead in preference to others.
package enum Priority: Hashable, Sendable {
    case normal
    /// Campaigns slightly earlier than the others, so that it usually becomes the first leader.
    case preferred
}

/// The configuration of one group on one node. Times are in ticks; the driver defines their length.
package struct RaftConfiguration: Sendable {
    /// This node.
    package var id: NodeID
    /// Ticks without a message from a leader before a follower campaigns. Each node draws its own
    /// timeout from `electionTicks ..< 2 * electionTicks` (Raft section 5.2).
    package var electionTicks: Int
    /// Ticks between a leader's heartbeats; well below `electionTicks`.
    package var heartbeatTicks: Int
    /// The seed of election timeouts and request tokens. It must differ between nodes and groups,
    /// or elections tie. It must also differ after a restart, or the node could accept a response
    /// to a request of the previous process (`LogRepair.swift`).
    package var seed: UInt64
    /// How long this node withholds its votes after startup and after each message from a leader,
    /// in nanoseconds. Leases depend on this period, which must be the same on all nodes.
    package var votesWithheldFor: UInt64
    package var reads: ReadRule
    package var priority: Priority
    /// Maximum ticks that writing one batch may take. After that the node neither leads nor
    /// campaigns until the write completes; otherwise a stalled disk would block the group.
    package var diskStallTicks: Int
    package var limits: Limits

    package init(
        id: NodeID,
        electionTicks: Int = 10,
        heartbeatTicks: Int = 2,
        seed: UInt64,
        votesWithheldFor: UInt64 = 0,
        reads: ReadRule = .quorum,
        priority: Priority = .normal,
        diskStallTicks: Int = .max,
        limits: Limits = Limits()
    ) {
        precondition(heartbeatTicks >= 1)
        precondition(electionTicks > heartbeatTicks)
        precondition(diskStallTicks >= 1)
        self.id = id
        self.electionTicks = electionTicks
        self.heartbeatTicks = heartbeatTicks
        self.seed = seed
        self.votesWithheldFor = votesWithheldFor
        self.reads = reads
        self.priority = priority
        self.diskStallTicks = diskStallTicks
        self.limits = limits
    }
}
