// Measures the most that a reactor has worked from the start of one turn to that of the next: as
// processor time, and as counted `Steps`, which no other load on the host can raise.

import Glibc
import NodeBasics
import RaftCore

struct TurnWatch {
    private(set) var longest = (microseconds: UInt64(0), steps: 0)
    private var lastReading = Instant.zero
    private var usedMicroseconds: UInt64?
    private var usedSteps: Int?

    /// Reading the processor time takes a system call, so short turns are timed together. Their
    /// steps are never added up: those are upper bounds, and can stand for almost no time.
    private static let intervalMicroseconds: UInt64 = 2_000

    /// Ends a turn, and returns whether `longest` has grown. `steps` is the count since the start.
    mutating func endTurn(at now: Instant, steps: Int) -> Bool {
        let before = longest
        longest.steps = max(longest.steps, steps &- (usedSteps ?? steps))
        usedSteps = steps
        if now.microseconds(since: lastReading) >= Self.intervalMicroseconds {
            let used = UInt64(readMicroseconds(of: CLOCK_THREAD_CPUTIME_ID))
            let turn = used - min(used, usedMicroseconds ?? used)
            longest.microseconds = max(longest.microseconds, turn)
            (lastReading, usedMicroseconds) = (now, used)
        }
        return longest != before
    }
}
