// Records the latencies of many requests with a precision of one percent.

package struct Latencies: Sendable {
    /// Buckets for each power of two.
    private static let steps = 128

    private var counts: [UInt64] = []
    package private(set) var count: UInt64 = 0
    package private(set) var longest: UInt64 = 0

    package init() {}

    package mutating func add(microseconds: UInt64) {
        let bucket = Self.bucket(of: microseconds)
        if bucket >= counts.count {
            counts += Array(repeating: 0, count: bucket + Self.steps - counts.count)
        }
        counts[bucket] += 1
        count += 1
        longest = max(longest, microseconds)
    }

    package mutating func add(_ other: Latencies) {
        if counts.count < other.counts.count {
            counts += Array(repeating: 0, count: other.counts.count - counts.count)
        }
        for (bucket, count) in other.counts.enumerated() { counts[bucket] += count }
        count += other.count
        longest = max(longest, other.longest)
    }

    /// Returns the latency in microseconds at quantile `share` / 1000; 0 if there are no requests.
    package func permille(_ share: UInt64) -> UInt64 {
        let wanted = max(1, (count * share + 999) / 1_000)
        var below: UInt64 = 0
        for (bucket, count) in counts.enumerated() {
            below += count
            if below >= wanted { return min(Self.last(of: bucket), longest) }
        }
        return 0
    }

    private static func bucket(of time: UInt64) -> Int {
        // Each value below 256 has its own bucket. Larger values are bucketed by their eight most
        // significant bits.
        let dropped = max(0, 56 - time.leadingZeroBitCount)
        return dropped * steps + Int(time >> UInt64(dropped))
    }

    private static func last(of bucket: Int) -> UInt64 {
        guard bucket >= 2 * steps else { return UInt64(bucket) }
        let dropped = UInt64(bucket / steps - 1)
        // The last bucket ends at the maximum value.
        return (UInt64(bucket % steps + steps + 1) << dropped) &- 1
    }
}
