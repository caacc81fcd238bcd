// Runs blocking work that must not delay commits, on one low-priority thread:
//
//     work        what it does                                   scheduling
//     writes      store a snapshot of a local state machine      one at a time, in sections
//     resealing   re-encrypts a snapshot with the active key     one file at a time, in sections;
//                                                                pauses during writes
//     jobs        read chunks for followers and backups, store   in order of arrival, between
//                 chunks from leaders, persist new peers         sections
//
// Any reactor (the event loop that runs a group) may queue work, and gets the result on its own
// loop. A snapshot must never be reported as stored or received before it is durable.

package import Bytes
import CAllocator
import ClusterStatus
import Glibc
package import LogStore
package import Logging
import NIOConcurrencyHelpers
import NIOPosix
import NodeBasics
import NodeData
package import RaftCore
package import Replica
import StateMachine
package import Synchronization

/// Confinement: mutable state outside the lock is accessed only on the pool's single thread.
package final class SnapshotThread: @unchecked Sendable {
    private struct ActiveWrite {
        var job: WriteJob
        var writer: SnapshotWriter
        var encoder: SnapshotEncoder
    }

    private struct WriteJob: Sendable {
        var group: GroupID
        var capture: SnapshotCapture
        var reactor: any GroupOwner
        /// About the size of its sections.
        var bytes: Int
    }

    private struct State {
        var jobs: [@Sendable () -> Void] = []
        var writes: [WriteJob] = []
        /// What remains of the active write.
        var activeBytes = 0
        /// Whether `work` is running or scheduled.
        var isRunning = false
        var isClosed = false
    }

    private let files: SnapshotFiles
    private let space: DiskSpace
    private let keys: NodeKeys
    private let logger: Logger
    private let pool: NIOThreadPool
    private let state = NIOLockedValueBox(State())

    /// Whether memory is too short for the pauses between writes.
    package let isHurried = Atomic(false)

    private var activeWrite: ActiveWrite?
    private var resealer: Resealer
    private var sender: SnapshotSender
    private var backups = BackupReaders()
    private var intake: SnapshotIntake
    private var upkeep: FileUpkeep

    package init(files: SnapshotFiles, space: DiskSpace, keys: NodeKeys, logger: Logger) {
        self.files = files
        self.space = space
        self.keys = keys
        self.logger = logger
        sender = SnapshotSender(files: files, faults: space.faults, logger: logger)
        upkeep = FileUpkeep(files: files, space: space, logger: logger)
        resealer = Resealer(files: files, space: space, logger: logger)
        intake = SnapshotIntake(files: files, space: space, logger: logger)
        pool = NIOThreadPool(numberOfThreads: 1)
        pool.start()
        pool.submit { _ in
            allocator_reuse_pages()
            // On Linux this lowers only the calling thread's priority. A failure is harmless.
            _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, Limits.snapshotNice)
        }
        publishKeysInUse()
    }

    // MARK: Jobs

    /// Runs `job` on the thread, after those that came before.
    package func perform(_ job: @escaping @Sendable () -> Void) { enqueue { $0.jobs.append(job) } }

    /// Stores the snapshot of a group's replica; reports `snapshotStored` or `snapshotAbandoned`.
    package func store(_ capture: SnapshotCapture, of group: GroupID, for reactor: any GroupOwner) {
        let bytes = capture.machine.snapshotBytes
        let job = WriteJob(group: group, capture: capture, reactor: reactor, bytes: bytes)
        enqueue { $0.writes.append(job) }
    }

    /// About what the unfinished snapshots have yet to write; 0 only if there is none.
    package var unwrittenBytes: Int {
        state.withLockedValue { $0.writes.reduce($0.activeBytes) { $0 + $1.bytes } }
    }

    /// Reads a chunk for a follower and reports `fetched`. Reports nothing if too many snapshots
    /// are being sent; Raft asks again later.
    package func read(_ fetch: SnapshotFetch, of group: GroupID, for reactor: any GroupOwner) {
        perform { self.sender.read(fetch, group, reactor) }
    }

    /// Reads a chunk for a backup. The result is `nil` if the file is gone or was replaced, or if
    /// it ends before the chunk. Calls `completion` on the thread.
    package func read(
        _ request: BackupChunkRequest,
        _ completion: @escaping @Sendable (Result<BackupReaders.Chunk?, LogStoreError>) -> Void
    ) {
        perform {
            do throws(LogStoreError) {
                let now = MonotonicClock.now()
                completion(.success(try self.backups.read(request, from: self.files, at: now)))
            } catch {
                self.space.faults.record(.unreadable)
                self.logger.error(
                    "cannot read a snapshot for a backup",
                    metadata: ["group": "\(request.group.rawValue)", "reason": "\(error)"]
                )
                completion(.failure(error))
            }
        }
    }

    /// Reads a whole snapshot to check whether a backup can use it. Calls `completion` on any
    /// thread.
    package func check(
        _ position: LogPosition,
        of group: GroupID,
        _ completion: @escaping @Sendable (_ isIntact: Bool) -> Void
    ) {
        // Use another thread, so that reads for followers are not delayed.
        NIOThreadPool.singleton.submit { [files, logger] _ in
            do throws(LogStoreError) {
                let reader = try files.reader(of: group, at: position)
                try reader?.sections { _ in }
                completion(reader != nil)
            } catch {
                logger.error(
                    "cannot read a snapshot; creating a new one for the backup",
                    metadata: ["group": "\(group.rawValue)", "reason": "\(error)"]
                )
                completion(false)
            }
        }
    }

    /// Ends the streams of a group that this node no longer leads.
    package func closeStreams(of group: GroupID) {
        perform { self.sender.closeStreams(of: group) }
    }

    /// Ends all work for a replica that is being dropped. Its memory is freed here, which takes
    /// too long for a reactor.
    package func cancel(_ group: GroupID, freeing replica: Replica) {
        closeStreams(of: group)
        state.withLockedValue { $0.writes.removeAll { $0.group == group } }
        perform { withExtendedLifetime(replica) { self.intake.remove(group) } }
    }

    /// Replaces the snapshots of a group whose log was dropped by an empty one; reports `dropped`.
    package func empty(_ group: GroupID, of cluster: ClusterID, for reactor: any GroupOwner) {
        perform {
            // Neither may store a file of this group later. The next sweep resumes the resealing.
            if self.activeWrite?.job.group == group { self.activeWrite = nil }
            self.resealer.cancel()
            self.upkeep.forget(group)
            do throws(LogStoreError) {
                try self.files.removeAll(of: group)
                try StateMachine.storeAbsent(group, of: cluster, in: self.files)
            } catch {
                fatal(FatalReason(error))
            }
            self.publishKeysInUse()
            reactor.dropped(group)
        }
    }

    private func enqueue(_ change: (inout State) -> Void) {
        let mustStart = state.withLockedValue { state in
            guard !state.isClosed else { return false }
            change(&state)
            defer { state.isRunning = true }
            return !state.isRunning
        }
        if mustStart { pool.submit { _ in self.work() } }
    }

    /// Ends the thread. Drops unfinished work: no reactor relies on it before it is reported.
    package func close() async throws {
        state.withLockedValue {
            $0.isClosed = true
            $0.jobs = []
            $0.writes = []
        }
        try await pool.runIfActive {
            self.activeWrite = nil
            self.resealer.cancel()
            self.sender.closeAll()
            self.backups = BackupReaders()
            self.intake.removeAll()
        }
        try await pool.shutdownGracefully()
    }

    /// Alternates between the queued jobs and one section of a snapshot, until no work is left.
    private func work() {
        while true {
            let isWriting = activeWrite != nil
            let isResealing = resealer.current != nil
            let (jobs, next) = state.withLockedValue {
                state -> ([@Sendable () -> Void], WriteJob?) in
                defer { state.jobs = [] }
                let next = isWriting || state.writes.isEmpty ? nil : state.writes.removeFirst()
                state.activeBytes = next?.bytes ?? activeWrite?.job.bytes ?? 0
                let isBusy = isWriting || isResealing
                let hasWork = !state.jobs.isEmpty || next != nil || isBusy
                if !hasWork || state.isClosed { state.isRunning = false }
                return state.isClosed ? ([], nil) : (state.jobs, next)
            }
            for job in jobs { job() }
            if let next {
                begin(next)
            } else if isWriting {
                writeSmallSnapshot()
                writeSection()
            } else if isResealing, resealer.step() {
                resealNext()
            }
            guard state.withLockedValue({ $0.isRunning }) else { return }
        }
    }

    // MARK: Writing

    private func begin(_ job: WriteJob) {
        guard space.level != .exhausted else { return abandon(job, Self.diskFull) }
        do {
            let writer = try files.writer(of: job.group, at: job.capture.mark)
            let encoder = SnapshotEncoder(job.capture.machine)
            activeWrite = ActiveWrite(job: job, writer: writer, encoder: encoder)
        } catch {
            abandon(job, after: error)
        }
    }

    /// Lets a small snapshot interrupt a large one. A backup asks for one group after the other,
    /// and would wait for a busy group's whole snapshot each time.
    private func writeSmallSnapshot() {
        let bytesMax = min(Limits.smallStateBytes, (activeWrite?.job.bytes ?? 0) / 8)
        let small = state.withLockedValue { state in
            state.writes.firstIndex { $0.bytes < bytesMax }.map { state.writes.remove(at: $0) }
        }
        guard let small else { return }
        let large = activeWrite.take()
        begin(small)
        while activeWrite != nil { writeSection() }
        activeWrite = large
    }

    private func writeSection() {
        guard var current = activeWrite else { return }
        // Hold the only reference, so that the encoder's state is not copied.
        activeWrite = nil
        guard space.level != .exhausted else { return abandon(current.job, Self.diskFull) }
        do {
            if let section = current.encoder.next() {
                try current.writer.append(
                    section[...],
                    isHurried: isHurried.load(ordering: .relaxed)
                )
                current.job.bytes = max(1, current.job.bytes - section.count)
                activeWrite = current
                return
            }
            // The state no longer matches its checksum, so it must not be stored.
            guard current.encoder.isIntact else {
                fatal(.diverged("\(StopReason.memoryCorrupted(current.job.group))"))
            }
            try current.writer.finish(level: current.job.capture.machine.level)
        } catch {
            return abandon(current.job, after: error)
        }
        // The snapshot may have been written with a key that was replaced meanwhile.
        resealer.mayHaveWork = true
        let (group, mark) = (current.job.group, current.job.capture.mark)
        upkeep.stored(mark.position.index, of: group)
        logger.debug(
            "snapshot stored",
            metadata: ["group": "\(group.rawValue)", "entry": "\(mark.position.index.rawValue)"]
        )
        current.job.reactor.snapshotStored(mark, of: group)
    }

    /// The reason given when no snapshot is stored because the remaining space is reserved for the
    /// log.
    static let diskFull = "the disk is full; free some space"

    /// Abandons a snapshot after an error. The partial file is removed and the log keeps its
    /// entries, so nothing is lost. If the disk has failed, the next commit detects it.
    private func abandon(_ job: WriteJob, after error: LogStoreError) {
        // A lack of space is reported as such, and another attempt would fill the disk again.
        if space.level == .ample { upkeep.failed(job.group) }
        abandon(job, "\(error)")
    }

    private func abandon(_ job: WriteJob, _ reason: String) {
        resealer.mayHaveWork = true
        logger.error(
            "cannot store a snapshot; the log grows until the next one is stored",
            metadata: ["group": "\(job.group.rawValue)", "reason": "\(reason)"]
        )
        job.reactor.snapshotAbandoned(of: job.group)
    }

    // MARK: Maintenance

    /// Ends stalled transfers, outgoing and incoming, and starts resealing if a snapshot needs it.
    /// Calls `replace` for each group that must store a snapshot. Called regularly.
    package func sweep(replace: @escaping @Sendable (GroupID) -> Void) {
        perform { [self] in
            for group in upkeep.check() where space.level == .ample && !isWriting(group) {
                replace(group)
            }
            let (now, previousKeys) = (MonotonicClock.now(), intake.keys)
            sender.closeStalledStreams(at: now)
            backups.closeStalled(at: now)
            intake.abandonStalled(at: now)
            if intake.keys != previousKeys { publishKeysInUse() }
            if resealer.resume() { resealNext() }
        }
    }

    /// Removes the snapshots that the log no longer continues. Returns whether that worked.
    package func removeSnapshots(before ends: [GroupID: LogIndex]) async -> Bool {
        // Unlike a continuation, a stream lets a stopping node leave a disk that hangs.
        let (results, result) = AsyncStream.makeStream(of: Bool.self)
        perform {
            result.yield(ends.allSatisfy { (try? self.files.removeAll(of: $0, before: $1)) != nil })
        }
        return await results.first { _ in true } ?? false
    }

    private func isWriting(_ group: GroupID) -> Bool {
        activeWrite?.job.group == group
            || state.withLockedValue { $0.writes.contains { $0.group == group } }
    }

    /// Records on the disk that a group has reached a cluster level, so that older releases refuse
    /// to open the data.
    package func recordLevel(_ level: ClusterLevel, isNewCluster: Bool) {
        perform {
            do throws(LogStoreError) {
                // After a restart, a group reaches its level again when it replays the log.
                guard try self.files.raiseFormat(to: level), !isNewCluster else { return }
                self.logger.notice(
                    """
                    the cluster is at level \(level) now: earlier releases can no longer open the \
                    data of this node
                    """
                )
            } catch {
                // If the disk is full, the next snapshot records the level.
                guard case .noSpace = error else { fatal(FatalReason(error)) }
            }
        }
    }

    // MARK: Keys

    /// Starts resealing the files that do not use the active key.
    package func reseal() {
        perform {
            self.resealer.mayHaveWork = true
            if self.resealer.resume() { self.resealNext() }
        }
    }

    private func resealNext() {
        do { try resealer.beginNext() } catch { reportUnreadable(error) }
        publishKeysInUse()
    }

    /// Reports the keys of all snapshots, including those that are being written or received: they
    /// may use keys that are no longer active.
    private func publishKeysInUse() {
        do {
            var inUse = try files.keysInUse()
            if let activeWrite { inUse.insert(activeWrite.writer.key) }
            if let resealing = resealer.current { inUse.insert(resealing.key) }
            inUse.formUnion(intake.keys)
            keys.record(snapshots: inUse)
        } catch {
            keys.record(snapshots: nil)
            reportUnreadable(error)
        }
    }

    private func reportUnreadable(_ error: LogStoreError) {
        space.faults.record(.unreadable)
        logger.error("the snapshots cannot be read", metadata: ["reason": "\(error)"])
    }

    // MARK: Receiving

    /// Stores a chunk of a leader's snapshot; after the last one, reports `snapshotReceived` or
    /// `snapshotDamaged`.
    package func store(
        _ chunk: SnapshotChunk,
        of group: GroupID,
        replacing bytes: Int,
        for reactor: any GroupOwner
    ) {
        let isLarge = bytes > Limits.smallStateBytes
        perform { [self] in
            let previousKeys = intake.keys
            let isComplete = intake.store(chunk, of: group, for: reactor)
            // The snapshot's key must remain available until the whole file has been read.
            if intake.keys != previousKeys { publishKeysInUse() }
            guard isComplete else { return }
            let freeOldState = {
                guard reactor.freeState(of: group, for: chunk.mark) else { return false }
                // An own snapshot would keep that state in memory. Until now, one could begin.
                if self.dropWrites(of: group) { reactor.snapshotAbandoned(of: group) }
                return true
            }
            intake.finish(chunk, of: group, freeing: isLarge ? freeOldState : nil, for: reactor)
            // Notes the new file. The next sweep asks for the snapshots that are missing.
            _ = upkeep.check()
            // The sender may use other keys, or none.
            resealer.mayHaveWork = true
            publishKeysInUse()
        }
    }

    /// Returns whether the group had an unfinished snapshot.
    private func dropWrites(of group: GroupID) -> Bool {
        if activeWrite?.job.group == group { return activeWrite.take() != nil }
        return state.withLockedValue { state in
            defer { state.writes.removeAll { $0.group == group } }
            return state.writes.contains { $0.group == group }
        }
    }
}
