// Limits how many snapshots this node sends at once, across all groups. A node that returns after a
// while may need a snapshot of every group that its peers lead; sending them all at once would
// starve clients of disk and network bandwidth.
//
// A stream that is not admitted gets no answer: RaftCore asks again a few heartbeats later. The
// stream that has waited longest comes first.
//
// A stream moves to the back of the queue if it switches to another snapshot midway, or if its
// highest offset does not grow within the timeout. Otherwise a few followers that cannot store a
// snapshot would block all others forever.

import RaftCore

struct StreamGate: Sendable {
    /// The transfer of one group's snapshot to one follower.
    struct Stream: Hashable, Sendable {
        var group: GroupID
        var follower: NodeID
    }

    private struct OpenStream {
        let stream: Stream
        let snapshot: LogPosition
        /// The highest offset that was requested, and when it was first requested.
        let offset: UInt64
        let advancedAt: Instant
    }

    private let limit: Int
    /// Nanoseconds after which a stalled stream is closed, and a queued stream that has stopped
    /// retrying is removed.
    private let timeout: UInt64
    private var open: [OpenStream] = []
    /// In the order of their arrival.
    private var waiting: [(stream: Stream, requestedAt: Instant)] = []

    init(limit: Int, timeout: UInt64) {
        self.limit = limit
        self.timeout = timeout
    }

    var count: Int { open.count }

    /// Returns whether the chunk at `offset` of the snapshot may be read for the stream at `now`.
    mutating func admits(
        _ stream: Stream,
        _ snapshot: LogPosition,
        offset: UInt64,
        at now: Instant
    ) -> Bool {
        let next = OpenStream(stream: stream, snapshot: snapshot, offset: offset, advancedAt: now)
        if let index = open.firstIndex(where: { $0.stream == stream }) {
            let last = open[index]
            // A stream that switches snapshots while still at offset 0 stays open, and its timeout
            // keeps running.
            if last.snapshot == snapshot || last.offset == 0 {
                if offset > last.offset { open[index] = next }
                return true
            }
            open.remove(at: index)
        }
        enqueue(stream, at: now)
        let free = max(limit - open.count, 0)
        guard let index = waiting.prefix(free).firstIndex(where: { $0.stream == stream }) else {
            return false
        }
        waiting.remove(at: index)
        open.append(next)
        return true
    }

    private mutating func enqueue(_ stream: Stream, at now: Instant) {
        let timeout = timeout
        waiting.removeAll { $0.stream != stream && $0.requestedAt.advanced(by: timeout) < now }
        if let index = waiting.firstIndex(where: { $0.stream == stream }) {
            waiting[index].requestedAt = now
        } else {
            waiting.append((stream, now))
        }
    }

    /// Closes a stream whose last chunk was read, or whose snapshot can no longer be read.
    mutating func close(_ stream: Stream) { open.removeAll { $0.stream == stream } }

    /// Closes and returns the streams that have stalled for too long, even if they still request
    /// chunks.
    mutating func takeStalled(at now: Instant) -> [Stream] {
        let stalled = open.filter { $0.advancedAt.advanced(by: timeout) < now }.map(\.stream)
        open.removeAll { stalled.contains($0.stream) }
        return stalled
    }

    /// Closes the streams of a group that this node no longer leads.
    mutating func closeAll(of group: GroupID) {
        open.removeAll { $0.stream.group == group }
        waiting.removeAll { $0.stream.group == group }
    }
}
