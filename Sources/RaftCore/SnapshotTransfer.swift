// The leader's side of InstallSnapshot: Raft section 7 and figure 13. A follower that needs
// compacted entries receives the leader's newest snapshot instead.
//
// One chunk at a time is in flight to a follower. The response contains the next offset that the
// follower needs, so lost chunks are resent and a transfer resumes where it stopped. A transfer
// stays with its snapshot as long as the driver (the caller of `RaftNode`, which does all I/O) has
// that snapshot and the log has all later entries. The driver delays its next snapshot, within
// limits (`strandsFollower`). If those entries are compacted anyway, the transfer switches to the
// newer snapshot immediately.
//
// `Limits` caps the bytes per tick and the number of concurrent transfers; further transfers are
// queued. A transfer that stalls or restarts moves to the back of the queue; otherwise a few
// followers that cannot store a snapshot would block all others forever.

/// A snapshot that is being sent to one follower.
package struct SnapshotTransfer: Hashable, Sendable {
    package enum Phase: Hashable, Sendable {
        /// Waits in the queue, or for the byte budget of the next tick.
        case waiting
        /// The chunk at `acknowledged` was requested from the driver.
        case fetching
        /// The chunk from `acknowledged` to `end` was sent.
        case sent(end: UInt64, isLast: Bool)
    }

    package var mark: SnapshotMark
    /// The follower has everything before this offset.
    package var acknowledged: UInt64 = 0
    package var phase = Phase.waiting
    /// Heartbeats since the last progress.
    package var heartbeatsIdle = 0
    /// The transfer's queue number, unique within a term. Lower numbers go first.
    var queueNumber: UInt64
    /// The chunk that was sent last. Its response may arrive after the transfer was requeued.
    package internal(set) var lastSent: Chunk?

    package struct Chunk: Hashable, Sendable {
        var end: UInt64
        var isLast: Bool
    }
}

extension RaftNode {
    /// Starts a snapshot transfer, because the entries that the follower needs are compacted.
    mutating func startSnapshot(to index: Int) {
        leaderState.progress[index].state = .snapshot(nextTransfer())
    }

    /// Creates a transfer of the newest snapshot at the back of the queue.
    private mutating func nextTransfer() -> SnapshotTransfer {
        SnapshotTransfer(mark: snapshot, queueNumber: leaderState.nextQueueNumber())
    }

    /// Requests chunks from the driver, within the limits on streams and on bytes per tick.
    mutating func fetchChunks(_ effects: inout Effects) {
        guard role == .leader else { return }
        var lastServed: UInt64 = 0
        for _ in 0..<configuration.limits.snapshotStreamsMax {
            guard let next = leaderState.transfer(after: lastServed) else { return }
            lastServed = next.transfer.queueNumber
            guard case .waiting = next.transfer.phase, snapshotBudget > 0 else { continue }
            fetchChunk(for: next.index, next.transfer, &effects)
        }
    }

    private mutating func fetchChunk(
        for index: Int,
        _ transfer: SnapshotTransfer,
        _ effects: inout Effects
    ) {
        var transfer = transfer
        transfer.phase = .fetching
        leaderState.progress[index].state = .snapshot(transfer)
        let bytesMax = configuration.limits.snapshotChunkBytesMax
        // Charge the budget now, so that several requests in one tick cannot overspend it.
        snapshotBudget -= bytesMax
        effects.fetch.append(
            SnapshotFetch(
                follower: leaderState.progress[index].id,
                mark: transfer.mark,
                offset: transfer.acknowledged,
                bytesMax: bytesMax
            )
        )
    }

    /// Sends the chunk that the driver has read, unless the transfer no longer needs it.
    mutating func fetched(
        _ fetch: SnapshotFetch,
        _ chunk: FetchedChunk,
        _ effects: inout Effects
    ) {
        guard role == .leader, let index = leaderState.progressIndex(of: fetch.follower),
            case .snapshot(var transfer) = leaderState.progress[index].state,
            transfer.mark == fetch.mark, transfer.acknowledged == fetch.offset
        else { return }
        // Accept the chunk even if the read was so slow that the transfer was requeued.
        if case .sent = transfer.phase { return }
        switch chunk {
        case .bytes(let bytes, let isLast):
            let (end, overflow) = fetch.offset.addingReportingOverflow(UInt64(bytes.count))
            precondition(!overflow, "the end of a snapshot fits in its offset")
            transfer.phase = .sent(end: end, isLast: isLast)
            transfer.lastSent = SnapshotTransfer.Chunk(end: end, isLast: isLast)
            let message = SnapshotChunk(
                mark: fetch.mark,
                offset: fetch.offset,
                bytes: bytes,
                isLast: isLast
            )
            effects.send.append(envelope(to: fetch.follower, .snapshotChunk(message)))
        case .gone where fetch.mark == snapshot:
            // `retryStalledTransfers` repeats the fetch; a new snapshot may exist by then.
            effects.isSnapshotWanted = true
        case .gone:
            transfer = nextTransfer()
        }
        leaderState.progress[index].state = .snapshot(transfer)
    }

    /// Advances, rewinds or restarts a transfer, according to the offset that the follower
    /// requests.
    mutating func handleSnapshotResponse(
        _ response: SnapshotResponse,
        from follower: NodeID,
        _ effects: inout Effects
    ) {
        guard let index = markActive(follower) else { return }
        guard case .snapshot(var transfer) = leaderState.progress[index].state,
            transfer.mark.position == response.position
        else { return }
        switch transfer.phase {
        case .sent(let end, let isLast) where response.nextOffset == end:
            transfer.heartbeatsIdle = 0
            transfer.acknowledged = end
            // After the last chunk, wait for the follower to acknowledge the whole snapshot.
            if !isLast { transfer.phase = .waiting }
        case .sent where response.nextOffset == transfer.acknowledged:
            // A duplicate of the response that requested the chunk in flight.
            return
        case .sent(_, let isLast) where response.nextOffset == 0:
            // The follower restarted, or found the complete snapshot damaged. If the leader's copy
            // is damaged too, resending it would fail forever. So request a new snapshot and let
            // `retryStalledTransfers` resume the transfer later.
            let mayBeDamaged = isLast && transfer.mark == snapshot
            transfer = nextTransfer()
            if mayBeDamaged {
                effects.isSnapshotWanted = true
                transfer.phase = .fetching
            }
        case .sent:
            // The offsets disagree, perhaps because a duplicate of an old response rewound the
            // transfer. Adopt the follower's offset, which it reports after each chunk.
            transfer.acknowledged = response.nextOffset
            transfer.phase = .waiting
        case .waiting, .fetching:
            // The follower stored the chunk so slowly that the transfer was requeued.
            guard let chunk = transfer.lastSent, chunk.end == response.nextOffset,
                chunk.end > transfer.acknowledged
            else { return }
            transfer.heartbeatsIdle = 0
            transfer.acknowledged = chunk.end
            transfer.phase = chunk.isLast ? .sent(end: chunk.end, isLast: true) : .waiting
        }
        leaderState.progress[index].state = .snapshot(transfer)
    }

    /// Switches each transfer to the newest snapshot if no chunk is acknowledged yet, or if the
    /// entries that follow its current snapshot have been compacted.
    mutating func switchTransfersToNewestSnapshot() {
        for index in leaderState.progress.indices {
            guard case .snapshot(let transfer) = leaderState.progress[index].state,
                transfer.mark != snapshot
            else { continue }
            guard transfer.acknowledged == 0 else {
                if transfer.mark.position.index < log.base.index { startSnapshot(to: index) }
                continue
            }
            // A waiting transfer keeps its queue number, and a stalled one stays stalled.
            var renewed = SnapshotTransfer(mark: snapshot, queueNumber: transfer.queueNumber)
            renewed.heartbeatsIdle = transfer.heartbeatsIdle
            leaderState.progress[index].state = .snapshot(renewed)
        }
    }
}

extension LeaderState {
    /// Heartbeats without a response after which a chunk is fetched and sent again.
    private static let idleHeartbeatsMax = 2

    mutating func nextQueueNumber() -> UInt64 {
        lastQueueNumber += 1
        return lastQueueNumber
    }

    /// Returns the next transfer in the queue after `queueNumber`. Skips followers that have not
    /// responded since the last quorum check, because they would block the queue until their
    /// transfers stall.
    func transfer(after queueNumber: UInt64) -> (index: Int, transfer: SnapshotTransfer)? {
        var next: (index: Int, transfer: SnapshotTransfer)?
        for index in progress.indices {
            guard case .snapshot(let transfer) = progress[index].state, progress[index].isActive,
                transfer.queueNumber > queueNumber,
                transfer.queueNumber < next?.transfer.queueNumber ?? .max
            else { continue }
            next = (index, transfer)
        }
        return next
    }

    /// Moves stalled transfers to the back of the queue for a retry. Called at each heartbeat.
    mutating func retryStalledTransfers() {
        for index in progress.indices {
            guard case .snapshot(var transfer) = progress[index].state, transfer.phase != .waiting
            else { continue }
            transfer.heartbeatsIdle += 1
            if transfer.heartbeatsIdle > Self.idleHeartbeatsMax {
                transfer.heartbeatsIdle = 0
                transfer.phase = .waiting
                transfer.queueNumber = nextQueueNumber()
            }
            progress[index].state = .snapshot(transfer)
        }
    }
}
