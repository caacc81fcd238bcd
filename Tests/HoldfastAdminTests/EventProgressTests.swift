// Tests the condition on which `audit follow --once` and `session events --once` stop.

import HoldfastAdmin
import Testing

@Suite("The progress of an event reader")
struct EventProgressTests {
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
