// The clock for durations, including leader leases and the time during which followers refuse to
// vote. CLOCK_BOOTTIME continues while the host is suspended: a lease must have expired when a
// leader wakes up, since the other nodes may have elected a new leader.

import Glibc
package import RaftCore

package enum MonotonicClock {
    /// Returns the nanoseconds since the host started.
    package static func now() -> Instant {
        var time = timespec()
        // This cannot fail: Linux has had this clock since 2.6.39, and the pointer is valid.
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Instant(UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
    }
}
