// Serves `holdfast backup`: provides a snapshot of a group that includes all acknowledged writes,
// and reads its file in chunks.
//
// The request is treated as a read, so only a leader with a quorum answers, after applying all
// acknowledged entries. The reply waits until a snapshot of those entries is durable.

import HoldfastWire
import LogStore
import NIOCore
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
                let group = self.localGroup(id)
                var waiter = waiter
                waiter.needsNewSnapshot = !isIntact
                if waiter.needsNewSnapshot { group.replica.snapshotLost() }
                self.waitForSnapshot(waiter, group)
            }
        }
    }

    private func waitForSnapshot(_ waiter: BackupWaiter, _ group: LocalGroup) {
        group.backups.append(waiter)
        group.replica.requestSnapshot(through: waiter.through)
        markDirty(group)
    }

    /// Answers the backups whose snapshot is ready, and refuses the rest if this node no longer
    /// leads.
    func answerBackups(_ group: LocalGroup) {
        guard !group.backups.isEmpty else { return }
        let waiting = group.backups
        let position = group.replica.raft.snapshot.position
        let isLeader = group.replica.raft.isLeader
        group.backups = []
        for waiter in waiting {
            if waiter.through <= position.index, !waiter.needsNewSnapshot {
                send(
                    .array([.number(position.term.rawValue), .number(position.index.rawValue)]),
                    to: waiter.target
                )
            } else if isLeader {
                group.backups.append(waiter)
            } else {
                send(.error("UNAVAILABLE another node leads the group now"), to: waiter.target)
            }
        }
    }

    /// Refuses the waiting backups: there will be no snapshot soon. The clients may try again.
    func refuseBackups(_ group: LocalGroup) {
        let waiting = group.backups
        group.backups = []
        for waiter in waiting {
            send(
                .error("ERR the snapshot could not be stored; the node's log says why"),
                to: waiter.target
            )
        }
    }

    /// Reads a chunk on the snapshot thread, and answers on this reactor.
    func read(_ request: BackupChunkRequest, for target: ReplyTarget) {
        node.snapshots.read(request) { result in
            self.loop.execute { self.send(Self.reply(for: result), to: target) }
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
