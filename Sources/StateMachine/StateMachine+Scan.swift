// SCAN over the string keys (not sessions). Keys are visited in the order of their bit-reversed
// hashes (see `HashIndex`), and a cursor is a position in that order. Resizing the table does not
// change the order, so a key that exists during the whole scan is returned exactly once.

extension StateMachine {
    /// Returns about `count` keys; `count` is capped at `Limits.scanCount`. A page ends at the end
    /// of a bucket, so it may have more keys. A page may be empty before the scan is complete.
    ///
    /// Start with cursor 0; the scan is complete when `next` is 0. A cursor of 2^32 or more gives
    /// an empty last page.
    package func scan(from cursor: UInt64, count: Int) -> ScanPage {
        guard var position = UInt32(exactly: cursor) else { return ScanPage(keys: [], next: 0) }
        let keyLimit = min(max(count, 1), Limits.scanCount)
        var keys: [Key] = []
        // As in Redis, visit at most ten buckets per requested key, so that a sparse table cannot
        // stall other requests.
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
