// The configuration of a Raft node: its identity, timeouts, read rule and election priority.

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
    /// Draws its election timeout from the lower half of the range, so it is more likely to win.
    case preferred
}

/// What the driver knows about the health of the nodes. It only moves timers.
package struct ElectionHints: Hashable, Sendable {
    /// Whether this node lets the other voters campaign first.
    package var campaignsLast = false
    /// How long slow disks need for an election. A new one before that would void its votes.
    package var voteTicks = 0

    package init() {}
}

/// The configuration of one group on one node. The driver defines the length of a tick.
package struct RaftConfiguration: Sendable {
    package var id: NodeID
    /// Ticks without a message from a leader before a follower campaigns. Normally each node draws
    /// its timeout from `electionTicks ..< 2 * electionTicks` (Raft section 5.2); `priority` and
    /// `RaftNode.suspectLeader` are the exceptions.
    package var electionTicks: Int
    /// Ticks between a leader's heartbeats; well below `electionTicks`.
    package var heartbeatTicks: Int
    /// The seed of the election timeouts and of the tokens that identify log repair requests
    /// (`LogRepair.swift`). It must differ between nodes and groups, or elections tie. Use a new
    /// seed after each restart, or an old response could match a new request.
    package var seed: UInt64
    /// How long this node withholds its votes after startup and after each heartbeat for a lease,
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
