// The follower's side of InstallSnapshot (Raft figure 13, "Receiver implementation"), and the
// effect of a node's own snapshots on its log.
//
// The driver (the caller of `RaftNode`, which does all I/O) receives the chunks in order and
// without gaps. The leader is asked for the next chunk when the driver has stored the previous one,
// so only one chunk is in memory at a time. Once the whole snapshot is durable, it replaces the log
// up to its position. A snapshot never replaces newer state: if it ends at or before the commit
// index, it is acknowledged and otherwise ignored.

/// A snapshot that is being received.
struct IncomingSnapshot: Hashable, Sendable {
    /// The origin of the chunks. Two leaders' snapshots of the same position can differ in their
    /// bytes.
    struct Source: Hashable, Sendable {
        var leader: NodeID
        var term: Term
        var position: LogPosition
    }

    let source: Source
    /// The offset of the next chunk.
    var next: UInt64 = 0
    /// The driver has stored everything before this offset.
    var storedBytes: UInt64 = 0
    /// Whether the driver has all chunks. It then checks and stores the snapshot.
    var isComplete = false
}

extension RaftNode {
    /// Processes a snapshot chunk from the current leader.
    mutating func receiveChunk(
        _ chunk: SnapshotChunk,
        from sender: NodeID,
        _ effects: inout Effects
    ) {
        let position = chunk.mark.position
        guard position.term <= term, position.index <= Limits.highestIndex else { return }
        guard position.index > commit else {
            incoming = nil
            sendWhenDurable(envelope(to: sender, .appendResponse(.accepted(match: commit))))
            return
        }
        let source = IncomingSnapshot.Source(leader: sender, term: term, position: position)
        // Offset 0 starts a snapshot, unless it repeats the first chunk of the one in progress.
        if chunk.offset == 0, incoming?.source != source || incoming?.next == 0 {
            incoming = IncomingSnapshot(source: source)
        }
        guard var receiving = incoming, receiving.source == source else {
            return requestChunk(0, of: position, from: sender, &effects)
        }
        guard chunk.offset == receiving.next, !receiving.isComplete else {
            return requestChunk(receiving.storedBytes, of: position, from: sender, &effects)
        }
        let (next, overflow) = receiving.next.addingReportingOverflow(UInt64(chunk.bytes.count))
        // With empty chunks before the last one, a transfer would never end.
        guard !overflow, chunk.isLast || !chunk.bytes.isEmpty else { return }
        receiving.next = next
        receiving.isComplete = chunk.isLast
        incoming = receiving
        effects.chunks.append(chunk)
    }

    /// Records that the driver has stored the snapshot at `position` up to the offset `end`, and
    /// requests the next chunk.
    mutating func chunkStored(
        _ position: LogPosition,
        through end: UInt64,
        _ effects: inout Effects
    ) {
        // Ignore a completion from a transfer that has since restarted.
        guard var receiving = incoming, receiving.source.position == position,
            receiving.source.term == term, end > receiving.storedBytes, end <= receiving.next
        else { return }
        receiving.storedBytes = end
        incoming = receiving
        requestChunk(end, of: position, from: receiving.source.leader, &effects)
    }

    private mutating func requestChunk(
        _ offset: UInt64,
        of position: LogPosition,
        from sender: NodeID,
        _ effects: inout Effects
    ) {
        let answer = SnapshotResponse(position: position, nextOffset: offset)
        effects.send.append(envelope(to: sender, .snapshotResponse(answer)))
    }

    mutating func snapshotDamaged(_ position: LogPosition) {
        // The next chunk is then answered with offset 0, which restarts the transfer.
        if incoming?.source.position == position { incoming = nil }
    }

    /// Installs a complete, valid and durable snapshot: figure 13, steps 5 to 8.
    mutating func snapshotReceived(_ mark: SnapshotMark, _ effects: inout Effects) {
        if incoming?.source.position == mark.position { incoming = nil }
        let position = mark.position
        guard position.index > commit else { return acknowledgeSnapshot() }
        // `receiveChunk` ignores snapshots from later terms, but the driver may still pass one.
        if position.term > term { becomeFollower(term: position.term, leader: nil) }
        let keepsSuffix = log.contains(position)
        if keepsSuffix {
            // This node may have become leader; `advanceCommit` updates its uncommitted bytes.
            advanceCommit(to: position.index)
        } else if role == .leader {
            // A leader without entries that were committed before its term: some node has violated
            // the protocol.
            becomeFollower(term: term, leader: nil)
        }
        log.restart(at: position)
        agreed = min(agreed, log.last.index)
        history.restart(at: mark, keepingSuffix: keepsSuffix)
        snapshot = mark
        commit = position.index
        appliedReported = position.index
        durability.base = position
        durability.mustPersistBase = true
        effects.restore = mark
        recordLeaderMatch(through: commit)
        membershipChanged()
        switchTransfersToNewestSnapshot()
        acknowledgeSnapshot()
    }

    private mutating func acknowledgeSnapshot() {
        guard let leader, leader != id else { return }
        sendWhenDurable(envelope(to: leader, .appendResponse(.accepted(match: commit))))
    }

    // MARK: Own snapshots

    /// Records that the driver's own snapshot at `mark` is stored. Section 7: "Once a server
    /// completes writing a snapshot, it may delete all log entries up through the last included
    /// index". The trailing entries stay, for followers that are slightly behind.
    mutating func snapshotStored(_ mark: SnapshotMark) {
        // A newer one may have arrived from the leader meanwhile.
        guard mark.position.index > snapshot.position.index else { return }
        precondition(mark.position.index <= commit, "a snapshot only covers applied entries")
        snapshot = mark
        history.compact(through: mark.position.index)
        compactLog()
        switchTransfersToNewestSnapshot()
    }

    /// Removes the entries that the snapshot covers, except the trailing ones.
    mutating func compactLog() {
        let target = min(compactionTarget(of: snapshot.position.index), log.durable)
        removeEntries(through: target)
    }

    private mutating func removeEntries(through index: LogIndex) {
        guard index > log.base.index else { return }
        log.compact(through: index)
        durability.base = log.base
    }

    mutating func purgeLog(through index: LogIndex) {
        removeEntries(through: min(index, snapshot.position.index, log.durable))
        // An idle group has no next batch.
        if durability.base != nil { durability.mustPersistBase = true }
    }

    /// Whether the driver has got a batch that removes the entries through `index` from the disk.
    package func hasPurged(through index: LogIndex) -> Bool {
        log.base.index >= index && durability.base == nil
    }

    /// Whether a snapshot at `index`, which is not after the commit index, would remove entries
    /// that a live follower needs next. The follower would then need the snapshot, and would never
    /// catch up if snapshots are created faster than they can be sent.
    package func strandsFollower(snapshotAt index: LogIndex) -> Bool {
        guard role == .leader else { return false }
        let target = compactionTarget(of: index)
        return leaderState.progress.contains { follower in
            guard follower.id != id, follower.isRecentlyActive, let last = follower.expectedMatch
            else {
                return false
            }
            return last >= log.base.index && last < target
        }
    }

    /// The index up to which a snapshot at `index` allows compaction; the trailing entries stay.
    private func compactionTarget(of index: LogIndex) -> LogIndex {
        let limits = configuration.limits
        var target = index
        var trailingCount = 0
        var bytes = 0
        while trailingCount < limits.trailingEntries, target > log.base.index {
            bytes += log[target].payloadBytes
            if bytes > limits.trailingBytesMax { break }
            target = target.previous
            trailingCount += 1
        }
        return target
    }
}
