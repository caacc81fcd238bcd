// The leader's side of InstallSnapshot: Raft section 7 and figure 13. A follower that needs
// compacted entries receives the leader's newest snapshot instead.
//
// The snapshot is sent in chunks, one at a time. The leader fetches a chunk from the driver (the
// caller of `RaftNode`, which does all I/O) and sends it. The follower responds with the next
// offset that it needs, so lost chunks are resent and a transfer resumes where it stopped.
//
// All transfers are in one queue. Only the first few fetch chunks, and they share a byte budget per
// tick (`Limits`). A transfer that stalls or restarts moves to the back of the queue, so that
// followers that cannot store a snapshot do not block the others forever.
//
// The leader may create a newer snapshot during a transfer:
//
//   - If no chunk is acknowledged yet, the transfer switches to the new snapshot, and keeps its
//     place in the queue.
//   - Otherwise it continues with the old snapshot. It restarts with the new one if the driver
//     has deleted the old one, if the entries after the old one are compacted, or if the follower
//     asks to start over. To make compaction during a transfer rare, the driver postpones its next
//     snapshot for a limited time (`strandsFollower` in `SnapshotInstall.swift`).

/// A snapshot that is being sent to one follower.
package struct SnapshotTransfer: Hashable, Sendable {
    /// Each chunk passes through waiting -> fetching -> sent -> waiting. A transfer has stalled if
    /// it spends too many heartbeats outside `waiting` without progress; `retryStalledTransfers`
    /// then returns it to `waiting`.
    package enum Phase: Hashable, Sendable {
        /// Waits in the queue, or for the byte budget of the next tick.
        case waiting
        /// Waits for the driver to read the next chunk.
        case fetching
        /// Waits for the response to the chunk that ends at offset `end`. After the final chunk
        /// (`isLast`), also waits for the follower to install the snapshot.
        case sent(end: UInt64, isLast: Bool)
        /// The snapshot may be damaged. Waits for a new one, or until the transfer has stalled. A
        /// late fetch result also ends the pause.
        case paused
    }

    /// Identifies the snapshot: its last log position and its membership.
    package var mark: SnapshotMark
    /// The follower has all bytes before this offset.
    package var acknowledgedOffset: UInt64 = 0
    package var phase = Phase.waiting
    /// Heartbeats since the last acknowledged chunk or retry, excluding those in `waiting`.
    package var heartbeatsWithoutProgress = 0
    /// The transfer's queue number, unique within a term. Lower numbers go first.
    package internal(set) var queueNumber: UInt64
    /// The most recently sent chunk. Unlike `Phase.sent`, it is kept when the transfer is requeued,
    /// because the response may still arrive.
    package internal(set) var latestSent: Chunk?

    package struct Chunk: Hashable, Sendable {
        var end: UInt64
        var isLast: Bool
    }
}

extension RaftNode {
    /// Starts a snapshot transfer, because the entries that the follower needs are compacted.
    mutating func startTransfer(toFollowerAt progressIndex: Int) {
        leaderState.progress[progressIndex].state = .snapshot(makeTransfer())
    }

    /// Returns a new transfer of the newest snapshot, from offset 0, at the back of the queue.
    private mutating func makeTransfer() -> SnapshotTransfer {
        SnapshotTransfer(mark: snapshot, queueNumber: leaderState.nextQueueNumber())
    }

    /// Requests the next chunk for each waiting transfer among the first `snapshotStreamsMax` in
    /// the queue, while this tick's byte budget lasts.
    mutating func fetchChunks(_ effects: inout Effects) {
        guard role == .leader, leaderState.progress.contains(where: \.needsSnapshot) else { return }
        var previousQueueNumber: UInt64 = 0
        for _ in 0..<configuration.limits.snapshotStreamsMax {
            guard let next = leaderState.snapshotTransfer(after: previousQueueNumber) else {
                return
            }
            previousQueueNumber = next.transfer.queueNumber
            guard case .waiting = next.transfer.phase, snapshotBudget > 0 else { continue }
            fetchChunk(for: next.progressIndex, next.transfer, &effects)
        }
    }

    private mutating func fetchChunk(
        for progressIndex: Int,
        _ transfer: SnapshotTransfer,
        _ effects: inout Effects
    ) {
        var transfer = transfer
        transfer.phase = .fetching
        leaderState.progress[progressIndex].state = .snapshot(transfer)
        let bytesMax = configuration.limits.snapshotChunkBytesMax
        // Charge a full chunk before the read returns, so that later fetches in this tick see it.
        snapshotBudget -= bytesMax
        effects.fetch.append(
            SnapshotFetch(
                follower: leaderState.progress[progressIndex].id,
                mark: transfer.mark,
                offset: transfer.acknowledgedOffset,
                bytesMax: bytesMax
            )
        )
    }

    /// Handles the result of a fetch: sends the chunk, unless the transfer no longer needs it. If
    /// the driver could not read the snapshot, arranges to send a newer one.
    mutating func handleFetchResult(
        _ fetch: SnapshotFetch,
        _ chunk: FetchedChunk,
        _ effects: inout Effects
    ) {
        guard role == .leader, let progressIndex = leaderState.progressIndex(of: fetch.follower),
            case .snapshot(var transfer) = leaderState.progress[progressIndex].state,
            transfer.mark == fetch.mark, transfer.acknowledgedOffset == fetch.offset
        else { return }
        // In `sent`, this result is a duplicate. In `waiting` or `paused`, the transfer was
        // requeued or restarted during a slow read; the snapshot and the offset still match, so
        // send the chunk.
        if case .sent = transfer.phase { return }
        switch chunk {
        case .bytes(let bytes, let isLast):
            let (end, overflow) = fetch.offset.addingReportingOverflow(UInt64(bytes.count))
            precondition(!overflow, "the chunk's end offset overflows")
            transfer.phase = .sent(end: end, isLast: isLast)
            transfer.latestSent = SnapshotTransfer.Chunk(end: end, isLast: isLast)
            let message = SnapshotChunk(
                mark: fetch.mark,
                offset: fetch.offset,
                bytes: bytes,
                isLast: isLast
            )
            effects.send.append(envelope(to: fetch.follower, .snapshotChunk(message)))
        case .gone where fetch.mark == snapshot:
            // Even the newest snapshot is unreadable, so request a new one. The phase stays as it
            // is: a transfer in `fetching` is requeued once it has stalled.
            effects.isSnapshotWanted = true
        case .gone:
            // An older snapshot was deleted or is unreadable: restart with the newest one.
            transfer = makeTransfer()
        }
        leaderState.progress[progressIndex].state = .snapshot(transfer)
    }

    /// Advances, rewinds or restarts a transfer, according to the offset that the follower
    /// requests.
    mutating func handleSnapshotResponse(
        _ response: SnapshotResponse,
        from follower: NodeID,
        _ effects: inout Effects
    ) {
        guard let progressIndex = markActive(follower) else { return }
        guard case .snapshot(var transfer) = leaderState.progress[progressIndex].state,
            transfer.mark.position == response.position
        else { return }
        // The order of the `.sent` cases matters: offset 0 is a duplicate if nothing is
        // acknowledged yet, and a restart otherwise.
        switch transfer.phase {
        case .sent(let end, let isLast) where response.nextOffset == end:
            // The usual case: the follower has stored the chunk.
            transfer.heartbeatsWithoutProgress = 0
            transfer.acknowledgedOffset = end
            // After the final chunk, stay in `sent`: the follower sends an append response once it
            // has installed the snapshot.
            if !isLast { transfer.phase = .waiting }
        case .sent where response.nextOffset == transfer.acknowledgedOffset:
            // A duplicate of the response that requested the chunk in flight.
            return
        case .sent(_, let isLast) where response.nextOffset == 0:
            // The follower restarted, or found the complete snapshot damaged: start over. If the
            // last chunk of the newest snapshot was sent, the leader's own copy may be the damaged
            // one, and resending that would fail forever.
            let mayBeDamaged = isLast && transfer.mark == snapshot
            transfer = makeTransfer()
            if mayBeDamaged {
                effects.isSnapshotWanted = true
                transfer.phase = .paused
            }
        case .sent:
            // The follower wants some other offset: continue from there. If this response is an old
            // duplicate, the response to the next chunk corrects the offset.
            transfer.acknowledgedOffset = response.nextOffset
            transfer.phase = .waiting
        case .waiting, .fetching, .paused:
            // No chunk is in flight. Accept only a late response to the most recent chunk, which
            // arrives if the transfer was requeued while the follower stored that chunk.
            guard let chunk = transfer.latestSent, chunk.end == response.nextOffset,
                chunk.end > transfer.acknowledgedOffset
            else { return }
            transfer.heartbeatsWithoutProgress = 0
            transfer.acknowledgedOffset = chunk.end
            transfer.phase = chunk.isLast ? .sent(end: chunk.end, isLast: true) : .waiting
        }
        leaderState.progress[progressIndex].state = .snapshot(transfer)
    }

    /// Switches each transfer to the newest snapshot if no chunk is acknowledged yet, or if the
    /// entries that follow its current snapshot have been compacted.
    mutating func switchTransfersToNewestSnapshot() {
        for progressIndex in leaderState.progress.indices {
            guard case .snapshot(let transfer) = leaderState.progress[progressIndex].state,
                transfer.mark != snapshot
            else { continue }
            if transfer.acknowledgedOffset == 0 {
                // Keep the queue number, so that the transfer does not lose its turn. Keep the
                // heartbeat count too, or frequent snapshots would hide a stall.
                var renewed = SnapshotTransfer(mark: snapshot, queueNumber: transfer.queueNumber)
                renewed.heartbeatsWithoutProgress = transfer.heartbeatsWithoutProgress
                leaderState.progress[progressIndex].state = .snapshot(renewed)
            } else if transfer.mark.position.index < log.base.index {
                startTransfer(toFollowerAt: progressIndex)
            }
        }
    }
}

extension LeaderState {
    /// A transfer has stalled after more than this many heartbeats without progress.
    private static let heartbeatsWithoutProgressMax = 2

    mutating func nextQueueNumber() -> UInt64 {
        lastQueueNumber += 1
        return lastQueueNumber
    }

    /// Returns the next transfer in the queue after `queueNumber`. Skips followers that have not
    /// responded since the last quorum check, because they would block the queue until their
    /// transfers stall.
    func snapshotTransfer(
        after queueNumber: UInt64
    ) -> (progressIndex: Int, transfer: SnapshotTransfer)? {
        var next: (progressIndex: Int, transfer: SnapshotTransfer)?
        for progressIndex in progress.indices {
            guard case .snapshot(let transfer) = progress[progressIndex].state,
                progress[progressIndex].isActive,
                transfer.queueNumber > queueNumber,
                transfer.queueNumber < next?.transfer.queueNumber ?? .max
            else { continue }
            next = (progressIndex, transfer)
        }
        return next
    }

    /// Moves stalled transfers to the back of the queue for a retry. Called at each heartbeat.
    mutating func retryStalledTransfers() {
        for progressIndex in progress.indices {
            guard case .snapshot(var transfer) = progress[progressIndex].state,
                transfer.phase != .waiting
            else { continue }
            transfer.heartbeatsWithoutProgress += 1
            if transfer.heartbeatsWithoutProgress > Self.heartbeatsWithoutProgressMax {
                transfer.heartbeatsWithoutProgress = 0
                transfer.phase = .waiting
                transfer.queueNumber = nextQueueNumber()
            }
            progress[progressIndex].state = .snapshot(transfer)
        }
    }
}
