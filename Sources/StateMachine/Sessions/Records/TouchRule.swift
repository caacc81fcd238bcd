// Decides when a validation must record the use of a session (a touch) in the log.
//
// The idle timeout restarts with each use. A write for each use would make reads as expensive as
// writes, so uses are logged with a granularity g (1/16 of the idle timeout, at most a minute), and
// the deadline is
//
//     idle deadline = last logged touch + idle + g
//
// If the last touch is younger than g, a use is a pure read: the deadline is already later than
// `use + idle`. Otherwise the use logs a touch first. So the idle deadline is always between
// `use + idle` and `use + idle + g`. The rule reads only the record, so every leader makes the same
// decision.

package import Keyspace

package enum TouchRule {
    /// g: min(idle / 16, one minute), at least 1 ms.
    package static func granularity(idle: Milliseconds) -> Milliseconds {
        Milliseconds(max(1, min(idle.count / 16, Limits.touchGranularity.count)))
    }

    /// Returns when a session ends if it is not used after `lastTouch`.
    package static func deadline(lastTouch: MachineTime, idle: Milliseconds) -> MachineTime {
        lastTouch.advanced(by: span(idle: idle))
    }

    /// Returns how long a session lives after its last logged use.
    static func span(idle: Milliseconds) -> Milliseconds {
        idle.adding(granularity(idle: idle))
    }

    /// Whether a use at `now` must be logged.
    package static func isTouchDue(
        lastTouch: MachineTime,
        idle: Milliseconds,
        now: MachineTime
    ) -> Bool {
        now.duration(since: lastTouch) >= granularity(idle: idle)
    }
}
