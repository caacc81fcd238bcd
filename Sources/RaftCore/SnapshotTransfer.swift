// The leader's side of InstallSnapshot: Raft section 7 and figure 13. A follower that needs
// compacted entries receives the leader's newest snapshot instead.
//
// The snapshot is sent in chunks, one at a time. The leader fetches a chunk from the driver (the
// caller of `RaftNode`, which does all I/O) and sends it. The follower responds with the next
// offset that it needs, so lost chunks are resent and a transfer resumes where it stopped.
//
// The leader may create a newer snapshot during a transfer. A transfer that has made progress
// continues with the older one, unless the driver has deleted it or the log entries that follow it
// are compacted: then the transfer restarts with the newest snapshot. To avoid such restarts, the
// driver postpones its next snapshot for a limited time (see `strandsFollower`).
//
// `Limits` caps the bytes per tick and the number of concurrent transfers; further transfers are
// queued. A transfer that stalls or restarts moves to the back of the queue; otherwise a few
// followers that cannot store a snapshot would block all others forever. A transfer that switches
// to a newer snapshot before any chunk is acknowledged keeps its position.

/// A snapshot that is being sent to one follower.
package struct SnapshotTransfer: Hashable, Sendable {
    /// The cycle of one chunk: waiting -> fetching -> sent -> waiting. A transfer that makes no
    /// progress in `fetching` or `sent` has stalled, and `retryStalledTransfers` returns it to
    /// `waiting`.
    package enum Phase: Hashable, Sendable {
        /// Waits in the queue, or for the byte budget of the next tick.
        case waiting
        /// Waits for the driver to read the chunk at `acknowledged`. Also used, with no read
        /// pending, to pause a transfer whose snapshot may be unusable: it stalls and is retried.
        case fetching
        /// Waits for the response to the chunk that ends at offset `end`. After the response to the
        /// last chunk, the phase stays `sent` until the follower has installed the snapshot or the
        /// transfer stalls.
        case sent(end: UInt64, isLast: Bool)
    }

    package var mark: SnapshotMark
    /// The follower has everything before this offset.
    package var acknowledged: UInt64 = 0
    package var phase = Phase.waiting
    /// Heartbeats spent in `fetching` or `sent` since the last acknowledged chunk or retry.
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

    /// Returns a new transfer of the newest snapshot, from offset 0, at the back of the queue.
    private mutating func nextTransfer() -> SnapshotTransfer {
        SnapshotTransfer(mark: snapshot, queueNumber: leaderState.nextQueueNumber())
    }

    /// Requests the next chunk for each waiting transfer among the first `snapshotStreamsMax` in
    /// the queue, while this tick's byte budget lasts.
    mutating func fetchChunks(_ effects: inout Effects) {
        guard role == .leader else { return }
        var previousQueueNumber: UInt64 = 0
        for _ in 0..<configuration.limits.snapshotStreamsMax {
            guard let next = leaderState.transfer(after: previousQueueNumber) else { return }
            previousQueueNumber = next.transfer.queueNumber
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

    /// Handles the result of a fetch: sends the chunk, unless the transfer no longer needs it. If
    /// the driver could not read the snapshot, arranges to send a newer one.
    mutating func fetched(
        _ fetch: SnapshotFetch,
        _ chunk: FetchedChunk,
        _ effects: inout Effects
    ) {
        guard role == .leader, let index = leaderState.progressIndex(of: fetch.follower),
            case .snapshot(var transfer) = leaderState.progress[index].state,
            transfer.mark == fetch.mark, transfer.acknowledged == fetch.offset
        else { return }
        // In `sent`, this result is a duplicate. In `waiting` it is still useful: the read was only
        // so slow that the transfer was requeued.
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
            // Even the newest snapshot is unreadable, so request a new one. The transfer stalls
            // until `retryStalledTransfers` repeats the fetch.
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
            // The follower restarted, or found the complete snapshot damaged: start over. If the
            // leader had sent all of its newest snapshot, its own copy may be damaged too, and
            // resending it would fail forever. In that case also request a new snapshot, and pause
            // the transfer in `fetching` until `retryStalledTransfers` resumes it.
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
            // Keep the queue number, so that the transfer does not lose its turn. Keep the idle
            // count too, or frequent snapshots would keep a stalled transfer from being requeued.
            var renewed = SnapshotTransfer(mark: snapshot, queueNumber: transfer.queueNumber)
            renewed.heartbeatsIdle = transfer.heartbeatsIdle
            leaderState.progress[index].state = .snapshot(renewed)
        }
    }
}

extension LeaderState {
    /// A transfer has stalled after more than this many heartbeats without progress.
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
