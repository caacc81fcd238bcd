// The limits of one group's queues, each with its reason.

package enum Limits {
    /// Requests parked while there is no leader. An election takes about a second; this is the
    /// number of requests that a node accepts in that time before it answers "try again".
    package static let parkedRequestsMax = 65_536
    /// Bytes of encoded commands in one entry. Larger turns become several entries, so that no
    /// append delays the heartbeats behind it.
    package static let entryBytesMax = 256 * 1024
    /// Commands in one entry: limits the time to apply it.
    package static let entryCommandsMax = 4_096
    /// Sessions in one touch; below the limit of the state machine for one command.
    package static let touchesPerEntryMax = 8_192
    /// Events that nodes report in one entry: the limit of the state machine for one command.
    static let eventsPerEntryMax = 64
    /// Writes that are proposed and not answered. Above the limit, clients get an overload error.
    package static let pendingWritesMax = 262_144
    /// The fraction of `Tuning.pendingTicks` that the oldest proposal can wait before the leader
    /// refuses new entries, both writes and uses of sessions. The writes behind it wait longer, by
    /// the ratio of the rates at which writes arrive and commit. Up to a ratio of four, all of them
    /// are still answered in time.
    static let backlogShare = 4

    /// Checkpoints whose digests a replica remembers: those that can pass between a checkpoint and
    /// its attestation, at a few thousand entries each.
    package static let checkpointsRemembered = 64
    /// Checkpoints for which a leader collects digests at the same time. This is lower than the
    /// number that replicas remember, so that they can check each attestation.
    package static let checkpointsGathered = 8
    /// Ticks that a leader waits for the digests of all voters. A voter that is down must not block
    /// the attestation; a slow one compares its digest when it reaches the checkpoint.
    package static let attestTimeoutTicks = 40
    /// The memory that a log entry takes besides its payload.
    package static let entryOverheadBytes = 64
    /// A snapshot is only created when the log has reached this fraction of its size. So snapshots
    /// write at most eight times as much as the log.
    package static let snapshotCostRatio = 8
    /// Once in so many ticks, a minute by default, so many bytes of log suffice for a snapshot. The
    /// log is also in memory: only a busy group should keep as much as `Tuning.snapshotBytes`.
    static let regularSnapshotTicks = 1_200
    static let regularSnapshotBytes = 1024 * 1024
    /// Ticks before an abandoned snapshot, usually due to a full disk, is retried only because a
    /// follower needs one.
    package static let snapshotRetryTicks = 100
}
