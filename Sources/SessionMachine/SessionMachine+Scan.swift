// SCAN over the plain values. A cursor is a position in hash order (see `HashIndex`), so a key that
// exists during the whole scan is returned exactly once, however the table grows or shrinks.

extension SessionMachine {
    /// Returns the next keys from `cursor` on: about `count` of them, in whole buckets.
    ///
    /// Cursors are 0 at the start and at the end, and below 2^32 in between; other cursors find
    /// nothing.
    package func scan(from cursor: UInt64, count: Int) -> ScanPage {
        guard var position = UInt32(exactly: cursor) else { return ScanPage(keys: [], next: 0) }
        let keyLimit = min(max(count, 1), Limits.scanCount)
        var keys: [Key] = []
        // As in Redis, a call ends early in a sparse table instead of blocking the group.
        for _ in 0..<keyLimit * 10 {
            let step = values.scan(from: position)
            for entry in step.entries where !isExpired(entry.record) {
                keys.append(Key(ValueLayout.key(of: records.payload(entry.record))))
            }
            position = step.next
            if position == 0 || keys.count >= keyLimit { break }
        }
        return ScanPage(keys: keys, next: UInt64(position))
    }
}

/// A page of a scan.
package struct ScanPage: Equatable, Sendable {
    package var keys: [Key]
    /// The cursor of the next page; 0 after the last.
    package var next: UInt64
}
