// Tests the condition on which `audit follow --once` and `session events --once` stop, and the
// time since which a list of handles is complete.

import HoldfastAdmin
import Sealing
import Testing

@Suite("The progress of an event reader")
struct EventProgressTests {
    @Test("a list never claims to be complete for a time whose events may have expired")
    func completeSince() throws {
        let day: Int64 = 86_400
        let now = try #require(CreationTime(unixSeconds: 100 * day))
        func since(_ days: [Int64]) -> Int64 {
            let times = days.map { $0 * day * 1_000 }
            return EventProgress.completeSince(oldestEvents: times, now: now).unixSeconds
        }
        #expect(since([80, 90]) == 90 * day + 1)
        #expect(since([70]) == 71 * day + 1)
        let late = EventProgress.completeSince(
            oldestEvents: [90_000 * day],
            secondsBehind: 7,
            now: now
        )
        #expect(late.unixSeconds == 90 * day + 8)
        #expect(since([]) == now.unixSeconds)
    }

    @Test("a reader reaches a position only when it does so in every group")
    func everyGroup() {
        let end = "c1f.120-3.98-0"
        for cursor in [end, "c1f.120-4.98-0", "c1f.1000-0.99-0"] {
            #expect(EventProgress.hasReached(end, at: cursor), "\(cursor)")
        }
        for cursor in ["c1f.120-2.98-0", "c1f.500-0.97-9", "c2f.500-0.500-0", "c1f.500-0", "0"] {
            #expect(!EventProgress.hasReached(end, at: cursor), "\(cursor)")
        }
    }
}
