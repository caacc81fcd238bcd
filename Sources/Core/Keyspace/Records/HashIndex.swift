// Maps hashes to record ids, by linear hashing (Litwin, 1980). An entry holds a record id and 32
// bits of hash; the caller compares the keys, which are in the records.
//
// There are n buckets, and 2^L is the smallest power of two that is at least n. A key is in bucket
// `hash mod 2^L` or, if that bucket does not exist yet, in `hash mod 2^(L-1)`.
//
// The table grows and shrinks by one bucket at a time, so there is no rehashing pause. If the load
// is too high, an insertion adds a bucket and splits one other, of at most about 32 entries. If the
// load is too low, a removal merges the last bucket back.
//
// SCAN: the *position* of an entry is its hash with the bits reversed. A bucket with b significant
// bits holds exactly the positions of one aligned interval of length 2^(32-b); splitting halves an
// interval and merging joins two. A scan walks the positions upwards, so an entry that stays in the
// index during the whole scan is returned exactly once, however the table grows or shrinks.

/// A record's number in its table.
package typealias RecordID = UInt32

package struct HashIndex: Sendable {
    package struct Entry: Sendable {
        package var hash: UInt32
        package var record: RecordID
    }

    private var buckets = PagedArray<[Entry]>()
    package private(set) var count = 0

    /// A bucket is split above this mean load; 16 entries of 8 bytes are two cache lines.
    private static let loadToSplit = 16
    /// Well below half of `loadToSplit`, so that a fluctuating count does not cause alternating
    /// splits and merges.
    private static let loadToMerge = 4

    package init() { buckets.append([]) }

    package var bucketCount: Int { buckets.count }

    /// Returns the bucket that may contain `hash`; compare `Entry.hash` first, then the key.
    @inline(__always)
    package func candidates(for hash: UInt32) -> [Entry] {
        buckets[bucketNumber(of: hash)]
    }

    package mutating func insert(_ record: RecordID, hash: UInt32) {
        buckets[bucketNumber(of: hash)].append(Entry(hash: hash, record: record))
        count += 1
        if count > buckets.count * Self.loadToSplit { split() }
    }

    /// Removes an entry, which must exist.
    package mutating func remove(_ record: RecordID, hash: UInt32) {
        let number = bucketNumber(of: hash)
        let position = buckets[number].firstIndex { $0.record == record }
        guard let position else { preconditionFailure("a record is missing from its index") }
        let last = buckets[number].removeLast()
        if position < buckets[number].count { buckets[number][position] = last }
        count -= 1
        if buckets.count > 1, count < buckets.count * Self.loadToMerge { merge() }
    }

    /// Copies the chosen buckets to new memory, and returns their size. They share the allocator's
    /// slabs with the records, and would keep every slab that the records have left.
    package mutating func relocate(
        _ range: Range<Int>,
        where isChosen: (UnsafeRawBufferPointer) -> Bool
    ) -> Int {
        var bytes = 0
        for number in range.clamped(to: 0..<buckets.count) {
            let old = buckets[number]
            guard old.capacity > 0, old.withUnsafeBytes(isChosen) else { continue }
            var copy: [Entry] = []
            copy.reserveCapacity(old.capacity)
            old.withUnsafeBufferPointer { copy.append(contentsOf: $0) }
            buckets[number] = copy
            bytes += old.capacity * MemoryLayout<Entry>.stride
        }
        return bytes
    }

    /// Returns all entries of bucket `number`, for checks and statistics.
    package func bucket(_ number: Int) -> [Entry] { buckets[number] }

    /// Returns the bucket of `hash`: `hash mod 2^L`, or `mod 2^(L-1)` while that bucket does not
    /// exist.
    @inline(__always)
    package func bucketNumber(of hash: UInt32) -> Int {
        let mask = highMask
        let number = Int(hash) & mask
        return number < buckets.count ? number : number & (mask >> 1)
    }

    /// 2^L - 1, where 2^L is the smallest power of two that is at least the number of buckets.
    @inline(__always)
    private var highMask: Int {
        let bits = Int.bitWidth - (buckets.count - 1).leadingZeroBitCount
        return (1 << bits) - 1
    }

    /// Returns the bucket that `number` (at least 1) was split from: `number` without its highest
    /// bit.
    private func parentBucket(of number: Int) -> Int {
        number & ~(1 << (Int.bitWidth - 1 - number.leadingZeroBitCount))
    }

    private mutating func split() {
        let added = buckets.count
        let source = parentBucket(of: added)
        let bit = UInt32(1) << UInt32(Int.bitWidth - 1 - added.leadingZeroBitCount)
        var (remaining, moved): ([Entry], [Entry]) = ([], [])
        remaining.reserveCapacity(Self.loadToSplit)
        moved.reserveCapacity(Self.loadToSplit)
        for entry in buckets[source] {
            if entry.hash & bit == 0 { remaining.append(entry) } else { moved.append(entry) }
        }
        buckets[source] = remaining
        buckets.append(moved)
    }

    private mutating func merge() {
        let last = buckets.removeLast()
        buckets[parentBucket(of: buckets.count)].append(contentsOf: last)
    }
}

extension HashIndex {
    /// A step of a scan. `next` is the position to continue from: 0 at the end, as at the start.
    package struct ScanStep {
        var entries: [Entry]
        package var next: UInt32
    }

    /// Returns one bucket's entries at or after position `cursor`, and the position after that
    /// bucket.
    package func scan(from cursor: UInt32) -> ScanStep {
        let number = bucketNumber(of: cursor.bitReversed)
        let bits = significantBits(of: number)
        let length = UInt64(1) << UInt64(32 - bits)
        let start = UInt64(cursor) & ~(length - 1)
        let entries = buckets[number].filter { $0.hash.bitReversed >= cursor }
        // The end of the last interval is 2^32; its low 32 bits are 0, which means "done".
        return ScanStep(entries: entries, next: UInt32(truncatingIfNeeded: start + length))
    }

    /// Returns how many low bits of a hash select bucket `number`: L, or L - 1 before its split.
    private func significantBits(of number: Int) -> Int {
        let bits = Int.bitWidth - (buckets.count - 1).leadingZeroBitCount
        guard bits > 0 else { return 0 }
        let half = 1 << (bits - 1)
        return number >= half || number + half < buckets.count ? bits : bits - 1
    }
}

extension UInt32 {
    var bitReversed: UInt32 {
        var value = byteSwapped
        value = (value >> 4) & 0x0f0f_0f0f | (value & 0x0f0f_0f0f) << 4
        value = (value >> 2) & 0x3333_3333 | (value & 0x3333_3333) << 2
        value = (value >> 1) & 0x5555_5555 | (value & 0x5555_5555) << 1
        return value
    }
}
