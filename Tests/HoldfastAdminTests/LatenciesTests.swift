// Tests the latencies of a load test.

import ClusterStatus
import Testing

@testable import HoldfastAdmin

@Suite("Latencies")
struct LatenciesTests {
    @Test("are precise to one percent, also after merging", arguments: 0..<8)
    func percentiles(seed: UInt64) {
        var random = seed
        var (left, right) = (LoadResult(), LoadResult())
        var times: [UInt64] = []
        for number in 0..<5_000 {
            random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            let time = (random >> 26) >> (random >> 58 & 31)
            times.append(time)
            if number.isMultiple(of: 3) {
                left.add(.reads, microseconds: time)
            } else {
                right.add(.reads, microseconds: time)
            }
        }
        left.add(right)
        times.sort()
        #expect(left[.reads].all.count == 5_000)
        #expect(left[.reads].longest == times.last)
        for share: UInt64 in [1, 10, 500, 990, 999, 1_000] {
            let time = times[Int(share) * 5 - 1]
            let found = left[.reads].permille(share)
            #expect(found >= time && found - time <= time / 100, "\(share) of 1000")
        }
    }

    @Test("are zero without requests")
    func empty() {
        #expect(LoadResult()[.reads].permille(500) == 0)
    }
}
