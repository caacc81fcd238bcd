// Counts durations in buckets. From 4 microseconds to about four minutes, a bucket's width is at
// most 25% of its lower bound, so percentiles in that range are accurate to 25%.

package struct Histogram: Hashable, Sendable {
    /// Counts by bucket; empty before the first duration is added.
    package private(set) var counts: [UInt64] = []
    /// The sum of all durations, in microseconds.
    package private(set) var sum: UInt64 = 0

    /// Four buckets per power of two, up to about four minutes. The last bucket also holds all
    /// longer durations.
    private static let bucketCount = 108

    package init() {}

    package var count: UInt64 { counts.reduce(0, &+) }

    package mutating func add(microseconds: UInt64) {
        if counts.isEmpty { counts = Array(repeating: 0, count: Self.bucketCount) }
        counts[Self.bucket(of: microseconds)] += 1
        sum &+= microseconds
    }

    package mutating func add(_ other: Histogram) {
        guard !other.counts.isEmpty else { return }
        if counts.isEmpty { counts = Array(repeating: 0, count: Self.bucketCount) }
        for (bucket, count) in other.counts.enumerated() { counts[bucket] &+= count }
        sum &+= other.sum
    }

    /// Returns the bucket of a duration. Durations below 4 have one bucket each. Otherwise the
    /// highest bit selects the power of two, and the next two bits select the quarter.
    static func bucket(of microseconds: UInt64) -> Int {
        guard microseconds >= 4 else { return Int(microseconds) }
        let exponent = 63 - microseconds.leadingZeroBitCount
        let quarter = Int(microseconds >> UInt64(exponent - 2) & 3)
        return min((exponent - 1) * 4 + quarter, bucketCount - 1)
    }

    /// Returns the exclusive upper bound of a bucket, in microseconds.
    package static func end(of bucket: Int) -> UInt64 {
        guard bucket >= 4 else { return UInt64(bucket + 1) }
        return UInt64(5 + bucket % 4) << UInt64(bucket / 4 - 1)
    }

    /// The number of durations below each power of two, in microseconds, up to the first power that
    /// is above all of them.
    package var cumulativeBuckets: [(microseconds: UInt64, count: UInt64)] {
        var buckets: [(microseconds: UInt64, count: UInt64)] = []
        var cumulative: UInt64 = 0
        let total = count
        for (bucket, count) in counts.enumerated() where buckets.last?.count ?? 0 < total {
            cumulative &+= count
            let end = Self.end(of: bucket)
            if end.nonzeroBitCount == 1 { buckets.append((end, cumulative)) }
        }
        return buckets
    }

    /// Returns the upper bound, in microseconds, of the bucket that holds the quantile
    /// `thousandths` / 1000; 0 if the histogram is empty.
    package func permille(_ thousandths: UInt64) -> UInt64 {
        // The rank is `count * thousandths / 1000`, rounded up and split to avoid overflow.
        let rank = count / 1_000 * thousandths + (count % 1_000 * thousandths + 999) / 1_000
        var cumulative: UInt64 = 0
        for (bucket, count) in counts.enumerated() where count > 0 {
            cumulative &+= count
            if cumulative >= rank { return Self.end(of: bucket) }
        }
        return 0
    }

    /// Returns what was added since `earlier`. If a count or the sum has decreased, the node has
    /// restarted: then returns everything.
    package func since(_ earlier: Histogram) -> Histogram {
        guard !earlier.counts.isEmpty, !counts.isEmpty,
            zip(counts, earlier.counts).allSatisfy({ $0 >= $1 }), sum >= earlier.sum
        else { return self }
        var difference = self
        for (bucket, count) in earlier.counts.enumerated() { difference.counts[bucket] -= count }
        difference.sum -= earlier.sum
        return difference
    }
}

// MARK: Text

extension Histogram: InfoValue {
    /// The text in INFO: `sum=MICROSECONDS,BUCKET=COUNT,...`.
    var infoText: String {
        let buckets = counts.enumerated().filter { $0.element > 0 }
        return (["sum=\(sum)"] + buckets.map { "\($0.offset)=\($0.element)" })
            .joined(separator: ",")
    }

    /// Ignores unknown entries.
    init(infoText: Substring) {
        for (name, value) in InfoReply.fields(infoText) {
            guard let value = UInt64(value) else { continue }
            if name == "sum" {
                sum = value
            } else if let bucket = Int(name), 0..<Self.bucketCount ~= bucket {
                if counts.isEmpty { counts = Array(repeating: 0, count: Self.bucketCount) }
                counts[bucket] = value
            }
        }
    }
}
