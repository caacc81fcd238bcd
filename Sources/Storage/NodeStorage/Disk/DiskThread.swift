// Runs the thread that writes the Raft log of all groups.
//
// Reactors (the event loops that run the groups) submit batches of entries and Raft state. The
// thread uses group commit without timers: batches accumulate during one sync, and the next write
// syncs them together. Then it calls `stored` on each reactor. It must never report a batch before
// the sync, or continue after an error.
//
// Between writes the thread cleans the log, which reclaims the space of obsolete entries. It cleans
// in short slices. A slice delays commits, so slices are spaced out while there are writes.
//
// While the disk is full, the batches wait and nothing is acknowledged: a write that fails for lack
// of space would be fatal. The same holds while a file of the log is not in its directory.

import CAllocator
package import ClusterStatus
package import LogStore
package import Logging
import NIOConcurrencyHelpers
import NIOPosix
import NodeBasics
package import RaftCore
import Replica

/// One group's batch, and the reactor that waits for it.
package struct DiskBatch: Sendable {
    var reactor: any GroupOwner
    var group: GroupID
    var batch: PersistBatch

    package init(reactor: any GroupOwner, group: GroupID, batch: PersistBatch) {
        (self.reactor, self.group, self.batch) = (reactor, group, batch)
    }
}

/// Confinement: mutable state outside the locks is accessed only on the pool's single thread,
/// including in `close`.
package final class DiskThread: @unchecked Sendable {
    private struct State {
        var waiting: [DiskBatch] = []
        /// Whether `work` is running or scheduled.
        var isRunning = false
        /// Whether `close` was called: batches are still written, but cleaning stops.
        var isClosing = false
        /// Whether the store is closed: later batches are not written.
        var isClosed = false
        /// Whether there may be something to clean.
        var needsCleaning = true
        /// Whether a scrub is to start after the waiting batches, and whether one is running.
        var (needsScrub, isScrubbing) = (false, false)
        /// The number of units of `Work` started. `DiskWatch` detects a stall if it stops growing.
        var workCount: UInt64 = 0
    }

    private let store: LogStore
    private let space: DiskSpace
    private let keys: NodeKeys
    private let pool: NIOThreadPool
    private let state = NIOLockedValueBox(State())
    /// The durations of the writes, each with its sync.
    private let times = NIOLockedValueBox(Histogram())
    private let writes = NIOLockedValueBox((count: 0, milliseconds: 0, bytes: 0))
    private let rows: NIOLockedValueBox<UInt64>
    /// When the latest write and the latest slice of cleaning ended.
    private var lastStore = Instant.zero
    private var lastSlice = Instant.zero
    private var nextSpaceCheck = Instant.zero
    /// Unused bytes in the log's file, and when they are counted again.
    private var reusable = 0
    private var nextReusableCount = Instant.zero
    private var lostLog: LostLogWatch

    package init(store: LogStore, space: DiskSpace, keys: NodeKeys, logger: Logger) {
        (self.store, lostLog) = (store, LostLogWatch(store, space.faults, logger))
        (self.space, rows) = (space, NIOLockedValueBox(store.lastRow))
        self.keys = keys
        keys.record(journal: store.keysInUse)
        pool = NIOThreadPool(numberOfThreads: 1)
        pool.start()
        pool.submit { _ in allocator_reuse_pages() }
    }

    /// Queues batches, and wakes the thread even if there are none.
    package func submit(_ batches: [DiskBatch]) {
        let mustStart = state.withLockedValue { state in
            state.waiting += batches
            return !exchange(&state.isRunning, with: true)
        }
        if mustStart { pool.submit { _ in self.work() } }
    }

    /// Wakes the thread, which checks the free space and writes the batches that waited for it.
    /// Called regularly.
    package func checkSpace() { submit([]) }

    /// Resumes cleaning if work remains and the thread is idle. Called each tick.
    package func continueCleaning() {
        if state.withLockedValue({ $0.needsCleaning && !$0.isRunning }) { submit([]) }
    }

    /// Starts cleaning, which re-encrypts old data with the new keys.
    package func startCleaning() {
        state.withLockedValue { $0.needsCleaning = true }
        checkSpace()
    }

    /// Overwrites the data that the batches submitted so far make obsolete.
    package func startScrubbing() {
        state.withLockedValue { $0.needsScrub = true }
        startCleaning()
    }

    package var isScrubbing: Bool { state.withLockedValue { $0.needsScrub || $0.isScrubbing } }

    package var storeTimes: Histogram { times.withLockedValue { $0 } }

    /// The number of the log's last row, as of the latest durable batch.
    package var lastRow: UInt64 { rows.withLockedValue { $0 } }

    /// Returns the sums of the writes since the last call.
    package func takeWrites() -> (count: Int, milliseconds: Int, bytes: Int) {
        writes.withLockedValue { exchange(&$0, with: (0, 0, 0)) }
    }

    /// What the thread is doing now, for `DiskWatch`.
    package var position: DiskWatch.Position {
        state.withLockedValue { DiskWatch.Position(store: $0.workCount, isBusy: $0.isRunning) }
    }

    /// The thread's next unit of work.
    private typealias Work = (
        batches: [DiskBatch], bytes: Int, shouldClean: Bool, startsScrub: Bool
    )

    /// Writes and cleans until no work is left, the disk is full, or the store is closed.
    private func work() {
        while !state.withLockedValue({ $0.isClosed }) {
            do {
                let hasLog = lostLog.check { state.withLockedValue { $0.workCount += 1 } }
                guard hasLog, try hasFreeSpace() else {
                    return state.withLockedValue { $0.isRunning = false }
                }
                guard let next = nextWork() else { return }
                if !next.batches.isEmpty {
                    let start = MonotonicClock.now()
                    try store.store(next.batches.map { (group: $0.group, batch: $0.batch) })
                    lastStore = MonotonicClock.now()
                    rows.withLockedValue { $0 = store.lastRow }
                    report(next.batches)
                    let microseconds = lastStore.microseconds(since: start)
                    times.withLockedValue { $0.add(microseconds: microseconds) }
                    writes.withLockedValue {
                        $0.count += 1
                        $0.milliseconds += Int(microseconds / 1_000)
                        $0.bytes += next.bytes
                    }
                }
                if next.startsScrub { try store.startScrubbing() }
                if next.shouldClean { try clean() }
                // The reactors were already notified, so the checkpoint does not delay these
                // batches.
                try store.checkpointIfDue()
            } catch {
                fatal(FatalReason(error))
            }
        }
    }

    /// Returns the next unit of work. If there is none, marks the thread idle and returns `nil`.
    private func nextWork() -> Work? {
        let mayClean = isSliceDue
        return state.withLockedValue { state in
            let shouldClean = mayClean && state.needsCleaning && !state.isClosing
            guard shouldClean || !state.waiting.isEmpty else {
                state.isRunning = false
                return nil
            }
            state.workCount += 1
            let (batches, bytes) = Self.takeFirst(of: &state.waiting)
            // A write may create more to clean, and a slice that is not due yet is still needed.
            // `clean` sets the flag again if its slice leaves work.
            state.needsCleaning = !batches.isEmpty || !shouldClean
            let startsScrub = state.needsScrub && state.waiting.isEmpty
            if startsScrub { (state.needsScrub, state.isScrubbing) = (false, true) }
            return (batches, bytes, shouldClean, startsScrub)
        }
    }

    /// Whether a slice of cleaning may run. Slices run back to back only if there were no recent
    /// writes or cleaning is urgent. An empty queue is not enough: it is often briefly empty while
    /// clients wait for replies.
    private var isSliceDue: Bool {
        let now = MonotonicClock.now()
        return now >= lastStore.advanced(by: Limits.cleaningInterval)
            || now >= lastSlice.advanced(by: Limits.cleaningInterval) || store.isCleaningUrgent
    }

    /// Returns whether there is space to write. Checks the disk at most once per
    /// `Limits.spaceCheckInterval`.
    private func hasFreeSpace() throws(LogStoreError) -> Bool {
        let now = MonotonicClock.now()
        guard now >= nextSpaceCheck else { return space.level != .exhausted }
        nextSpaceCheck = now.advanced(by: Limits.spaceCheckInterval)
        // Counting the unused bytes in the log takes far longer than checking the disk, so do it
        // less often while space is ample.
        if now >= nextReusableCount || space.level != .ample {
            nextReusableCount = now.advanced(by: Limits.reusableCountInterval)
            reusable = try store.reusableBytes()
        }
        return space.check(reusable: reusable) != .exhausted
    }

    /// Removes and returns the batches for one write, ending with the batch that reaches
    /// `Limits.storeBytesMax`.
    private static func takeFirst(of waiting: inout [DiskBatch]) -> ([DiskBatch], bytes: Int) {
        var bytes = 0
        let count = waiting.prefix { batch in
            guard bytes < Limits.storeBytesMax else { return false }
            bytes += batch.batch.entries.reduce(0) { $0 + $1.payloadBytes }
            return true
        }.count
        guard count < waiting.count else { return (exchange(&waiting, with: []), bytes) }
        defer { waiting.removeFirst(count) }
        return (Array(waiting[..<count]), bytes)
    }

    private func clean() throws(LogStoreError) {
        let cleaning = try store.clean(freeBytes: space.spare)
        lastSlice = MonotonicClock.now()
        state.withLockedValue {
            if cleaning == .unfinished { $0.needsCleaning = true }
            $0.isScrubbing = store.isScrubbing
        }
        keys.record(journal: store.keysInUse)
    }

    /// Notifies each reactor once that its batches are durable.
    private func report(_ batches: [DiskBatch]) {
        guard let reactor = batches.first?.reactor else { return }
        let marks = batches.compactMap {
            $0.reactor === reactor ? (group: $0.group, mark: $0.batch.mark) : nil
        }
        reactor.stored(marks)
        if marks.count < batches.count { report(batches.filter { $0.reactor !== reactor }) }
    }

    /// Waits for submitted batches, closes the store and ends the thread. Batches that wait for
    /// free space are dropped: they were never acknowledged.
    package func close() async throws {
        state.withLockedValue { $0.isClosing = true }
        try await pool.runIfActive {
            self.state.withLockedValue { $0.isClosed = true }
            try self.store.close(checkpointing: self.space.levelOfLog != .exhausted)
        }
        try await pool.shutdownGracefully()
    }
}
