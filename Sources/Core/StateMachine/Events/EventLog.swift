// Keeps the latest `SessionEvent`s of one shard group, oldest first, in chunks of a few kilobytes.
// The oldest are dropped by a size limit and by their age. If a reader asks for dropped events,
// `batch(after:)` returns `nil`, so that the caller can report the gap.
//
// From level 6 on, an old chunk is thinned out instead, so that its rare events stay for searches:
//
//     chunks   | signs of theft, changes | also moves, new devices, refusals | all events |
//                                                                lastDroppedID ^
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
    /// The number and the size of the chunks up to there.
    private(set) var thinnedCount = 0
    private var thinnedBytes = 0
    var keepsRareEvents = false
    /// The id of the next event. `zero` means "before the first event", so no event gets it.
    private var nextID = EventID(index: 0, ordinal: 1)

    static var bytesMax: Int { Limits.eventLogBytes + Limits.eventLogBytes / 4 }

    /// Starts numbering events for the Raft entry at `index`. If `index` is not above that of the
    /// last event, numbering continues after that event, so ids always increase.
    mutating func startNumbering(forEntryAt index: UInt64) {
        nextID = index > lastID.index ? EventID(index: index, ordinal: 0) : lastID.next
    }

    /// Assigns the next id to `event` and stores it, dropping old chunks if the log is full.
    mutating func append(_ event: SessionEvent) {
        let hasSpace =
            chunks.count > thinnedCount
            && chunks[chunks.count - 1].bytes.count < Limits.eventChunkBytes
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
        if byteCount - thinnedBytes > Limits.eventLogBytes { trim(to: .max) }
    }

    private mutating func beginChunk(at time: MachineTime) {
        var bytes: [UInt8] = []
        // With space for a usual last event. An array that doubles could end half empty.
        bytes.reserveCapacity(Limits.eventChunkBytes + 512)
        chunks.append(Chunk(firstID: nextID, lastID: nextID, bytes: bytes, firstTime: time))
    }

    /// Leaves at most so many bytes. A fifth of them is for rare events, and half of that for the
    /// signs, which frequent moves must not displace.
    mutating func trim(to bytes: Int) {
        guard keepsRareEvents else {
            while byteCount > min(bytes, Limits.eventLogBytes) { dropOldestChunk() }
            return
        }
        let (all, rare) = (min(bytes, Self.bytesMax), min(bytes, Self.bytesMax) / 5)
        while byteCount - thinnedBytes > min(Limits.eventLogBytes, all - min(thinnedBytes, rare)) {
            lastDroppedID = chunks[thinnedCount].lastID
            thin(thinnedCount, to: EventTopic.rare)
        }
        while thinnedBytes > rare {
            let signs = chunks[..<thinnedCount].prefix { $0.topics & ~EventTopic.signs == 0 }
            if signs.reduce(0, { $0 + $1.bytes.count }) > rare / 2 {
                dropOldestChunk()
            } else {
                thin(signs.count, to: EventTopic.signs)
            }
        }
    }

    /// Keeps these topics of a chunk, in the previous chunk if that has space.
    private mutating func thin(_ number: Int, to topics: UInt128) {
        let all = chunks[number].topics & topics == 0 ? [] : chunks[number].events
        let kept = all.filter { EventTopic($0.kind, reason: $0.reason).bit & topics != 0 }
        if kept.isEmpty {
            remove(number)
        } else if number > 0, chunks[number - 1].bytes.count < Limits.eventChunkBytes {
            replace(number - 1, with: (chunks[number - 1].events + kept)[...])
            remove(number)
        } else {
            replace(number, with: kept[...])
        }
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
        lastDroppedID = max(lastDroppedID, events[kept - 1].id)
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
        log.keepsRareEvents = keepsRareEvents
        for events in chunks[..<thinnedCount].lazy.map({ $0.events }) {
            let kept = events.filter(isKept)
            if !kept.isEmpty { log.append(Chunk(kept[...])) }
        }
        for event in chunks[thinnedCount...].lazy.flatMap(\.events) where isKept(event) {
            log.nextID = event.id
            log.append(event)
        }
        return log
    }

    private mutating func replace(_ number: Int, with events: ArraySlice<SessionEvent>) {
        let (old, new) = (chunks[number], Chunk(events))
        chunks[number] = new
        subtract(old, at: number)
        add(new)
    }

    private mutating func dropOldestChunk() {
        lastDroppedID = max(lastDroppedID, chunks[0].lastID)
        remove(0)
    }

    private mutating func append(_ chunk: Chunk) {
        chunks.append(chunk)
        add(chunk)
    }

    private mutating func remove(_ number: Int) { subtract(chunks.remove(at: number), at: number) }

    private mutating func add(_ chunk: Chunk) {
        byteCount += chunk.bytes.count
        digest &+= chunk.digest
        guard chunk.lastID <= lastDroppedID else { return }
        (thinnedCount, thinnedBytes) = (thinnedCount + 1, thinnedBytes + chunk.bytes.count)
    }

    private mutating func subtract(_ chunk: Chunk, at number: Int) {
        byteCount -= chunk.bytes.count
        digest &-= chunk.digest
        guard number < thinnedCount else { return }
        (thinnedCount, thinnedBytes) = (thinnedCount - 1, thinnedBytes - chunk.bytes.count)
    }
}

extension EventLog.Chunk {
    fileprivate init(_ events: ArraySlice<SessionEvent>) {
        var writer = ByteWriter(capacity: Limits.eventChunkBytes)
        var index: UInt64 = 0
        for event in events {
            event.encode(into: &writer, as: event.id, after: index)
            index = event.id.index
        }
        guard let chunk = try? Self(checking: writer.bytes[...]) else {
            preconditionFailure("decoded events are valid")
        }
        self = chunk
    }

    /// All events. Decoding cannot fail: the bytes were written here, or checked when a snapshot
    /// was read.
    fileprivate var events: [SessionEvent] {
        var reader = ByteReader(bytes)
        var events: [SessionEvent] = []
        while let event = try? SessionEvent(from: &reader, after: events.last?.id.index ?? 0) {
            events.append(event)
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
        let isThinned = keepsRareEvents && chunk.lastID <= lastDroppedID
        let previousID = max(chunks.last?.lastID ?? .zero, isThinned ? .zero : lastDroppedID)
        guard previousID < chunk.firstID, chunk.lastID <= lastID else {
            throw .invalid("events out of order")
        }
        append(chunk)
        guard byteCount - thinnedBytes <= Limits.eventLogBytes, byteCount <= Self.bytesMax else {
            throw .tooLarge(byteCount)
        }
    }

    /// Whether all chunks have been restored.
    var isFullyRestored: Bool { max(chunks.last?.lastID ?? .zero, lastDroppedID) == lastID }
}
