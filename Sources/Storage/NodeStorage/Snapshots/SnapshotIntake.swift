// Receives the snapshots that leaders send to this node, at most one at a time for each group. Used
// only on the snapshot thread.
//
// Chunks arrive in order and go to a file. After the last one, the whole file is checked, loaded as
// a state machine, and made durable. Only then is the group's reactor notified. A large old state
// is freed between the check and the load, so that the node never holds its data twice.
//
// After a failure the group is sent `snapshotDamaged`, which requests the snapshot again even if
// its bytes were intact:
//
//     failure                                            reaction
//     invalid bytes                                      request it again at once
//     the group cannot give up its large state           the same, if it is still needed
//     full disk, I/O error, missing key                  request it again after a pause
//     the directory cannot be synced                     the node exits
//     the snapshot needs a newer release than this one   the node exits
//     any, after the old state was freed                 the node exits; its own files are intact

import Bytes
import ClusterStatus
import LogStore
import Logging
import NIOCore
import NodeBasics
import NodeData
import RaftCore
import Replica
import Sealing
import StateMachine

struct SnapshotIntake {
    private struct Transfer {
        var receiver: SnapshotReceiver
        var reactor: any GroupOwner
        /// The time of the latest chunk.
        var receivedAt = Instant.zero
    }

    private let files: SnapshotFiles
    private let space: DiskSpace
    private let logger: Logger
    private var transfers: [GroupID: Transfer] = [:]

    init(files: SnapshotFiles, space: DiskSpace, logger: Logger) {
        self.files = files
        self.space = space
        self.logger = logger
    }

    /// The keys that encrypt the incoming snapshots, if known yet.
    var keys: Set<KeyID?> { Set(transfers.values.compactMap(\.receiver.key)) }

    mutating func removeAll() { transfers = [:] }

    mutating func remove(_ group: GroupID) { transfers[group] = nil }

    /// Stores a chunk, and reports `chunkStored`. Returns `true` if it was the last chunk: then
    /// call `finish`.
    mutating func store(
        _ chunk: SnapshotChunk,
        of group: GroupID,
        for reactor: any GroupOwner
    ) -> Bool {
        do throws(LogStoreError) {
            guard space.level != .exhausted else {
                throw .io(call: "write", reason: SnapshotThread.diskFull)
            }
            if chunk.offset == 0 {
                let receiver = try files.receiver(of: group, at: chunk.mark)
                transfers[group] = Transfer(receiver: receiver, reactor: reactor)
            }
            transfers[group]?.receivedAt = MonotonicClock.now()
            // Ignore a chunk of an abandoned or replaced transfer; RaftCore starts it again.
            guard let receiver = transfers[group]?.receiver, receiver.mark == chunk.mark else {
                return false
            }
            try receiver.append(chunk.bytes, at: chunk.offset)
        } catch {
            abandon(chunk, error, group, reactor)
            return false
        }
        let end = chunk.offset + UInt64(chunk.bytes.count)
        reactor.notify(group) { $0.chunkStored(chunk.mark.position, through: end) }
        return chunk.isLast
    }

    /// Checks the complete snapshot, which ends with the chunk `last`, and makes it durable.
    mutating func finish(
        _ last: SnapshotChunk,
        of group: GroupID,
        freeing freeOldState: (() -> Bool)?,
        for reactor: any GroupOwner
    ) {
        guard let receiver = transfers[group]?.receiver else { return }
        let machine: StateMachine
        var hasFreed = false
        do throws(LogStoreError) {
            if let freeOldState {
                try receiver.verify { _ in }
                try receiver.sync()
                hasFreed = freeOldState()
                guard hasFreed else { return restart(group) }
            }
            machine = try StateMachine.load(from: receiver.verify, invalid: receiver.invalid)
            try receiver.commit(level: machine.level)
        } catch {
            abandon(last, error, group, reactor)
            if hasFreed {
                fatal(.disk("cannot load the leader's snapshot: \(error). Start the node again"))
            }
            return
        }
        transfers[group] = nil
        logger.notice(
            "snapshot received",
            metadata: [
                "group": "\(group.rawValue)", "entry": "\(last.mark.position.index.rawValue)",
            ]
        )
        reactor.notify(group) { $0.snapshotReceived(last.mark, machine) }
    }

    /// Abandons snapshots that have received no chunk for a long time. There is no notification if
    /// the leader dies or switches to sending entries.
    mutating func abandonStalled(at now: Instant) {
        for (group, transfer) in transfers
        where transfer.receivedAt.advanced(by: Limits.snapshotReceivingTimeout) <= now {
            restart(group)
        }
    }

    /// Ends a transfer whose bytes are not at fault. If the leader continues, it starts again.
    private mutating func restart(_ group: GroupID) {
        guard let transfer = transfers.removeValue(forKey: group) else { return }
        let position = transfer.receiver.mark.position
        transfer.reactor.notify(group) { $0.snapshotDamaged(position) }
    }

    private mutating func abandon(
        _ chunk: SnapshotChunk,
        _ error: LogStoreError,
        _ group: GroupID,
        _ reactor: any GroupOwner
    ) {
        transfers[group] = nil
        var metadata: Logger.Metadata = ["group": "\(group.rawValue)"]
        switch error {
        case .noSpace(let call):
            abandon(chunk, .io(call: call, reason: "the disk is full"), group, reactor)
        case .io(let call, let reason):
            metadata["call"] = "\(call)"
            metadata["reason"] = "\(reason)"
            logger.error(
                "cannot store a snapshot from the leader, and will try again; check the disk",
                metadata: metadata
            )
            retryLater(for: chunk, group, reactor)
        case .invalidSnapshot(_, _, .newerLevel(let level)):
            fatal(.refused("\(StopReason.newerLevel(group, level, supported: .latest))"))
        case .missingKey(let key, _):
            metadata["key"] = "\(key)"
            logger.error(
                """
                a snapshot from the leader is encrypted with a key that this node does not have: \
                add the key to this node's keys and send it SIGHUP; the node will try again
                """,
                metadata: metadata
            )
            retryLater(for: chunk, group, reactor)
        default:
            metadata["reason"] = "\(error)"
            logger.error(
                "received snapshot is invalid; the leader will resend it",
                metadata: metadata
            )
            reactor.notify(group) { $0.snapshotDamaged(chunk.mark.position) }
        }
    }

    /// Requests the snapshot again after a pause, so that the leader does not resend it in a tight
    /// loop.
    private func retryLater(for chunk: SnapshotChunk, _ group: GroupID, _ reactor: any GroupOwner) {
        if space.level == .ample { space.faults.record(.transfers) }
        reactor.loop.scheduleTask(in: .nanoseconds(Limits.snapshotRetryPause)) {
            reactor.notify(group) { $0.snapshotDamaged(chunk.mark.position) }
        }
    }
}
