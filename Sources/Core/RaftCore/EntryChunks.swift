// Stores the entries of a log in memory, as a queue of fixed-size chunks.
//
// A flat array would block the event loop on a long log. It would move all entries when it grows,
// and free all entries that a snapshot covers in one step: 0.2 s for a million entries. Instead:
//
//   - The queue grows by one chunk at a time, so full chunks never move.
//   - Chunks that are removed from the front are set aside. `releaseSome` frees a few at a time.

/// A queue of entries, in the order of their indexes, accessed by their offset from the first one.
struct EntryChunks: Sendable {
    /// Each chunk has `Limits.chunkEntries` entries, except that the first lacks the `head` removed
    /// ones and the last may not be full yet.
    private var chunks: [[Entry]] = []
    /// The number of entries removed from the first chunk.
    private var head = 0
    private(set) var count = 0
    /// Dropped chunks whose memory is not freed yet.
    private var dropped: [[Entry]] = []

    init(_ entries: [Entry] = []) {
        for entry in entries { append(entry) }
    }

    var last: Entry? { chunks.last?.last }

    subscript(offset: Int) -> Entry {
        let (chunk, index) = locate(offset)
        return chunks[chunk][index]
    }

    /// Returns the chunk of the entry at `offset`, and its index in that chunk. An offset of
    /// `count` locates the next entry to append.
    private func locate(_ offset: Int) -> (chunk: Int, index: Int) {
        let position = offset + head
        let chunk = position / Limits.chunkEntries
        let index = position % Limits.chunkEntries
        return (chunk, chunk == 0 ? index - head : index)
    }

    /// Returns copies of the entries in `range`, which must be in bounds.
    func copy(_ range: Range<Int>) -> [Entry] {
        precondition(range.upperBound <= count)
        var copied: [Entry] = []
        copied.reserveCapacity(range.count)
        var offset = range.lowerBound
        while offset < range.upperBound {
            let (chunk, index) = locate(offset)
            let part = chunks[chunk][index...].prefix(range.upperBound - offset)
            copied += part
            offset += part.count
        }
        return copied
    }

    mutating func append(_ entry: Entry) {
        let (chunk, _) = locate(count)
        if chunk == chunks.count {
            chunks.append([])
            // The first chunk grows as it is filled, so that an empty log stays small.
            if chunk > 0 { chunks[chunk].reserveCapacity(Limits.chunkEntries) }
        }
        chunks[chunk].append(entry)
        count += 1
    }

    mutating func remove(from offset: Int) {
        precondition((0...count).contains(offset))
        let (chunk, index) = locate(offset)
        count = offset
        guard chunk < chunks.count else { return }
        chunks.removeSubrange((chunk + 1)...)
        chunks[chunk].removeSubrange(index...)
        if chunks[chunk].isEmpty { chunks.removeLast() }
        if chunks.isEmpty { head = 0 }
    }

    /// Drops the first entries. Whole chunks keep their memory until `releaseSome`.
    mutating func removeFirst(_ number: Int) {
        precondition((0...count).contains(number))
        let (chunk, index) = locate(number)
        head = (head + number) % Limits.chunkEntries
        count -= number
        dropped += chunks[..<chunk]
        chunks.removeFirst(chunk)
        if count == 0 {
            chunks = []
            head = 0
        } else {
            chunks[0].removeFirst(index)
        }
    }

    mutating func removeAll() { removeFirst(count) }

    /// Whether the memory of all dropped entries is freed.
    var isReleased: Bool { dropped.isEmpty }

    /// Frees some of the memory of dropped entries.
    mutating func releaseSome() {
        guard !dropped.isEmpty else { return }
        dropped.removeLast(min(Limits.chunksFreedPerTurnMax, dropped.count))
        if dropped.isEmpty { dropped = [] }
    }
}
