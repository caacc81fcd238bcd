// Serves `holdfast backup`: provides a snapshot of a group that includes all acknowledged writes,
// and reads its file in chunks.
//
// The request is treated as a read, so only a leader with a quorum answers, after applying all
// acknowledged entries. The reply waits until a snapshot of those entries is durable.

import Fitness
import HoldfastWire
import LogStore
import NIOConcurrencyHelpers
import NIOCore
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests

/// Waits for a snapshot that covers the entry `through`.
struct BackupWaiter {
    var target: ReplyTarget
    var through: LogIndex
    /// Whether the current snapshot is damaged, so that only a later one can be used.
    var needsNewSnapshot = false
}

extension Reactor {
    /// Starts a backup on a leader that has applied all acknowledged entries. If the current
    /// snapshot covers them, it is verified first: it may have been damaged since it was written.
    func beginBackup(_ target: ReplyTarget, _ group: LocalGroup) {
        let waiter = BackupWaiter(target: target, through: group.replica.applied)
        let snapshot = group.replica.raft.snapshot.position
        guard waiter.through <= snapshot.index else { return waitForSnapshot(waiter, group) }
        let id = group.id
        node.snapshots.check(snapshot, of: id) { isIntact in
            self.loop.execute {
                let group = self.core[id]
                var waiter = waiter
                waiter.needsNewSnapshot = !isIntact
                if waiter.needsNewSnapshot { group.replica.snapshotLost() }
                self.waitForSnapshot(waiter, group)
            }
        }
    }

    private func waitForSnapshot(_ waiter: BackupWaiter, _ group: LocalGroup) {
        backups[group.id, default: []].append(waiter)
        group.replica.requestSnapshot(through: waiter.through)
        core.markDirty(group)
    }

    /// Answers the backups whose snapshot is ready, and refuses the rest if this node no longer
    /// leads.
    func answerBackups(_ group: LocalGroup) {
        guard !backups.isEmpty, let waiting = backups.removeValue(forKey: group.id) else { return }
        let position = group.replica.raft.snapshot.position
        let isLeader = group.replica.raft.isLeader
        for waiter in waiting {
            if waiter.through <= position.index, !waiter.needsNewSnapshot {
                core.send(
                    .array([.number(position.term.rawValue), .number(position.index.rawValue)]),
                    to: waiter.target
                )
            } else if isLeader {
                backups[group.id, default: []].append(waiter)
            } else {
                core.send(.error("UNAVAILABLE another node leads the group now"), to: waiter.target)
            }
        }
    }

    /// Refuses the waiting backups: there will be no snapshot soon. The clients may try again.
    func refuseBackups(_ group: LocalGroup) {
        for waiter in backups.removeValue(forKey: group.id) ?? [] {
            core.send(
                .error("ERR the snapshot could not be stored; the node's log says why"),
                to: waiter.target
            )
        }
    }

    /// Reads a chunk on the snapshot thread, and answers on this reactor.
    func read(_ request: BackupChunkRequest, for target: ReplyTarget) {
        node.fitness.withLockedValue { $0.recordBulkTransfer() }
        node.snapshots.read(request) { result in
            self.loop.execute { self.core.send(Self.reply(for: result), to: target) }
        }
    }

    private static func reply(for result: Result<BackupReaders.Chunk?, LogStoreError>) -> RESPValue
    {
        switch result {
        case .success(let chunk?):
            .array([.number(chunk.total), .number(chunk.tag), .bulk(chunk.bytes[...])])
        case .success(nil): .error("GONE this snapshot no longer exists")
        case .failure:
            .error("ERR the snapshot is damaged; run the backup again, which makes a new one")
        }
    }
}
