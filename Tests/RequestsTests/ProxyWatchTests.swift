// Tests when a proxy's write counts as delayed. The simulator tests what follows from that.

import Testing

@testable import Requests

@Suite
struct ProxyWatchTests {
    @Test(
        "a freeze counts each time, and a lasting change of the clocks once",
        arguments: [
            ([1, 200, 3], []), ([0, 5_000, 1, 5_000], [1, 3]), ([0, 900, 901, 902], [1]),
            ([-900, -899, 0], [2]),
        ] as [([Int], [Int])]
    )
    func delays(lags: [Int], delayed: [Int]) {
        var watch = ProxyWatch()
        let found = lags.indices.filter { watch.isDelayed(lag: lags[$0], patience: 250) }
        #expect(found == delayed)
    }
}
