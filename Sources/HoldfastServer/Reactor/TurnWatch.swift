// Measures the most that a reactor has worked from the start of one turn to that of the next: as
// processor time, and as counted `Steps`, which no other load on the host can raise.

import Glibc
import RaftCore

struct TurnWatch {
    private var lastReading = Instant.zero
    private var usedMicroseconds: UInt64?
    private var usedSteps = 0

    /// Reading the processor time takes a system call, so short turns are measured together.
    private static let intervalMicroseconds: UInt64 = 2_000

    /// Returns the work since the last result, if one is due. `steps` is the count since the start.
    mutating func measure(at now: Instant, steps: Int) -> (microseconds: UInt64, steps: Int)? {
        guard now.microseconds(since: lastReading) >= Self.intervalMicroseconds else { return nil }
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        let used = UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1_000
        defer {
            lastReading = now
            (usedMicroseconds, usedSteps) = (used, steps)
        }
        return usedMicroseconds.map { (used - min(used, $0), steps &- usedSteps) }
    }
}
