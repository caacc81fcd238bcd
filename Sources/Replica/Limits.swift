// The limits of one group's queues, digest comparisons and snapshots, each with its reason.

package enum Limits {
    /// Maximum requests held while there is no leader; further requests get an overload error.
    /// Sized for an election, which takes about a second.
    package static let parkedRequestsMax = 65_536
    /// An entry takes no further writes once its encoded commands reach this size. The remaining
    /// writes go into later entries, so that no append delays the heartbeats behind it.
    package static let entryBytesMax = 256 * 1024
    /// Maximum client writes in one entry. Bounds the time to apply an entry.
    package static let entryCommandsMax = 4_096
    /// Maximum sessions in one touch command, which restarts their idle timeouts; below the state
    /// machine's own limit.
    package static let touchesPerEntryMax = 8_192
    /// Maximum node-reported events in one entry; equal to the state machine's limit per command.
    static let eventsPerEntryMax = 64
    /// Maximum writes that are queued or proposed, but unanswered. More get an overload error.
    /// Touches do not count: `backlogTimeoutDivisor` and the per-connection request limit bound
    /// them.
    package static let pendingWritesMax = 262_144
    /// A leader refuses new writes and session touches once its oldest proposal has waited for
    /// `Tuning.pendingTicks / backlogTimeoutDivisor`. If writes arrive k times as fast as they
    /// commit, the last accepted write waits k times that long. Up to k = 4, it does not time out.
    static let backlogTimeoutDivisor = 4

    /// Maximum checkpoint digests that a replica retains (see `Checkpoints`). Must cover the delay
    /// between a checkpoint and its attestation; checkpoints are a few thousand entries apart.
    package static let checkpointsRemembered = 64
    /// Maximum checkpoints for which a leader collects digests at once. Lower than
    /// `checkpointsRemembered`, so that replicas can check every attestation.
    package static let checkpointsGathered = 8
    /// Ticks that a leader waits for the digests of all voters. A voter that is down must not block
    /// the attestation; a slow one still checks its own digest when it applies the attestation.
    package static let attestTimeoutTicks = 40
    /// The memory that a log entry takes besides its payload.
    package static let entryOverheadBytes = 64
    /// Maximum ratio of a snapshot's size to the log growth that triggers it. Apart from requested
    /// ones, snapshots therefore write at most about eight times as much as the log.
    package static let snapshotCostRatio = 8
    /// Ticks between two periodic checks for a snapshot; a minute by default. The log is held in
    /// memory, so only a busy group should accumulate the full `Tuning.snapshotBytes`.
    static let periodicSnapshotTicks = 1_200
    /// The log growth that triggers a snapshot at a periodic check.
    static let periodicSnapshotBytes = 1024 * 1024
    /// Ticks between the periodic checks of successive groups, which write snapshots one at a time.
    static let periodicSnapshotSpacing = 97
    /// Ticks to wait after an abandoned snapshot (usually due to a full disk) before creating
    /// another on request, such as for a follower.
    package static let snapshotRetryTicks = 100
}
