// Serves `holdfast backup`: provides a snapshot of a group that includes all acknowledged writes,
// reads its file in chunks, and returns the entries after it.
//
// The request is treated as a read, so only a leader with a quorum answers, after applying all
// acknowledged entries. The reply waits until a snapshot of those entries is durable.

import Bytes
import ClusterConfig
import Commands
import Fitness
import HoldfastWire
import LogStore
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests
import Sealing

/// Waits for a snapshot that covers the entry `through`.
struct BackupWaiter {
    var target: ReplyTarget
    var through: LogIndex
    /// Whether the current snapshot is damaged, so that only a later one can be used.
    var needsNewSnapshot = false
}

extension Reactor {
    func serve(_ step: BackupStep, _ target: ReplyTarget, _ group: LocalGroup) {
        guard case .log(let term, let index) = step else { return beginBackup(target, group) }
        let position = LogPosition(term: Term(term), index: LogIndex(index))
        core.send(entries(after: position, of: group), to: target)
    }

    /// Replies the cluster, the index before the entries, the last one's term and index, whether
    /// that is the newest, and the entries. If the log has lost those that were asked for, the
    /// reply begins at its end: no backup makes a node keep them.
    private func entries(after position: LogPosition, of group: LocalGroup) -> RESPValue {
        let (applied, cluster) = (group.replica.applied, node.configuration.cluster)
        let term = group.replica.inspect { $0.raft.log.term(at: position.index) }
        guard position.index <= applied, term ?? position.term == position.term else {
            return .error("DIVERGED the log has another history")
        }
        let start = term == nil || position == .origin ? applied : position.index
        let (entries, startTerm) = group.replica.inspect {
            (
                $0.raft.log.slice(
                    after: start,
                    through: applied,
                    countMax: Limits.backupEntriesMax,
                    bytesMax: Limits.backupEntryBytesMax
                ),
                $0.raft.log.term(at: start) ?? position.term
            )
        }
        let last = entries.last?.position ?? LogPosition(term: startTerm, index: start)
        let sealed = BackupSeal(cluster, node.keys.keys).seal(entries, of: group.id)
        return .array([
            .text(cluster.text), .number(start.rawValue), .number(last.term.rawValue),
            .number(last.index.rawValue), .integer(last.index == applied ? 1 : 0),
            .bulk(sealed[...]),
        ])
    }

    /// The previous release could not restore a backup that has them.
    var settingsForBackup: RESPValue {
        let (running, keys) = (node.configuration, node.keys.keys)
        guard view.level >= .latest, let file = node.configurationText.withLockedValue(\.self)
        else { return .null }
        let text = running.text(file, as: running.cluster)
        // The last backup must not need a key that has been removed.
        let ids = [keys.current].compactMap(\.self) + (keys.ring?.ids.map(\.id) ?? [])
        let checksum = CRC32C.checksum(Array((text + ids.map { "\($0)" }.joined()).utf8))
        return .array([.number(checksum), .bulk(BackupSeal(running.cluster, keys).seal(text)[...])])
    }

    /// Starts a backup on a leader that has applied all acknowledged entries. If the current
    /// snapshot covers them, it is verified first: it may have been damaged since it was written.
    private func beginBackup(_ target: ReplyTarget, _ group: LocalGroup) {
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
