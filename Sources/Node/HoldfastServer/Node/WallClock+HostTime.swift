// Reads the host's wall clock. Sessions expire by their group's clock instead.

import NodeBasics
import Replica

extension WallClock {
    static func now() -> HostTime {
        HostTime(millisecondsSince1970: UInt64(max(0, microseconds() / 1_000)))
    }
}
