// Reads the host's wall clock, which may jump. `MonotonicClock` measures durations.

import Glibc

package enum WallClock {
    /// Microseconds since 1970.
    package static func microseconds() -> Int64 { Int64(readMicroseconds(of: CLOCK_REALTIME)) }
}

/// Reads one of the kernel's clocks.
package func readMicroseconds(of clock: CInt) -> Int {
    var time = timespec()
    clock_gettime(clock, &time)
    return time.tv_sec * 1_000_000 + time.tv_nsec / 1_000
}
