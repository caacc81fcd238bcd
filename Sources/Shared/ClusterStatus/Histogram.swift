// Counts durations in buckets, whose width grows with the duration.

package struct Histogram: Hashable, Sendable {
    /// Counts by bucket, up to the last one that was used.
    package private(set) var counts: [UInt64] = []
    /// The sum of all durations, in microseconds.
    package private(set) var sum: UInt64 = 0
    /// Each power of two has 2^`bits` buckets.
    private var bits = 2
    /// The last bucket also holds all longer durations.
    private var lastBucket = 107

    /// Creates a histogram that is accurate to 25 %, up to about four minutes.
    package init() {}

    /// Accurate to 1 %, up to three days. It cannot be merged with the other kind, or sent in INFO.
    package static var fine: Histogram {
        var fine = Histogram()
        (fine.bits, fine.lastBucket) = (7, 4_095)
        return fine
    }

    package var count: UInt64 { counts.reduce(0, &+) }

    package mutating func add(microseconds: UInt64) {
        // The highest bit selects the power of two, and the next bits select the bucket in it.
        let shift = max(0, 63 - bits - microseconds.leadingZeroBitCount)
        add(1, to: min(shift << bits + Int(microseconds >> shift), lastBucket))
        sum &+= microseconds
    }

    package mutating func add(_ other: Histogram) {
        for (bucket, count) in other.counts.enumerated() { add(count, to: bucket) }
        sum &+= other.sum
    }

    private mutating func add(_ count: UInt64, to bucket: Int) {
        if bucket >= counts.count { counts += repeatElement(0, count: bucket + 1 - counts.count) }
        counts[bucket] &+= count
    }

    /// Returns the exclusive upper bound of a bucket, in microseconds.
    func end(of bucket: Int) -> UInt64 {
        let shift = max(0, bucket >> bits - 1)
        return UInt64(bucket - shift << bits + 1) << shift
    }

    /// The number of durations below each power of two, in microseconds, up to the first power that
    /// is above all of them.
    package var cumulativeBuckets: [(microseconds: UInt64, count: UInt64)] {
        var (buckets, cumulative) = ([(microseconds: UInt64, count: UInt64)](), UInt64(0))
        let total = count
        for bucket in 0...lastBucket where buckets.last?.count ?? 0 < total {
            if bucket < counts.count { cumulative &+= counts[bucket] }
            if end(of: bucket).nonzeroBitCount == 1 {
                buckets.append((end(of: bucket), cumulative))
            }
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
            if cumulative >= rank { return end(of: bucket) }
        }
        return 0
    }

    /// Returns what was added since `earlier`. If a count or the sum has decreased, the node has
    /// restarted: then returns everything.
    package func since(_ earlier: Histogram) -> Histogram {
        guard counts.count >= earlier.counts.count,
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
            } else if let bucket = Int(name), 0...lastBucket ~= bucket {
                add(value, to: bucket)
            }
        }
    }
}
