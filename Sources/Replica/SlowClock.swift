// Continues a time that is ahead of the right one. Logged time cannot go back, and if it stood
// still, no session or lock would expire. So it runs at 15/16 of the real speed.

import Keyspace
import RaftCore

struct SlowClock: Sendable {
    private var start: (time: MachineTime, at: Instant)?

    func time(at now: Instant) -> MachineTime {
        guard let start else { return .zero }
        return start.time.advanced(by: Milliseconds(now.milliseconds(since: start.at) * 15 / 16))
    }

    /// Continues from this time, unless the clock has reached it already.
    mutating func raise(to new: MachineTime, at now: Instant) {
        if new > time(at: now) { start = (new, now) }
    }
}
