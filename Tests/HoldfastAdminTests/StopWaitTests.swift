// Tests when `holdfast can-stop --wait` gives up.

import HoldfastAdmin
import Testing

@Suite("Waiting to stop")
struct StopWaitTests {
    @Test("only a lasting outage ends the wait")
    func outage() {
        var wait = StopWait()
        let checks = [(0, true), (12, true), (18, false), (24, true), (36, true), (42, true)]
        let waits = checks.map { wait.isWorthWaiting(isOut: $1, after: .seconds($0)) }
        #expect(waits == [true, true, true, true, true, false])
    }
}
