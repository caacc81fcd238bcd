// Tests when a followed backup may say that the cluster has stopped.

import Testing

@testable import HoldfastAdmin

@Suite("The progress of a followed backup")
struct CopyProgressTests {
    private typealias Request = (result: CopyProgress.Result, time: ClosedRange<Int>)

    /// The second of two groups falls silent in time; the first gets these answers.
    private func hasStopped(_ requests: [Request], at now: Int = 10_000) -> Bool {
        var progress = CopyProgress(groupCount: 2)
        progress.record(.current, of: 1, during: now - 400...now - 300)
        progress.record(.silent, of: 1, during: now - 100...now)
        for request in requests { progress.record(request.result, of: 0, during: request.time) }
        return progress.hasClusterStopped(at: now)
    }

    @Test("the cluster has stopped only if every group was current just before its silence")
    func stopped() {
        let (current, silent): (Request, Request) = ((.current, 0...10), (.silent, 200...2_200))
        #expect(hasStopped([current, silent, (.silent, 3_000...5_000)]))
        #expect(!hasStopped([silent]) && !hasStopped([current]))
        #expect(!hasStopped([current, (.behind, 200...1_900), (.silent, 2_000...2_100)]))
        #expect(
            !hasStopped([current, silent, (.refused, 3_000...3_010), (.silent, 4_000...4_010)])
        )
    }

    @Test("a follower that was frozen cannot tell what the cluster did meanwhile")
    func frozen() {
        #expect(!hasStopped([(.current, 0...10), (.silent, 200...9_000)]))
        let early: [Request] = [(.current, 0...10), (.silent, 200...210)]
        #expect(hasStopped(early + [(.silent, 3_200...3_210)]))
        #expect(!hasStopped(early + [(.silent, 3_300...3_310), (.silent, 4_000...4_010)]))
        #expect(!hasStopped(early, at: 60_000))
        #expect(!hasStopped(early + [(.silent, 59_000...59_010)], at: 60_000))
    }

    @Test("the copy is complete until the earliest request that found a group current")
    func complete() {
        var progress = CopyProgress(groupCount: 2)
        progress.record(.current, of: 0, during: 100...900)
        #expect(progress.completeAt == nil)
        progress.record(.current, of: 1, during: 500...510)
        progress.record(.behind, of: 0, during: 1_000...1_010)
        #expect(progress.completeAt == 100)
    }
}
