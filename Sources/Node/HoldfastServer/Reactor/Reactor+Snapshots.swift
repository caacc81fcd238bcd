// Passes snapshot I/O from a reactor's Raft groups to `SnapshotThread`, and delivers the results
// back to the replicas on the reactor's event loop.

import NIOConcurrencyHelpers
import NIOCore
import NodeCore
import NodeStorage
import RaftCore
import Replica
import StateMachine

extension Reactor: GroupOwner {
    /// Submits the group's pending work: a snapshot to write, and chunks to read or to store.
    func startSnapshotJobs(_ group: LocalGroup) {
        for snapshot in group.effects.snapshotsToWrite {
            node.snapshots.store(snapshot, of: group.id, for: self)
        }
        for fetch in group.effects.fetch {
            node.snapshots.read(fetch, of: group.id, for: self)
        }
        for chunk in group.effects.chunks {
            let bytes = group.counted.data + group.counted.freeable
            node.snapshots.store(chunk, of: group.id, replacing: bytes, for: self)
        }
    }

    /// Frees a group's state for a received snapshot. Returns `false` if the group still needs it.
    /// Blocks until the loop's turn has ended, so call it on another thread.
    func freeState(of id: GroupID, for mark: SnapshotMark) -> Bool {
        // In a box, so that the loop does not hold the last reference.
        let old = NIOLockedValueBox<StateMachine?>(nil)
        // This fails only if the loop has ended.
        try? loop.submit {
            let group = self.core[id]
            guard !group.isDropping, !self.core.isStopped else { return }
            // An answer to a read looks at the state only when it is written.
            while self.core.answerNext(of: group) {}
            old.withLockedValue { $0 = group.replica.releaseState(for: mark, into: &group.effects) }
            self.core.markDirty(group)
        }.wait()
        return old.withLockedValue { $0.take() != nil }
    }

    /// Notes that the group has a new snapshot. May be called on any thread.
    func snapshotStored(_ mark: SnapshotMark, of group: GroupID) {
        loop.execute {
            // The new snapshot replaces a damaged one, so the waiting backups may use it.
            self.backups[group] = self.backups[group]?.map {
                BackupWaiter(target: $0.target, through: $0.through)
            }
        }
        notify(group) { $0.snapshotStored(mark) }
    }

    /// Notes that the group's snapshot could not be stored. May be called on any thread.
    func snapshotAbandoned(of group: GroupID) {
        notify(group) { $0.snapshotAbandoned() }
        loop.execute { self.refuseBackups(self.core[group]) }
    }

    /// Passes a result of the snapshot thread to a group's replica. May be called on any thread.
    func notify(_ group: GroupID, _ input: @escaping @Sendable (inout Replica) -> Void) {
        loop.execute {
            let local = self.core[group]
            guard !local.isDropping else { return }
            input(&local.replica)
            self.core.markDirty(local)
        }
    }
}
