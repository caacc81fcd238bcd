// Tracks the progress of one follower, as its leader knows it.
//
//     state       what the leader does
//     probe       Searches for the point where the logs agree. Sends one append at a time, and
//                 waits for a response to it or to a heartbeat.
//     replicate   Sends appends without waiting for responses, within a window of messages and
//                 bytes.
//     snapshot    Sends a snapshot, chunk by chunk (`SnapshotTransfer.swift`).
//
//     transition                     cause
//     probe -> replicate             an append is accepted
//     replicate -> probe             an append is rejected, or the follower reports lost entries
//     probe, replicate -> snapshot   the follower needs compacted entries
//     snapshot -> replicate          the follower has acknowledged enough to continue with the log
//
// Invariant: match < next. Acknowledged entries are on the follower's disk, so match only decreases
// when the follower reports a loss.

package struct Progress: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case probe(Probe)
        case replicate(InflightWindow)
        case snapshot(SnapshotTransfer)
    }

    package enum Probe: Hashable, Sendable {
        case ready
        /// An append was sent. Sending is paused until the follower responds to an append or a
        /// heartbeat.
        case waiting
    }

    package let id: NodeID
    /// The highest entry known to be durable at the follower.
    package internal(set) var match = LogIndex.zero
    /// The next entry to send.
    package internal(set) var next: LogIndex
    package internal(set) var state = State.probe(.ready)
    /// Whether the follower has responded since the leader's last quorum check.
    package internal(set) var isActive = false
    /// The value of `isActive` at the last quorum check.
    var wasActive = false
    /// The newest round of heartbeats that the follower has responded to.
    package internal(set) var round = ReadRound.none
    /// When the leader sent the newest round that this follower confirmed; `.zero` if there is
    /// none. The leader's lease is measured from this time. A confirmation leaves it unchanged if
    /// the leader no longer remembers when it sent that round.
    package internal(set) var confirmedAt = Instant.zero
    /// Whether this member was in the first majority to confirm the latest reads. To save messages,
    /// the leader asks only these members to confirm the next reads.
    var isInReadQuorum = false
    /// `match` at the leader's last heartbeat. If entries are outstanding and `match` has not
    /// changed since, a message may have been lost.
    package internal(set) var matchAtHeartbeat = LogIndex.zero
    /// The leader's `proposedBytes` at which the follower's memory is used up.
    var roomEnd = Int.max

    package var isRecentlyActive: Bool { isActive || wasActive }
    var needsSnapshot: Bool { if case .snapshot = state { true } else { false } }

    /// The last index that the follower has, or will have after the current snapshot transfer.
    /// `nil` if the transfer has sent no chunk yet.
    var expectedMatch: LogIndex? {
        guard case .snapshot(let transfer) = state else { return match }
        return transfer.latestSent == nil ? nil : transfer.mark.position.index
    }

    /// Whether an append can be sent now.
    func canSend(_ limits: Limits) -> Bool {
        switch state {
        case .probe(.ready): true
        case .probe(.waiting): false
        case .replicate(let window): !window.isFull(limits)
        case .snapshot: false
        }
    }

    /// Records that an append with the entries up to `last` was sent.
    mutating func sent(through last: LogIndex, bytes: Int) {
        switch state {
        case .probe:
            state = .probe(.waiting)
        case .replicate(var window):
            // Drop the reference in `state`, so that copy-on-write does not copy the window.
            state = .probe(.waiting)
            window.add(through: last, bytes: bytes)
            state = .replicate(window)
            next = last.next
        case .snapshot:
            preconditionFailure("no append is sent while a snapshot is on its way")
        }
    }

    /// Records that the follower's log equals the leader's up to `index`. The leader's log starts
    /// after `base`.
    mutating func accepted(_ index: LogIndex, base: LogIndex) {
        match = max(match, index)
        next = max(next, match.next)
        switch state {
        case .snapshot:
            // A late response to an append: the follower still lacks compacted entries.
            guard match >= base else { return }
            state = .replicate(InflightWindow())
            next = match.next
        case .probe:
            state = .replicate(InflightWindow())
            next = match.next
        case .replicate(var window):
            // Drop the reference in `state`, so that copy-on-write does not copy the window.
            state = .probe(.waiting)
            window.release(through: index)
            state = .replicate(window)
        }
    }

    /// Handles a rejected append: the follower has no matching entry at `previous`. `agreement` is
    /// the highest index at which the two logs can still match.
    mutating func rejected(previous: LogIndex, agreement: LogIndex) {
        switch state {
        case .replicate:
            // A late response: the follower has acknowledged later entries since.
            guard previous > match else { return }
            state = .probe(.ready)
            next = match.next
        case .probe:
            // Only the response to the current probe counts; others are late duplicates.
            guard previous == next.previous else { return }
            let retry = max(min(previous, agreement.next), match.next)
            // `next` cannot go below `match + 1`. So if the follower has lost entries that it
            // acknowledged, the same probe would be rejected again and again. To avoid a tight
            // loop, repeat it only after a heartbeat response.
            guard retry < next else { return }
            next = retry
            state = .probe(.ready)
        case .snapshot:
            return
        }
    }

    /// Records that the follower may have lost the entries after `index`.
    mutating func lost(after index: LogIndex) {
        match = index
        // A snapshot that is already being sent helps more than a probe.
        if case .snapshot = state { return }
        next = index.next
        state = .probe(.ready)
    }

    /// Allows the next probe, after a heartbeat response.
    mutating func resumeProbe() {
        if case .probe(.waiting) = state { state = .probe(.ready) }
    }
}

/// The appends sent to one follower without a response yet.
package struct InflightWindow: Hashable, Sendable {
    private struct Sent: Hashable, Sendable {
        var last: LogIndex
        var bytes: Int
    }

    private var sent: [Sent] = []
    /// The number of acknowledged appends at the front of `sent`. They are removed once they make
    /// up more than half of the array.
    private var released = 0
    package private(set) var bytes = 0

    package var count: Int { sent.count - released }

    func isFull(_ limits: Limits) -> Bool {
        count >= limits.inflightMessagesMax || bytes >= limits.inflightBytesMax
    }

    mutating func add(through last: LogIndex, bytes added: Int) {
        sent.append(Sent(last: last, bytes: added))
        bytes += added
    }

    /// Removes the appends that an acknowledgement of `index` covers.
    mutating func release(through index: LogIndex) {
        while released < sent.count, sent[released].last <= index {
            bytes -= sent[released].bytes
            released += 1
        }
        if released * 2 > sent.count {
            sent.removeFirst(released)
            released = 0
        }
    }
}
