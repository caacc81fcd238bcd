// Records the latencies of many requests with a precision of one percent.

/// A log-linear histogram of latencies in microseconds.
package struct Latencies: Sendable {
    /// Buckets for each power of two.
    private static let bucketsPerDoubling = 128

    private var counts: [UInt64] = []
    package private(set) var count: UInt64 = 0
    package private(set) var longest: UInt64 = 0

    package init() {}

    package mutating func add(microseconds: UInt64) {
        let bucket = Self.bucket(of: microseconds)
        if bucket >= counts.count {
            counts += Array(repeating: 0, count: bucket + Self.bucketsPerDoubling - counts.count)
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

    /// Returns the latency in microseconds at `quantile` / 1000; 0 if there are no requests.
    package func permille(_ quantile: UInt64) -> UInt64 {
        let rank = max(1, (count * quantile + 999) / 1_000)
        var cumulative: UInt64 = 0
        for (bucket, count) in counts.enumerated() {
            cumulative += count
            if cumulative >= rank { return min(Self.upperBound(of: bucket), longest) }
        }
        return 0
    }

    private static func bucket(of time: UInt64) -> Int {
        // Each value below 256 has its own bucket. Larger values are bucketed by their eight most
        // significant bits.
        let shift = max(0, 56 - time.leadingZeroBitCount)
        return shift * bucketsPerDoubling + Int(time >> UInt64(shift))
    }

    private static func upperBound(of bucket: Int) -> UInt64 {
        guard bucket >= 2 * bucketsPerDoubling else { return UInt64(bucket) }
        let shift = UInt64(bucket / bucketsPerDoubling - 1)
        // The last bucket ends at the maximum value.
        return (UInt64(bucket % bucketsPerDoubling + bucketsPerDoubling + 1) << shift) &- 1
    }
}
