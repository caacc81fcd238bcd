// Decides when a replica creates a snapshot of its state machine, so that it can compact its log.
//
// A snapshot is due in three cases:
//
//   - It was requested: a backup needs it, or the newest snapshot is unusable.
//   - The log has grown enough since the last snapshot (see `isDue`). After a restart, growth still
//     counts from that snapshot, so frequent restarts cannot make the log grow forever.
//   - The logs of all groups exceed the node's budget, and this is the largest (`LogBudget.swift`).
//
// A leader may postpone a due snapshot while a slow follower needs the log (see `canPostpone`).
//
// The server writes one snapshot of a group at a time, in the background. Each `recordStarted` is
// followed by `recordStored`, or by `recordAbandoned` if, for example, the disk is full.

import RaftCore

struct SnapshotPolicy: Sendable {
    /// The log growth, in entries, that triggers a snapshot.
    private let entriesThreshold: Int
    /// The log growth, in payload bytes, that triggers a snapshot.
    private let bytesThreshold: Int
    /// The offset, in ticks, of this group's periodic check within the period (see `isDue`).
    private let periodicCheckOffset: Int

    /// The entry from which log growth is measured: the last entry of the latest snapshot that was
    /// loaded or started, even if it was abandoned later.
    private var baseIndex: LogIndex
    /// The payload bytes applied since `baseIndex`.
    private var appliedBytes = 0
    /// The work of replaying them at startup, as the bytes of small commands that take as long.
    private var replayBytes = 0
    /// The log that the latest snapshot replaces.
    private var replacedBytes = 0

    /// Whether a snapshot was started and is neither stored nor abandoned yet.
    private(set) var isStoring = false
    /// Whether the newest snapshot is unusable, and no replacement has been started.
    private var needsReplacement = false
    /// Whether this log is the largest of a node whose logs exceed their budget.
    var isOverBudget = false
    /// The highest entry that a backup has asked a snapshot to cover.
    private var requestedThrough = LogIndex.zero
    /// The tick from which a requested snapshot may be retried. `nil` if no snapshot was abandoned
    /// since the last one was stored.
    private var retryTick: Int?
    /// The last tick in which the next snapshot was postponed for a follower.
    private var postponedTick: Int?

    /// Creates the policy of a replica whose newest snapshot ends at the entry `snapshotIndex`.
    init(tuning: Tuning, snapshotIndex: LogIndex, group: GroupID = GroupID(0)) {
        precondition(tuning.snapshotEntries >= 1)
        precondition(tuning.snapshotBytes >= 1)
        entriesThreshold = tuning.snapshotEntries
        bytesThreshold = tuning.snapshotBytes
        // Stagger the groups, because a node writes their snapshots one at a time.
        periodicCheckOffset =
            Int(group.rawValue) * Limits.periodicSnapshotSpacing % Limits.periodicSnapshotTicks
        baseIndex = snapshotIndex
    }

    // MARK: Decisions

    /// Returns whether a snapshot is due.
    ///
    /// - Parameters:
    ///   - applied: The last applied entry.
    ///   - storedIndex: The last entry of the newest durable snapshot.
    ///   - stateBytes: The size of the state, and so roughly that of a new snapshot.
    ///   - tick: The current tick.
    /// - Returns: `true` if a snapshot was requested or the log has grown enough, unless one is
    ///   being stored or must wait.
    func isDue(
        at applied: LogIndex,
        storedIndex: LogIndex,
        stateBytes: Int,
        tick: Int
    ) -> Bool {
        guard !isStoring else { return false }

        // A request does not depend on log growth. It waits only after an abandoned snapshot.
        let mayRetry = retryTick.map { tick >= $0 } ?? true
        if hasOpenRequest(storedIndex: storedIndex), mayRetry { return true }

        // The snapshot was already postponed in this tick. Skip the caller's expensive check for
        // slow followers.
        guard tick != postponedTick else { return false }

        // The log is kept in memory. A periodic check, by default once a minute, uses a lower byte
        // threshold so that quiet groups free their log too.
        let isPeriodicCheck = tick > 0 && tick % Limits.periodicSnapshotTicks == periodicCheckOffset
        var bytesNeeded =
            isPeriodicCheck ? min(bytesThreshold, Limits.periodicSnapshotBytes) : bytesThreshold
        if isOverBudget { bytesNeeded = 0 }
        let entries = applied.distance(from: baseIndex)
        let bytes = max(appliedBytes, replayBytes)
        guard entries >= entriesThreshold || (bytes >= bytesNeeded && entries > 0) else {
            return false
        }

        let replay = replayBytes + entries * Limits.entryOverheadBytes
        return isOverBudget || replay >= stateBytes / Limits.snapshotCostRatio
            || logBytes(at: applied) >= stateBytes / Limits.roomyCostRatio
    }

    /// Returns whether a due snapshot may be postponed for a follower that still needs the log.
    /// The parameters are those of `isDue`.
    ///
    /// Without the wait, a slow follower could finish loading one snapshot only to need the next.
    func canPostpone(at applied: LogIndex, storedIndex: LogIndex, stateBytes: Int) -> Bool {
        guard !hasOpenRequest(storedIndex: storedIndex) else { return false }
        // After an abandoned snapshot, the log may be longer than `logBytes` reports.
        guard retryTick == nil else { return false }
        // Postpone only while the log is smaller than the state. A follower that falls further
        // behind is slower than the writes and cannot catch up, and the log would fill the memory.
        return logBytes(at: applied) < stateBytes
    }

    private func hasOpenRequest(storedIndex: LogIndex) -> Bool {
        needsReplacement || storedIndex < requestedThrough
    }

    /// Estimates the memory that the entries after `baseIndex` use.
    func logBytes(at applied: LogIndex) -> Int {
        appliedBytes + applied.distance(from: baseIndex) * Limits.entryOverheadBytes
    }

    // MARK: Requests

    /// Requests a snapshot because the newest one is unusable. The request ends when a snapshot is
    /// started, even if that snapshot is abandoned later.
    mutating func requestReplacement() { needsReplacement = true }

    /// Requests a snapshot that covers the entry at `index`, for a backup. The request stays open
    /// until such a snapshot is stored.
    mutating func request(through index: LogIndex) {
        requestedThrough = max(requestedThrough, index)
    }

    /// Skips the snapshot in this tick, because a follower needs the log.
    mutating func postpone(in tick: Int) { postponedTick = tick }

    // MARK: Events

    mutating func recordApplied(bytes count: Int, commands: Int = 1) {
        appliedBytes += count
        replayBytes += min(count, max(1, commands) * Limits.replayedCommandBytes)
    }

    /// A patch is short, but its replay copies the whole value.
    mutating func recordPatch(restoring bytes: Int) { replayBytes += bytes / Limits.copySpeedup }

    /// The memory of the log, including the part that an unfinished snapshot replaces.
    func heldLogBytes(at applied: LogIndex) -> Int {
        logBytes(at: applied) + (isStoring ? replacedBytes : 0)
    }

    mutating func recordStarted(at applied: LogIndex) {
        precondition(!isStoring, "one snapshot at a time")
        isStoring = true
        needsReplacement = false
        replacedBytes = logBytes(at: applied)
        measureGrowth(from: applied)
    }

    /// Records that the started snapshot is durable. Ends the delay after an abandoned one.
    mutating func recordStored() {
        isStoring = false
        retryTick = nil
    }

    /// Records that the started snapshot was abandoned in `tick`.
    ///
    /// An immediate retry would probably fill the disk again. So growth still counts from the
    /// abandoned snapshot, and requests wait for `Limits.snapshotRetryTicks`.
    mutating func recordAbandoned(in tick: Int) {
        isStoring = false
        retryTick = tick + Limits.snapshotRetryTicks
    }

    /// Records that a snapshot from the leader was loaded. Leaves `isStoring` unchanged: a local
    /// snapshot in progress still ends with `recordStored` or `recordAbandoned`.
    mutating func recordRestored(at index: LogIndex) { measureGrowth(from: index) }

    private mutating func measureGrowth(from index: LogIndex) {
        baseIndex = index
        appliedBytes = 0
        replayBytes = 0
        postponedTick = nil
        isOverBudget = false
    }
}
