// Handles the snapshots that this replica creates, and those that a leader sends because its log
// does not reach back far enough. The driver (the caller, which does all I/O) stores them; the Raft
// core decides when to use them.

import Keyspace
package import RaftCore
package import StateMachine

extension Replica {
    /// Asks the driver to write a snapshot if one is due. A leader may postpone the snapshot if it
    /// would compact entries that a follower still needs.
    mutating func startSnapshotIfDue(_ effects: inout ReplicaEffects) {
        let stored = raft.snapshot.position.index
        let stateBytes = machine.keyspace.records.payloadBytes
        guard !isStopped,
            snapshots.isDue(at: applied, storedIndex: stored, stateBytes: stateBytes, tick: ticks)
        else { return }
        if snapshots.canPostpone(at: applied, storedIndex: stored, stateBytes: stateBytes),
            memoryLimit?.permissions.logBytes ?? .max > 0, raft.strandsFollower(snapshotAt: applied)
        {
            return snapshots.postpone(in: ticks)
        }
        let membership = raft.membership(at: applied)
        // A joining node knows no members before the entry that adds it.
        guard !membership.members.isEmpty else { return }
        guard let term = raft.log.term(at: applied) else {
            preconditionFailure("applied entries after the snapshot are in the log")
        }
        let mark = SnapshotMark(
            position: LogPosition(term: term, index: applied),
            membership: membership
        )
        snapshots.recordStarted(at: applied)
        effects.snapshotsToWrite = [SnapshotCapture(mark: mark, machine: machine)]
        machine.setPinned(true)
    }

    /// Requests a snapshot that covers the entry at `index`, which must be applied.
    /// `raft.snapshot` advances once the snapshot is stored.
    package mutating func requestSnapshot(through index: LogIndex) {
        precondition(index <= applied)
        snapshots.request(through: index)
    }

    /// Removes the entries through `index` from the disk, as far as the snapshot covers them.
    package mutating func purgeLog(through index: LogIndex) {
        raft.step(.purge(through: index), into: &raftEffects)
    }

    package var logUse: LogUse {
        LogUse(log: snapshots.logBytes(at: applied), state: machine.gauges.payloadBytes)
    }

    /// Makes a snapshot due, because the node's logs use too much memory.
    package mutating func shrinkLog() { snapshots.isOverBudget = true }

    /// Requests a new snapshot, even at the same entry, because the newest is unreadable.
    package mutating func snapshotLost() { snapshots.requestReplacement() }

    /// Records that the snapshot to write is durable, so the log up to it can be removed.
    package mutating func snapshotStored(_ mark: SnapshotMark) {
        snapshots.recordStored()
        machine.setPinned(false)
        raft.step(.snapshotStored(mark), into: &raftEffects)
    }

    /// Records that the snapshot to write was abandoned: it was superseded by a newer one
    /// from the leader, or the disk was full. The log stays. The next snapshot is created when it
    /// is due, or after a pause if a follower or a backup needs one.
    package mutating func snapshotAbandoned() {
        snapshots.recordAbandoned(in: ticks)
        machine.setPinned(false)
    }

    /// Passes on a chunk of this node's snapshot that `effects.fetch` requested.
    package mutating func fetched(_ fetch: SnapshotFetch, _ chunk: FetchedChunk) {
        raft.step(.fetched(fetch, chunk), into: &raftEffects)
    }

    /// Records that the chunks from `effects.chunks` of the snapshot at `position` are stored up to
    /// the offset `end`.
    package mutating func chunkStored(_ position: LogPosition, through end: UInt64) {
        raft.step(.chunkStored(position, through: end), into: &raftEffects)
    }

    /// `false` from `releaseState` until a snapshot is loaded. Meanwhile the replica stores entries
    /// and votes, but applies nothing, serves no reads and does not campaign.
    package var hasState: Bool { releasedBytes == nil }

    /// Gives up the state, so that it is not in memory beside the received snapshot at `mark`.
    /// Returns it, to be freed; `nil` if it is still needed. Call this between turns, after all
    /// allowed reads. Then `snapshotReceived` must follow, or the process must end.
    package mutating func releaseState(for mark: SnapshotMark, into effects: inout ReplicaEffects)
        -> StateMachine?
    {
        guard hasState, raft.role == .follower, mark.position.index > raft.commit,
            receivedSnapshot == nil
        else { return nil }
        releasedBytes = machine.memoryBytes
        abandonCurrentEntry(&effects)
        abandonFollowerReads(&effects)
        for waiting in barriers.takeAll() { handle(waiting, &effects) }
        defer { machine = machine.withoutRecords }
        return machine
    }

    /// Records that the snapshot at `mark` is complete and durable, with the state `machine`. It is
    /// ignored if this replica has its state, and has committed later entries meanwhile.
    package mutating func snapshotReceived(_ mark: SnapshotMark, _ machine: StateMachine) {
        raft.step(.snapshotReceived(mark), into: &raftEffects)
        if raftEffects.restore == mark
            || !hasState && receivedSnapshot == nil && mark.position.index > applied
        {
            receivedSnapshot = SnapshotCapture(mark: mark, machine: machine)
        }
    }

    /// Records that the received snapshot at `position` is invalid.
    package mutating func snapshotDamaged(_ position: LogPosition) {
        raft.step(.snapshotDamaged(position), into: &raftEffects)
    }

    /// Replaces the state machine by that of a received snapshot.
    mutating func restoreReceivedSnapshot(_ effects: inout ReplicaEffects) {
        guard let received = receivedSnapshot, received.mark == raftEffects.restore ?? received.mark
        else {
            preconditionFailure("the core loads the snapshot that it received")
        }
        let mark = received.mark
        precondition(mark.position.index > applied, "a snapshot never moves the state back")
        receivedSnapshot = nil
        abandonCurrentEntry(&effects)
        machine = received.machine
        releasedBytes = nil
        relief = MemoryRelief()
        stepsBeforeTurn = machine.steps
        effects.hasSkippedEntries = true
        applied = mark.position.index
        committed = max(committed, applied)
        snapshots.recordRestored(at: applied)
        checkpoints.restored(at: applied)
        // The snapshot has no results of single writes. `.noLeader` means: not executed, so retry.
        let unknown = proposals.replaced(by: mark.position) { effects.answer($0, .noLeader) }
        for token in unknown { effects.answer(token, .unknown) }
        for waiting in barriers.takeAll() { handle(waiting, &effects) }
    }
}
