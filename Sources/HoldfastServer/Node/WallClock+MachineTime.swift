// Reads the host's wall clock. A leader writes timestamps into the Raft log, and uses this clock to
// decide when the next is due. Sessions expire by the logged time, so all replicas agree.

import Keyspace
import NodeBasics
import StateMachine

extension WallClock {
    /// Returns the milliseconds since 1970 by this host's clock.
    static func now() -> MachineTime {
        MachineTime(millisecondsSince1970: UInt64(max(0, microseconds() / 1_000)))
    }
}
