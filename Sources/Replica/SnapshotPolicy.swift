// Decides when to create a snapshot: once the log has grown by enough entries or bytes, both in
// absolute terms and relative to the snapshot's size, and never while a snapshot is being stored.
// Growth is measured from the last snapshot, not from startup, so frequent restarts cannot make the
// log grow forever.
//
// A snapshot compacts the log. A leader therefore postpones the snapshot while a follower needs
// those entries, but only until the log is as large as the state. Any follower that can catch up at
// all can receive a snapshot before the log grows that much.

import RaftCore

/// The number of entries and bytes applied since the last snapshot.
struct SnapshotPolicy: Sendable {
    private let entriesMax: Int
    private let bytesMax: Int
    /// This group's tick within each period of `Limits.regularSnapshotTicks`.
    private let phase: Int
    /// The entry of the last snapshot that was started (even if abandoned later) or loaded.
    private var lastSnapshotIndex: LogIndex
    /// Payload bytes applied since `lastSnapshotIndex`.
    private var bytes = 0
    /// Whether the driver is storing a snapshot.
    private var isStoring = false
    /// Whether the last snapshot is unusable: then the next one is due at once.
    private var isRequested = false
    /// The entry that a requested snapshot must cover.
    private var requestedThrough = LogIndex.zero
    /// After an abandoned snapshot, the tick before which a requested snapshot is not retried. 0 if
    /// no snapshot was abandoned since the last one was stored.
    private var retryTick = 0
    /// The last tick in which a follower needed the log.
    private var postponedTick: Int?

    init(tuning: Tuning, from start: LogIndex, group: GroupID = GroupID(0)) {
        precondition(tuning.snapshotEntries >= 1)
        precondition(tuning.snapshotBytes >= 1)
        entriesMax = tuning.snapshotEntries
        bytesMax = tuning.snapshotBytes
        phase = Int(group.rawValue) * Limits.regularSnapshotSpacing % Limits.regularSnapshotTicks
        lastSnapshotIndex = start
    }

    /// Counts the payload of an applied entry.
    mutating func recordApplied(bytes count: Int) { bytes += count }

    /// Whether to create a snapshot in `tick`. `stored` is the entry of the newest durable
    /// snapshot, `stateBytes` the size of a new one.
    func isDue(
        at applied: LogIndex,
        stored: LogIndex,
        stateBytes: Int,
        in tick: Int
    ) -> Bool {
        guard !isStoring else { return false }
        if isRequested(stored: stored), tick >= retryTick { return true }
        // Checking the followers walks the trailing entries of the log: once a tick is enough.
        guard tick != postponedTick else { return false }
        let entries = applied.distance(from: lastSnapshotIndex)
        let isRegular = tick > 0 && tick % Limits.regularSnapshotTicks == phase
        let bytesThreshold = isRegular ? min(bytesMax, Limits.regularSnapshotBytes) : bytesMax
        guard entries >= entriesMax || (bytes >= bytesThreshold && entries > 0) else {
            return false
        }
        return logBytes(at: applied) >= stateBytes / Limits.snapshotCostRatio
    }

    /// Whether a due snapshot can wait for a follower that needs the log. `false` after an
    /// abandoned snapshot, because the log is then longer than `logBytes` reports.
    func canWait(at applied: LogIndex, stored: LogIndex, stateBytes: Int) -> Bool {
        !isRequested(stored: stored) && retryTick == 0 && logBytes(at: applied) < stateBytes
    }

    private func isRequested(stored: LogIndex) -> Bool { isRequested || stored < requestedThrough }

    /// The memory used by the log since the last snapshot.
    private func logBytes(at applied: LogIndex) -> Int {
        bytes + applied.distance(from: lastSnapshotIndex) * Limits.entryOverheadBytes
    }

    /// Postpones the snapshot until the next tick, because a follower needs the log.
    mutating func postpone(in tick: Int) { postponedTick = tick }

    /// Records that a snapshot at `applied` was started.
    mutating func started(at applied: LogIndex) {
        precondition(!isStoring, "one snapshot at a time")
        isStoring = true
        isRequested = false
        restart(from: applied)
    }

    /// Requests a snapshot regardless of log growth.
    mutating func request() { isRequested = true }

    mutating func request(through index: LogIndex) {
        requestedThrough = max(requestedThrough, index)
    }

    /// Records that the snapshot is stored, so the disk has free space.
    mutating func stored() {
        isStoring = false
        retryTick = 0
    }

    /// Records that the driver abandoned the snapshot in `tick`. The counters stay reset and
    /// requested snapshots are delayed, so that retries do not keep filling the disk.
    mutating func abandoned(in tick: Int) {
        isStoring = false
        retryTick = tick + Limits.snapshotRetryTicks
    }

    /// Resets the counters after a received snapshot was loaded. Leaves `isStoring` unchanged: the
    /// driver still reports the result of a local snapshot in progress.
    mutating func restored(at index: LogIndex) { restart(from: index) }

    private mutating func restart(from index: LogIndex) {
        lastSnapshotIndex = index
        bytes = 0
    }
}
