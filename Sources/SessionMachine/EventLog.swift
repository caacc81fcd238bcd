// Keeps the latest events of a group, oldest first, in chunks of a few kilobytes. Above the size
// limit the oldest chunk is dropped. A reader that needs dropped events gets an error: events are
// never skipped silently.
//
// Chunks stay encoded, because a group may hold forty thousand events and few are read more than
// once. Copies of the state machine share all chunks except the last.

import Bytes

/// A size-limited, replicated log of `SessionEvent`s.
struct EventLog: Sendable {
    struct Chunk: Equatable, Sendable {
        var first: EventID
        var last: EventID
        /// The encoded events. Their log indexes are delta-encoded, starting from 0.
        var bytes: [UInt8]
        /// The contribution of these events to the state digest.
        var digest: UInt64 = 0
    }

    private(set) var chunks: [Chunk] = []
    private(set) var byteCount = 0
    private(set) var digest: UInt64 = 0
    /// The id of the most recent event; `zero` if there has been none.
    private(set) var last = EventID.zero
    /// The newest event that was dropped.
    private(set) var dropped = EventID.zero
    /// The id of the next event.
    private var next = EventID(index: 0, ordinal: 1)

    /// Starts numbering events for the entry at `index`. If `index` has not advanced, which happens
    /// only for callers that bypass the log, numbering continues from the last event.
    mutating func begin(entry index: UInt64) {
        next = index > last.index ? EventID(index: index, ordinal: 0) : last.next
    }

    /// Assigns the next id to `event` and stores it, dropping old chunks if the log is full.
    mutating func append(_ event: SessionEvent) {
        var event = event
        event.id = next
        var writer = ByteWriter(capacity: 96)
        if let chunk = chunks.last, chunk.bytes.count < Limits.eventChunkBytes {
            event.encode(into: &writer, after: chunk.last.index)
        } else {
            event.encode(into: &writer, after: 0)
            chunks.append(Chunk(first: next, last: next, bytes: []))
        }
        let contribution = DigestFunction.contribution(writer.bytes, deadline: nil)
        let index = chunks.count - 1
        chunks[index].bytes.append(contentsOf: writer.bytes)
        chunks[index].last = next
        chunks[index].digest &+= contribution
        digest &+= contribution
        byteCount += writer.count
        last = next
        next = last.next
        while byteCount > Limits.eventLogBytes { dropFirst() }
    }

    private mutating func dropFirst() {
        let chunk = chunks.removeFirst()
        byteCount -= chunk.bytes.count
        digest &-= chunk.digest
        dropped = chunk.last
    }

    /// Returns up to `limit` events after `id`, or from the oldest retained event if `id` is `nil`.
    /// Includes cluster events only if `includesAdminEvents` is set. Returns `nil` if requested
    /// events were dropped, or if `id` is ahead of this log.
    func events(after id: EventID?, limit: Int, includesAdminEvents: Bool) -> [SessionEvent]? {
        let id = id ?? dropped
        guard dropped <= id, id <= last else { return nil }
        var events: [SessionEvent] = []
        let start = chunks.firstIndex { $0.last > id } ?? chunks.endIndex
        for chunk in chunks[start...] {
            for event in chunk.events where event.id > id {
                guard includesAdminEvents || event.kind.isSessionEvent else { continue }
                guard events.count < limit else { return events }
                events.append(event)
            }
        }
        return events
    }
}

extension EventLog.Chunk {
    /// All events. Decoding cannot fail: the bytes were written here, or checked when a snapshot
    /// was read.
    fileprivate var events: [SessionEvent] { (try? decoded()) ?? [] }

    fileprivate func decoded() throws(DecodeError) -> [SessionEvent] {
        var reader = ByteReader(bytes)
        var events: [SessionEvent] = []
        while !reader.isAtEnd {
            events.append(try SessionEvent(from: &reader, after: events.last?.id.index ?? 0))
        }
        return events
    }

    /// Decodes and checks untrusted bytes.
    fileprivate init(checking bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        var first: EventID?
        var last = EventID.zero
        var digest: UInt64 = 0
        while !reader.isAtEnd {
            let start = bytes.endIndex - reader.remaining
            let event = try SessionEvent(from: &reader, after: last.index)
            guard last < event.id || first == nil else { throw .invalid("events out of order") }
            first = first ?? event.id
            let eventBytes = Array(bytes[start..<bytes.endIndex - reader.remaining])
            digest &+= DigestFunction.contribution(eventBytes, deadline: nil)
            last = event.id
        }
        guard let first else { throw .invalid("a chunk without events") }
        self.init(first: first, last: last, bytes: Array(bytes), digest: digest)
    }
}

// MARK: Snapshots

extension EventLog {
    /// Creates a log; its chunks are restored afterwards.
    init(last: EventID, dropped: EventID) throws(DecodeError) {
        // No valid snapshot reaches half the range. The check prevents a later overflow.
        guard last.index <= UInt64.max / 2, last.ordinal <= UInt32.max / 2, dropped <= last else {
            throw .invalid("event id out of range")
        }
        self.last = last
        self.dropped = dropped
        next = last.next
    }

    /// Adds the next chunk of a snapshot.
    mutating func restore(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        let chunk = try Chunk(checking: bytes)
        let previousID = chunks.last?.last ?? dropped
        guard previousID < chunk.first, chunk.last <= last else {
            throw .invalid("events out of order")
        }
        chunks.append(chunk)
        byteCount += chunk.bytes.count
        digest &+= chunk.digest
        guard byteCount <= Limits.eventLogBytes else { throw .tooLarge(byteCount) }
    }

    /// Whether all chunks have been restored.
    var isFullyRestored: Bool { (chunks.last?.last ?? dropped) == last }
}
