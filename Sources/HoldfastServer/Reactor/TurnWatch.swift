// Measures the longest time for which a reactor has kept its processor from the start of one turn
// to that of the next. Processor time does not depend on what else the machine runs.

import Glibc
import RaftCore

struct TurnWatch {
    private var lastReading = Instant.zero
    private var usedMicroseconds: UInt64?

    /// Reading the processor time takes a system call, so short turns are measured together.
    private static let intervalMicroseconds: UInt64 = 2_000

    /// Returns the microseconds that this thread has used since the last result, if one is due.
    mutating func measure(at now: Instant) -> UInt64? {
        guard now.microseconds(since: lastReading) >= Self.intervalMicroseconds else { return nil }
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        let used = UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1_000
        defer {
            lastReading = now
            usedMicroseconds = used
        }
        return usedMicroseconds.map { used - min(used, $0) }
    }
}
