// Tests the pace of `holdfast can-stop --wait`.

import HoldfastAdmin
import Testing

@Suite("Waiting to stop")
struct StopTurnsTests {
    @Test("two nodes never check within two seconds of each other")
    func turns() {
        for now in stride(from: Int64(1_800_000_000_000), to: 1_800_000_012_000, by: 333) {
            let pauses = (0..<5).map { StopTurns(rank: $0, of: 5).pause(atMilliseconds: now) }
                .sorted()
            #expect(
                pauses[0] > .zero
                    && zip(pauses, pauses.dropFirst()).allSatisfy { $1 - $0 == .seconds(2) }
            )
        }
    }

    @Test("only a lasting outage ends the wait")
    func outage() {
        var turns = StopTurns(rank: 0, of: 3)
        let checks = [(0, true), (12, true), (18, false), (24, true), (36, true), (42, true)]
        let waits = checks.map { turns.isWorthWaiting(isOut: $1, after: .seconds($0)) }
        #expect(waits == [true, true, true, true, true, false])
    }
}
