// Reads the host's wall clock. A leader writes timestamps into the Raft log, and uses this clock to
// decide when the next is due. Sessions expire by the logged time, so all replicas agree.

import Glibc
import Keyspace
import StateMachine

enum WallClock {
    /// Returns the milliseconds since 1970 by this host's clock.
    static func now() -> MachineTime {
        MachineTime(millisecondsSince1970: UInt64(max(0, microseconds() / 1_000)))
    }

    /// Microseconds since 1970, for TIME.
    static func microseconds() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Int64(time.tv_sec) * 1_000_000 + Int64(time.tv_nsec) / 1_000
    }
}
