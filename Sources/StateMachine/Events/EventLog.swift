// Keeps the latest `SessionEvent`s of one shard group, oldest first, in chunks of a few kilobytes.
// The oldest are dropped by a size limit and by their age. If a reader asks for dropped events,
// `batch(after:)` returns `nil`, so that the caller can report the gap.
//
// Chunks stay encoded, because a full log (`Limits.eventLogBytes`) holds about 40,000 events and
// few are read more than once. A snapshot shares the chunks with the log (copy-on-write). An append
// then copies the array of chunks, but the bytes of only the last one.

import Bytes
import Keyspace

/// A size-limited, replicated log of `SessionEvent`s.
struct EventLog: Sendable {
    struct Chunk: Equatable, Sendable {
        var firstID: EventID
        var lastID: EventID
        /// The encoded events. Each stores its Raft log index as the difference from the previous
        /// event's; the first stores the full index, so each chunk can be decoded alone.
        var bytes: [UInt8]
        /// The sum of the hashes of these events.
        var digest: UInt64 = 0
        /// Times are only roughly in order: an expiry has the time of its deadline.
        var firstTime: MachineTime
        var latestTime = MachineTime.zero
        var subjects = SubjectFilter()
        var topics: UInt128 = 0

        /// Updates what searches know about the chunk.
        @inline(__always)
        fileprivate mutating func include(_ event: borrowing SessionEvent) {
            latestTime = max(latestTime, event.time)
            subjects.insert(event)
            topics |= EventTopic(event.kind, reason: event.reason).bit
        }
    }

    private(set) var chunks: [Chunk] = []
    private(set) var byteCount = 0
    /// The sum of the chunks' digests; part of the `StateDigest` that replicas compare.
    private(set) var digest: UInt64 = 0
    /// The id of the most recent event; `zero` if there has been none.
    private(set) var lastID = EventID.zero
    /// The id of the newest dropped event; `zero` if none was dropped.
    private(set) var lastDroppedID = EventID.zero
    /// The id of the next event. `zero` means "before the first event", so no event gets it.
    private var nextID = EventID(index: 0, ordinal: 1)

    /// Starts numbering events for the Raft entry at `index`. If `index` is not above that of the
    /// last event, numbering continues after that event, so ids always increase.
    mutating func startNumbering(forEntryAt index: UInt64) {
        nextID = index > lastID.index ? EventID(index: index, ordinal: 0) : lastID.next
    }

    /// Assigns the next id to `event` and stores it, dropping old chunks if the log is full.
    mutating func append(_ event: SessionEvent) {
        let hasSpace =
            !chunks.isEmpty && chunks[chunks.count - 1].bytes.count < Limits.eventChunkBytes
        if !hasSpace { beginChunk(at: event.time) }
        let newest = chunks.count - 1
        ScratchWriter.with(capacity: event.encodedBytesMax) { writer in
            event.encode(into: &writer, as: nextID, after: hasSpace ? lastID.index : 0)
            let contribution = DigestFunction.contribution(writer.bytes)
            chunks[newest].bytes.append(contentsOf: writer.bytes)
            chunks[newest].digest &+= contribution
            digest &+= contribution
            byteCount += writer.bytes.count
        }
        chunks[newest].lastID = nextID
        chunks[newest].include(event)
        lastID = nextID
        nextID = lastID.next
        trim(to: Limits.eventLogBytes)
    }

    private mutating func beginChunk(at time: MachineTime) {
        var bytes: [UInt8] = []
        // With space for a usual last event. An array that doubles could end half empty.
        bytes.reserveCapacity(Limits.eventChunkBytes + 512)
        chunks.append(Chunk(firstID: nextID, lastID: nextID, bytes: bytes, firstTime: time))
    }

    mutating func trim(to bytes: Int) {
        while byteCount > bytes { dropOldestChunk() }
    }

    /// When the first event must be dropped for its age.
    var deadline: MachineTime? {
        let age = Limits.eventLifetime.adding(Limits.eventExpiryBatch)
        return chunks.isEmpty ? nil : chunks[0].firstTime.advanced(by: age)
    }

    mutating func expire(at now: MachineTime) {
        guard let deadline, deadline <= now else { return }
        let limit = now.before(Limits.eventLifetime)
        while let first = chunks.first, first.latestTime <= limit { dropOldestChunk() }
        guard let events = chunks.first?.events,
            let kept = events.firstIndex(where: { $0.time > limit }), kept > 0
        else { return }
        lastDroppedID = events[kept - 1].id
        replace(0, with: events[kept...])
    }

    /// Changes the events of these chunks. None may grow.
    mutating func change(_ numbers: [Int], _ change: (inout SessionEvent) -> Void) {
        for number in numbers {
            var events = chunks[number].events
            for index in events.indices { change(&events[index]) }
            replace(number, with: events[...])
        }
    }

    /// Returns a log with some of the events, under their ids.
    func filtered(_ isKept: (SessionEvent) -> Bool) -> EventLog {
        var log = EventLog()
        (log.lastID, log.lastDroppedID, log.nextID) = (
            lastDroppedID, lastDroppedID, lastDroppedID.next
        )
        for event in chunks.lazy.flatMap(\.events) where isKept(event) {
            log.nextID = event.id
            log.append(event)
        }
        return log
    }

    private mutating func replace(_ number: Int, with events: ArraySlice<SessionEvent>) {
        let old = chunks[number]
        var writer = ByteWriter(capacity: old.bytes.count)
        var index: UInt64 = 0
        for event in events {
            event.encode(into: &writer, as: event.id, after: index)
            index = event.id.index
        }
        guard let new = try? Chunk(checking: writer.bytes[...]) else {
            preconditionFailure("decoded events are valid")
        }
        chunks[number] = new
        byteCount += new.bytes.count - old.bytes.count
        digest &+= new.digest &- old.digest
    }

    private mutating func dropOldestChunk() {
        let chunk = chunks.removeFirst()
        byteCount -= chunk.bytes.count
        digest &-= chunk.digest
        lastDroppedID = chunk.lastID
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

    /// Rebuilds a chunk from a snapshot. Throws unless the bytes are one or more valid events with
    /// increasing ids.
    fileprivate init(checking bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard !reader.isAtEnd else { throw .invalid("a chunk without events") }
        self.init(firstID: .zero, lastID: .zero, bytes: Array(bytes), firstTime: .zero)
        while !reader.isAtEnd {
            let start = bytes.endIndex - reader.remaining
            let event = try SessionEvent(from: &reader, after: lastID.index)
            if start == bytes.startIndex {
                (firstID, firstTime) = (event.id, event.time)
            } else if event.id <= lastID {
                throw .invalid("events out of order")
            }
            let eventBytes = bytes[start..<bytes.endIndex - reader.remaining]
            digest &+= eventBytes.withUnsafeBytes { DigestFunction.contribution($0) }
            lastID = event.id
            include(event)
        }
    }
}

// MARK: Snapshots

extension EventLog {
    /// Starts restoring a log from a snapshot. Call `restore` for each chunk, oldest first, then
    /// check `isFullyRestored`.
    init(lastID: EventID, lastDroppedID: EventID) throws(DecodeError) {
        // Real ids are far below these bounds. Larger ones could overflow when incremented.
        guard lastID.index <= UInt64.max / 2, lastID.ordinal <= UInt32.max / 2,
            lastDroppedID <= lastID
        else {
            throw .invalid("event id out of range")
        }
        self.lastID = lastID
        self.lastDroppedID = lastDroppedID
        nextID = lastID.next
    }

    /// Adds the next chunk of a snapshot.
    mutating func restore(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        let chunk = try Chunk(checking: bytes)
        let previousID = chunks.last?.lastID ?? lastDroppedID
        guard previousID < chunk.firstID, chunk.lastID <= lastID else {
            throw .invalid("events out of order")
        }
        chunks.append(chunk)
        byteCount += chunk.bytes.count
        digest &+= chunk.digest
        guard byteCount <= Limits.eventLogBytes else { throw .tooLarge(byteCount) }
    }

    /// Whether all chunks have been restored.
    var isFullyRestored: Bool { (chunks.last?.lastID ?? lastDroppedID) == lastID }
}
