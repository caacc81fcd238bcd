// SCAN over the string keys (not sessions). A cursor is a position in hash order (see `HashIndex`),
// so a key that exists during the whole scan is returned exactly once, however the table grows or
// shrinks.

extension SessionMachine {
    /// Returns about `count` keys; `count` is capped at `Limits.scanCount`. A bucket is never
    /// split, so there may be more keys. A page may be empty before the scan is complete.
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
