// Continues a time that is ahead of the right one. Logged time cannot go back, and if it stood
// still, no session or lock would expire. So it runs at 15/16 of the real speed.

import Keyspace
import RaftCore

struct SlowClock: Sendable {
    private var start: (time: MachineTime, at: Instant)?
    private var last = (reference: MachineTime.zero, at: Instant.zero)
    /// How far the reference has advanced since `start`, without its steps back.
    private var allowed: UInt64 = 0
    private(set) var time = MachineTime.zero

    /// Runs no faster than `reference` or the monotonic clock, so that a timeout can elapse early
    /// only while both run fast.
    mutating func advance(to now: Instant, beside reference: MachineTime) {
        defer { last = (reference, now) }
        guard let start else { return }
        let step =
            reference > last.reference
            ? reference.duration(since: last.reference).count
            : now.milliseconds(since: last.at) * 15 / 16
        allowed += min(step, .max - allowed)
        let elapsed = min(allowed, now.milliseconds(since: start.at) * 15 / 16)
        time = start.time.advanced(by: Milliseconds(elapsed))
        // What one clock has gained on the other must not be spent much later, as a jump.
        if now.milliseconds(since: start.at) >= 1_000 { (self.start, allowed) = ((time, now), 0) }
    }

    /// Continues from this time, unless the clock has reached it already.
    mutating func raise(to new: MachineTime) {
        if new > time { (start, time, allowed) = ((new, last.at), new, 0) }
    }
}
