// Models the server's disk thread, which writes one batch at a time, and snapshots in parallel. A
// failed write is never retried: its outcome is unknown, so the process exits immediately.

import Bytes
import RaftCore
import Replica
import StateInvariants
import StateMachine

extension Simulator {
    // MARK: Batches

    /// Starts writing a batch: schedules its sync, or crashes the process if the write fails.
    func persist(_ batch: PersistBatch, _ node: SimNode, _ process: Process) {
        if let unsynced = process.pendingBatch, options.sabotage == .answersBeforeSync {
            process.pendingBatch = nil
            makeDurable(unsynced, on: node, updatesMark: true)
        }
        guard process.pendingBatch == nil else {
            return fail("\(node.number) writes a batch while it writes another one")
        }
        process.pendingBatch = batch
        let diskFaults = node.diskFaults
        if diskFaults.fullUntil > now {
            counts[.diskFull] += 1
            logTrace("\(node.number) has a full disk")
            return failWrite(node)
        }
        if phase == .safety, node.diskRandom.oneIn(options.disk.errorOneIn) {
            counts[.ioErrors] += 1
            logTrace("\(node.number) cannot write")
            return failWrite(node)
        }
        if options.sabotage == .answersBeforeSync {
            deliver(.persisted(batch.mark), to: node.number, node.epoch)
        }
        var wait = node.diskRandom.between(options.disk.sync)
        if canHaveDiskFaults(node), node.diskRandom.oneIn(options.disk.slowOneIn) {
            counts[.slowSyncs] += 1
            wait += node.diskRandom.logUniform(Time.millisecond...options.disk.slow)
        }
        if diskFaults.slowUntil > now {
            counts[.slowSyncs] += 1
            wait += node.diskRandom.logUniform(Time.millisecond...options.electionTimeout)
        }
        queue.schedule(.synced(node.number, epoch: node.epoch), at: now + wait)
    }

    /// Whether random faults of the disk can happen: for all nodes in the safety phase, later only
    /// for nodes that stay broken.
    func canHaveDiskFaults(_ node: SimNode) -> Bool {
        phase == .safety || (phase == .core && !phases.core.contains(node.number))
    }

    private func failWrite(_ node: SimNode) {
        let delay = node.diskRandom.logUniform(100 * Time.millisecond...4 * Time.second)
        crash(node, restartAfter: delay)
    }

    /// Makes the pending batch durable and notifies the process, unless the disk hangs.
    func completeSync(_ number: Int, _ epoch: UInt64) {
        guard let process = process(number, epoch), let batch = process.pendingBatch else { return }
        let node = nodes[number - 1]
        if node.diskFaults.hungUntil > now {
            counts[.hungSyncs] += 1
            queue.schedule(.synced(number, epoch: epoch), at: node.diskFaults.retryTime)
            return
        }
        process.pendingBatch = nil
        counts[.syncs] += 1
        makeDurable(batch, on: node, updatesMark: true)
        if options.sabotage != .answersBeforeSync {
            deliver(.persisted(batch.mark), to: number, epoch)
        }
    }

    /// Makes the batch durable, even if the process crashes before it is notified.
    func makeDurable(_ batch: PersistBatch, on node: SimNode, updatesMark: Bool) {
        guard node.isDamaged || node.disk.canAppend(batch) else {
            return fail("\(node.number) stores a batch that does not follow its log")
        }
        // If a process trims a log whose rows are missing on the disk, that leaves a gap, which the
        // next startup detects.
        let isGap =
            batch.base.map { node.shadow.contains($0) && !node.disk.contains($0) } ?? false
        node.disk.storeVote(batch.hardState)
        if node.disk.canAppend(batch), !isGap {
            node.disk.store(batch, updatesMark: updatesMark)
        } else {
            node.disk.writeMismatchedMark()
        }
        if node.isWipedWithOldID { return }
        var previous: Term?
        if let first = batch.entries.first, let raft = node.process?.replica.raft {
            previous = raft.log.term(at: first.index.previous)
            // If the log has since been truncated, `previous` may not be this batch's predecessor.
            if raft.log.term(at: first.index) != first.term { previous = nil }
        }
        if let violation = checker.checkLogMatching(batch, after: previous) {
            return fail(violation)
        }
        counts[.entries] += UInt64(batch.entries.count)
        if node.shadow.isRepairing, !batch.hardState.isRepairing {
            counts[.repairsEnded] += 1
            logTrace("\(node.number) has ended its repair")
        }
        node.shadow.stored(batch)
        if let last = batch.entries.last {
            logTrace("\(node.number) stores to \(last.position.text)")
        }
    }

    // MARK: Local snapshots

    /// Starts writing a snapshot. `cut` is a copy of the state machine with its log position.
    func write(_ cut: SnapshotCapture, _ node: SimNode, _ process: Process) {
        counts[.snapshotsCut] += 1
        logTrace("\(node.number) cuts a snapshot at \(cut.mark.position.text)")
        if !node.isWipedWithOldID, let violation = checker.checkSnapshotMembership(cut.mark) {
            return fail("\(node.number): \(violation)")
        }
        guard process.pendingSnapshot == nil || options.sabotage == .snapshotNotSynced else {
            return fail("\(node.number) starts a snapshot while it writes another one")
        }
        if node.diskFaults.fullUntil > now || node.isCorrupt {
            process.inbox.append(.snapshotAbandoned)
            return
        }
        let file = SnapshotFile(mark: cut.mark, bytes: cut.machine.encodedSnapshot())
        process.pendingSnapshot = file
        if options.sabotage == .snapshotNotSynced {
            process.inbox.append(.snapshotStored(cut.mark))
        }
        let wait = node.diskRandom.between(options.disk.snapshot)
        queue.schedule(.snapshotWritten(node.number, epoch: node.epoch, file), at: now + wait)
    }

    func snapshotWritten(_ number: Int, _ epoch: UInt64, _ file: SnapshotFile) {
        guard let process = process(number, epoch) else { return }
        let node = nodes[number - 1]
        if node.diskFaults.hungUntil > now {
            let retryTime = node.diskFaults.retryTime
            queue.schedule(.snapshotWritten(number, epoch: epoch, file), at: retryTime)
            return
        }
        process.pendingSnapshot = nil
        counts[.snapshotsStored] += 1
        logTrace("\(number) has the snapshot at \(file.mark.position.text)")
        node.disk.store(file)
        if options.sabotage == .snapshotNotSynced { return }
        deliver(.snapshotStored(file.mark), to: number, epoch)
    }

    /// Reads a chunk of the node's own snapshot, for a follower.
    func read(_ fetch: SnapshotFetch, _ node: SimNode, _ process: Process) {
        let chunk = node.disk.fetch(fetch)
        if fetch.offset == 0, case .bytes = chunk { counts[.snapshotsSent] += 1 }
        let wait = node.diskRandom.between(10 * Time.microsecond...2 * Time.millisecond)
        queue.schedule(
            .input(node.number, epoch: node.epoch, .fetched(fetch, chunk)),
            at: now + wait
        )
    }

    // MARK: Snapshots from the leader

    func storeChunk(_ chunk: SnapshotChunk, _ node: SimNode, _ process: Process) {
        counts[.chunks] += 1
        if chunk.offset == 0 {
            process.incoming = Process.IncomingFile(mark: chunk.mark, bytes: [])
            process.incomingSerial += 1
        }
        guard let incoming = process.incoming, incoming.mark == chunk.mark,
            UInt64(incoming.bytes.count) == chunk.offset
        else { return fail("\(node.number) receives a chunk that does not follow the last one") }
        process.incoming?.bytes.append(contentsOf: chunk.bytes)
        let end = chunk.offset + UInt64(chunk.bytes.count)
        let wait = node.diskRandom.between(10 * Time.microsecond...Time.millisecond)
        queue.schedule(
            .input(node.number, epoch: node.epoch, .chunkStored(chunk.mark.position, through: end)),
            at: max(now + wait, node.diskFaults.retryTime)
        )
        guard chunk.isLast else { return }
        finishIncoming(node, process)
    }

    /// Decodes a completely received snapshot and schedules its write to the disk.
    private func finishIncoming(_ node: SimNode, _ process: Process) {
        guard let incoming = process.incoming else { return }
        process.incoming = nil
        let position = incoming.mark.position
        let machine: StateMachine
        do {
            machine = try StateMachine(snapshot: incoming.bytes)
        } catch {
            let diskFaultCount =
                counts[.flippedBits] + counts[.misdirectedWrites] + counts[.oldImages]
            guard diskFaultCount > 0 else {
                return fail("\(node.number) cannot read the snapshot of a valid node: \(error)")
            }
            counts[.snapshotsDamaged] += 1
            logTrace("\(node.number) was sent a damaged snapshot at \(position.text): \(error)")
            process.inbox.append(.snapshotDamaged(position))
            return
        }
        if node.diskFaults.fullUntil > now {
            process.inbox.append(.snapshotDamaged(position))
            return
        }
        let file = SnapshotFile(mark: incoming.mark, bytes: incoming.bytes)
        let wait = node.diskRandom.between(options.disk.snapshot)
        queue.schedule(
            .incomingWritten(
                node.number,
                epoch: node.epoch,
                serial: process.incomingSerial,
                file,
                machine
            ),
            at: now + wait
        )
    }

    /// Makes the leader's snapshot durable and passes it to the replica.
    func incomingWritten(
        _ number: Int,
        _ epoch: UInt64,
        _ serial: UInt64,
        _ file: SnapshotFile,
        _ machine: StateMachine
    ) {
        guard let process = process(number, epoch) else { return }
        let node = nodes[number - 1]
        if node.diskFaults.hungUntil > now {
            let retryTime = node.diskFaults.retryTime
            queue.schedule(
                .incomingWritten(number, epoch: epoch, serial: serial, file, machine),
                at: retryTime
            )
            return
        }
        // Another snapshot has started to arrive, so this one was abandoned.
        guard process.incomingSerial == serial else { return }
        guard machine.level <= node.release else { return upgradeOutdated(node) }
        node.disk.store(file)
        counts[.snapshotsInstalled] += 1
        logTrace("\(number) has the leader's snapshot at \(file.mark.position.text)")
        deliver(
            .snapshotReceived(file.mark, maybeCorrupt(machine, of: node)),
            to: number,
            epoch
        )
    }
}
