// The limits of one group's queues, digest comparisons and snapshots, each with its reason.

import Keyspace

package enum Limits {
    // MARK: Waiting requests

    /// Maximum requests held during an election or a transfer of leadership; further requests get
    /// an overload error. Sized for an election, which takes about a second.
    package static let parkedRequestsMax = 65_536
    /// Maximum writes that are queued or proposed, but unanswered; further writes get an overload
    /// error. Session touches are not counted: the leader refuses them when commits fall behind.
    package static let pendingWritesMax = 262_144
    /// A leader refuses new writes and session touches once its oldest proposal has waited a
    /// quarter of the commit timeout (`Tuning.pendingTicks`). Accepted writes then finish in time
    /// even if they arrive four times as fast as they commit.
    static let slowCommitDivisor = 4
    /// Ticks after which a follower stops waiting for its leader's commit position, and redirects
    /// the reads. The gateway gives up after less than three.
    static let followerReadTicks = 2

    /// Maximum size of the writes that wait for a leader, and again of those that wait to be
    /// proposed. Their clients may be gone, so no limit of a connection bounds them.
    static let waitingBytesMax = 64 * 1024 * 1024

    /// Further writes wait while those in the log need so many steps: about a quarter of a second.
    static let unappliedStepsMax = 256 * 1024 * 1024
    /// A command that never needs more does not count, so that pacing a login takes no lookup.
    static let unpacedStepsMax = Steps.inTurn / 3
    /// A write that has waited too long is refused if it needs more: about a millisecond.
    static let overdueStepsMax = 1024 * 1024
    /// It gets this much more for each of its bytes, which `waitingBytesMax` bounds already.
    static let overdueStepsPerByte = 32

    // MARK: Memory

    /// A pass of a turn takes no further write once it has priced writes of this size.
    static let pricedBytesPerPass = 512 * 1024
    /// The same for their `pricingWeight`, in a whole turn. A larger transaction takes several.
    static let pricedWeightPerTurn = 8_192
    /// With a limit on memory, further writes wait once a group has reserved this much.
    static let reservedBytesMax = 8 * 1024 * 1024
    /// The last write may exceed the limit by a large value. Otherwise the memory would never be
    /// full, and no alert would say why logins fail.
    static let overdraftBytes = 1024 * 1024 + 64 * 1024
    /// Logins, logouts and the scripts of middlewares are no larger.
    static let smallWriteBytes = 4 * 1024
    /// Maximum ticks for which a committed entry waits for memory: enough for two large snapshots.
    static let entryRoomTicks = 600
    /// Ticks until memory that was given up has left the process: other threads free it.
    static let shrinkingTicks = 10

    // MARK: Log entries

    /// An entry takes no further writes once its encoded commands reach this size, because a large
    /// append delays the heartbeats behind it. The last write and the replica's own commands can
    /// exceed it.
    package static let entryBytesMax = 256 * 1024
    /// Maximum client writes in one entry, which is decoded in one turn.
    package static let entryCommandsMax = 4_096
    /// Maximum follow-ups in one entry, duplicates included. Some session validations must write to
    /// the log: to restart the idle timeout, to record a misused id, or to advance the clock. Such
    /// a write is a follow-up. Must not exceed the state machine's `Limits.handlesPerTouch`.
    package static let followUpsPerEntryMax = 8_192
    /// Maximum uses in one batch: as much work as the touches of an entry.
    static let usesPerBatchMax = followUpsPerEntryMax
    /// Maximum batches that wait for a turn. Each member sends one a second.
    static let useBatchesMax = 16
    /// The period of the entries that only expire records: by default a tenth of a second, as in
    /// Redis. All groups count the same ticks, so their entries share a sync.
    static let timeEntryTicks = 2
    /// Maximum node-reported events in one entry; equal to the state machine's limit per command.
    static let eventsPerEntryMax = 64

    // MARK: Digest comparisons
    //
    // At each checkpoint, every few thousand entries, the replicas hash their state. The leader
    // collects these digests and logs them as an attestation (see `Checkpoints`).

    /// Maximum digests that a replica retains. It needs each one until it applies the attestation
    /// of that checkpoint.
    package static let checkpointHistoryMax = 64
    /// Maximum checkpoints for which a leader collects digests at once. Lower than
    /// `checkpointHistoryMax`, so that replicas can check every attestation.
    package static let pendingCheckpointsMax = 8
    /// Ticks that a leader waits for the digests of all voters. A voter that is down must not block
    /// the attestation; a slow one still checks its own digest when it applies the attestation.
    package static let attestTimeoutTicks = 40

    // MARK: Snapshots

    /// The estimated memory of a log entry besides its payload, for measuring the log's growth.
    package static let entryOverheadBytes = 64
    /// An automatic snapshot waits until the log has grown by an eighth of the state's size. Such
    /// snapshots therefore write at most about eight times as much as the log.
    package static let snapshotCostRatio = 8
    /// Large values replay quickly, so with enough memory and disk they wait for its whole size.
    static let roomyCostRatio = 1
    /// Further bytes of a command add little to the time of its replay.
    static let replayedCommandBytes = 512
    /// Roughly how much faster a byte is copied than one of a small command is replayed.
    static let copySpeedup = 128
    /// Ticks between two periodic checks for a snapshot; a minute by default. These checks use a
    /// lower threshold, so that quiet groups also free their in-memory log.
    static let periodicSnapshotTicks = 1_200
    /// A periodic check takes a snapshot once the log has grown by this many payload bytes, or by
    /// `Tuning.snapshotBytes` if that is less. `snapshotCostRatio` still applies.
    static let periodicSnapshotBytes = 1024 * 1024
    /// Ticks by which the groups' periodic checks are staggered, because a node writes one snapshot
    /// at a time. Coprime to `periodicSnapshotTicks`, so that the checks fall in different ticks.
    static let periodicSnapshotSpacing = 97
    /// After a snapshot is abandoned, a requested one (such as for a follower) waits this many
    /// ticks. The usual cause is a full disk, which an immediate retry would fill again.
    package static let snapshotRetryTicks = 100

    /// After all nodes were down, a group waits so long for a majority of the hosts' clocks to
    /// agree. The other nodes often start within that time.
    static let clockWaitMilliseconds: UInt64 = 5_000
}
