// Tests the measurement behind `longest_turn_steps`.

import RaftCore
import Testing

@testable import HoldfastServer

@Suite("The longest turn")
struct TurnWatchTests {
    @Test("the steps of short turns are not added up, and those of a long one are all counted")
    func steps() {
        var (watch, now, total) = (TurnWatch(), Instant.zero.advanced(by: 1_000_000_000), 0)
        func turn(steps: Int) -> Bool {
            (now, total) = (now.advanced(by: 80_000), total + steps)
            return watch.endTurn(at: now, steps: total)
        }
        for _ in 0..<100 { _ = turn(steps: 8_000_000) }
        #expect(watch.longest.steps == 8_000_000)
        #expect(turn(steps: 200_000_000))
        #expect(watch.longest.steps == 200_000_000)
    }
}
