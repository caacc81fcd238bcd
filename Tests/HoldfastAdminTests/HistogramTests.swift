// Tests recording durations in buckets, and the percentiles.

import Testing

@testable import ClusterStatus

@Suite("A histogram")
struct HistogramTests {
    @Test("assigns each duration to a bucket that ends at most a quarter above it")
    func buckets() {
        for microseconds: UInt64 in [0, 1, 3, 4, 5, 7, 8, 9, 1_000, 1_023, 1_024, 60_000_000] {
            var times = Histogram()
            times.add(microseconds: microseconds)
            let end = times.permille(500)
            #expect(microseconds < end && end <= microseconds + max(1, microseconds / 4 + 1))
        }
        var endless = Histogram()
        endless.add(microseconds: .max)
        #expect(endless.count == 1)
    }

    @Test("returns percentiles, and the durations added since an earlier state")
    func percentiles() {
        var times = Histogram()
        #expect(times.permille(990) == 0)
        for _ in 0..<990 { times.add(microseconds: 100) }
        let before = times
        for _ in 0..<10 { times.add(microseconds: 50_000) }
        #expect(times.permille(990) < 130)
        #expect(times.permille(991) > 50_000)
        #expect(times.since(before).count == 10)
        #expect(times.since(before).permille(1) > 50_000)
        // The node has restarted.
        #expect(before.since(times) == before)
    }

    @Test("is unchanged after a round trip through INFO")
    func text() {
        var times = Histogram()
        for microseconds: UInt64 in [1, 1, 700, 12_345, 90_000_000] {
            times.add(microseconds: microseconds)
        }
        #expect(Histogram(infoText: times.infoText[...]) == times)
        #expect(Histogram(infoText: "") == Histogram())
        #expect(Histogram(infoText: "sum=x,999=1,-1=4,3=") == Histogram())
    }

    @Test("counts the durations below each power of two")
    func powers() {
        var times = Histogram()
        for microseconds: UInt64 in [1, 3, 4, 9] { times.add(microseconds: microseconds) }
        let steps = times.cumulativeBuckets
        #expect(steps.map(\.microseconds) == [1, 2, 4, 8, 16])
        #expect(steps.map(\.count) == [0, 1, 2, 3, 4])
    }
}
