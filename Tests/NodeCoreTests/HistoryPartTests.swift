// Tests how the groups of a node divide the memory that their history may keep.

import Replica
import StateMachine
import Testing

@testable import NodeCore

@Suite("The parts of history")
struct HistoryPartTests {
    /// Returns what each group keeps of its events, if all together may keep 1,200 bytes.
    private func kept(_ events: [Int]) -> [Int] {
        let groups = events.map { bytes in
            var history = HistoryBytes()
            history.events = bytes
            return history
        }
        let whole = HistoryBytes(keptIn: 16 * 1_200)
        return events.indices.map { min(events[$0], whole.part(ofGroup: $0, among: groups).events) }
    }

    @Test(
        "the groups together keep the whole, however their history is spread",
        arguments: [
            ([5_000, 0, 0, 0], [1_200, 0, 0, 0]), ([900, 200, 50, 0], [900, 200, 50, 0]),
            ([900, 900, 900, 900], [300, 300, 300, 300]),
            ([900, 700, 320, 40], [420, 420, 320, 40]),
        ]
    )
    func parts(events: [Int], expected: [Int]) {
        #expect(kept(events) == expected)
        #expect(kept(expected) == expected, "a second cut takes no more")
    }
}
