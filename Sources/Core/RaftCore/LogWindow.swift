// Holds the part of a group's log that is in memory, and tracks how much of it is on the disk.
//
// Invariant: base.index <= durable <= submitted <= last.index.
//
//     entries                   state
//     ...base.index             compacted: covered by a snapshot, not in memory
//     (base.index, durable]     on the disk
//     (durable, submitted]      in the batch that is being written
//     (submitted, last.index]   waiting for the next batch
//
// Truncating the log at index i lowers `durable` and `submitted` below i. So a write that completes
// after the truncation cannot mark the replacement entries as durable.

/// A group's log in memory.
package struct LogWindow: Sendable {
    /// The position just before the first entry in memory; entries up to here are compacted.
    package private(set) var base: LogPosition
    private var entries: EntryChunks
    /// All entries up to here are on this node's disk.
    package private(set) var durable: LogIndex
    /// All entries up to here are on the disk or in the batch that is being written.
    package private(set) var submitted: LogIndex

    /// Creates a log from the entries read from the disk, all of them durable. `stored` continues
    /// `base` without a gap.
    package init(base: LogPosition, stored: [Entry]) {
        self.base = base
        entries = EntryChunks(stored)
        for (offset, entry) in stored.enumerated() {
            precondition(entry.index == base.index.advanced(by: offset + 1), "a gap in the log")
        }
        durable = stored.last?.index ?? base.index
        submitted = durable
    }

    package var last: LogPosition { entries.last?.position ?? base }

    package var count: Int { entries.count }

    /// The term of the entry at `index`; `nil` if this node does not know it.
    package func term(at index: LogIndex) -> Term? {
        if index == base.index { return base.term }
        guard index > base.index, index <= last.index else { return nil }
        return entries[offset(of: index)].term
    }

    package func contains(_ position: LogPosition) -> Bool {
        term(at: position.index) == position.term
    }

    package subscript(index: LogIndex) -> Entry {
        precondition(index > base.index)
        precondition(index <= last.index)
        return entries[offset(of: index)]
    }

    /// Returns the entries in `(start, end]`, limited to `countMax` entries and `bytesMax` bytes.
    /// The first entry is included even if it exceeds `bytesMax`.
    package func slice(
        after start: LogIndex,
        through end: LogIndex,
        countMax: Int = .max,
        bytesMax: Int = .max
    ) -> [Entry] {
        precondition(start >= base.index)
        let (first, limit) = offsets(after: start, through: end)
        guard first < limit else { return [] }
        var bytes = 0
        var stop = first
        while stop < limit, stop - first < countMax {
            bytes += entries[stop].payloadBytes
            if bytes > bytesMax, stop > first { break }
            stop += 1
        }
        return entries.copy(first..<stop)
    }

    /// The payload size of the entries in `(start, end]`.
    package func payloadBytes(after start: LogIndex, through end: LogIndex) -> Int {
        precondition(start >= base.index)
        let (first, limit) = offsets(after: start, through: end)
        guard first < limit else { return 0 }
        return (first..<limit).reduce(0) { $0 + entries[$1].payloadBytes }
    }

    package mutating func append(_ entry: Entry) {
        precondition(entry.index == last.index.next)
        precondition(entry.term >= last.term, "terms never decrease in a log")
        entries.append(entry)
    }

    /// Removes all entries from `index` on (Raft section 5.3: a follower's conflicting suffix).
    package mutating func truncate(from index: LogIndex) {
        precondition(index > base.index)
        guard index <= last.index else { return }
        entries.remove(from: offset(of: index))
        durable = min(durable, index.previous)
        submitted = min(submitted, index.previous)
    }

    /// The entries that are not in any batch yet.
    package var unsubmitted: [Entry] { slice(after: submitted, through: last.index) }

    /// Removes the entries up to `index`, which a durable snapshot covers. All of them must be
    /// durable here, too, or the stored log would get a gap. Their memory is freed gradually by
    /// `releaseSome`.
    package mutating func compact(through index: LogIndex) {
        precondition(index >= base.index)
        precondition(index <= durable)
        guard let term = term(at: index) else {
            preconditionFailure("durable entries are in the log")
        }
        entries.removeFirst(index.distance(from: base.index))
        base = LogPosition(term: term, index: index)
    }

    /// Restarts the log after a durable snapshot of a leader that covers everything up to
    /// `position`. If the log contains that entry, the entries after it stay (Raft figure 13, step
    /// 6); if not, "discard the entire log" (step 7).
    package mutating func restart(at position: LogPosition) {
        precondition(position.index > base.index)
        if contains(position) {
            entries.removeFirst(position.index.distance(from: base.index))
        } else {
            entries.removeAll()
            durable = position.index
            submitted = position.index
        }
        base = position
        durable = max(durable, position.index)
        submitted = max(submitted, position.index)
    }

    /// Whether the memory of all compacted entries is freed.
    package var isReleased: Bool { entries.isReleased }

    /// Frees some of the memory of compacted entries. Called by each `RaftNode.flush`.
    package mutating func releaseSome() { entries.releaseSome() }

    /// Records that the unsubmitted entries are being written.
    package mutating func markSubmitted() { submitted = last.index }

    /// Marks the entries of the batch in flight as durable, except any that were truncated since.
    package mutating func markDurable() { durable = max(durable, submitted) }

    /// Returns the last position at or before `index` with a term of at most `term`, or `base` if
    /// no entry in memory qualifies. If two logs conflict at `index`, this is the highest position
    /// at which they can match.
    package func lastPosition(atOrBefore index: LogIndex, termAtMost term: Term) -> LogPosition {
        var candidate = min(index, last.index)
        while candidate > base.index {
            let position = entries[offset(of: candidate)].position
            if position.term <= term { return position }
            candidate = candidate.previous
        }
        return base
    }

    /// The offsets of the present entries in `(start, end]`: the first, and one past the last.
    private func offsets(after start: LogIndex, through end: LogIndex) -> (first: Int, limit: Int) {
        (offset(of: start.next), min(offset(of: min(end, last.index)) + 1, entries.count))
    }

    /// The offset of the entry at `index` in `entries`. Not checked against the bounds.
    private func offset(of index: LogIndex) -> Int {
        Int(index.rawValue) - Int(base.index.rawValue) - 1
    }
}
