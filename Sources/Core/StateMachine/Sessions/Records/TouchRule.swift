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
//
// A touch makes its validation wait for the disks. So younger uses are logged ahead of need, in
// batches (`Uses`) on which no reply depends. Only a use after a pause of about g then waits.

package import Keyspace

package struct TouchRule: Equatable {
    /// Zero if the session has no idle timeout.
    let idle: Milliseconds
    /// The g that the policy requests, in seconds; zero for none.
    let interval: UInt16

    /// A record has both in one word: 1 u8 | interval u16 | idle u40, or else only `idle`. No
    /// request can ask for a timeout that reaches the highest byte.
    private static let idleBits: UInt64 = 40

    package init(idle: Milliseconds, interval: UInt16 = 0) {
        self.idle = idle
        self.interval = 1..<1 << Self.idleBits ~= idle.count ? interval : 0
    }

    init(word: UInt64) {
        let hasInterval = word >> 56 == 1
        idle = Milliseconds(hasInterval ? word % (1 << Self.idleBits) : word)
        interval = hasInterval ? UInt16(truncatingIfNeeded: word >> Self.idleBits) : 0
    }

    var word: UInt64 {
        interval == 0 ? idle.count : 1 << 56 | UInt64(interval) << Self.idleBits | idle.count
    }

    /// g, at least 1 ms. A policy can raise it to a quarter of the idle timeout.
    package var granularity: Milliseconds {
        let usual = max(1, min(idle.count / 16, Limits.touchGranularity.count))
        return Milliseconds(max(usual, min(idle.count / 4, UInt64(interval) * 1_000)))
    }

    /// How long a session lives after its last logged use.
    var span: Milliseconds { idle.adding(granularity) }

    /// Returns when a session ends if it is not used after `lastTouch`; `nil` for never.
    package func deadline(lastTouch: MachineTime) -> MachineTime? {
        idle == .zero ? nil : lastTouch.advanced(by: span)
    }

    /// Whether a use at `now` must be logged.
    package func isTouchDue(lastTouch: MachineTime, now: MachineTime) -> Bool {
        idle > .zero && now.duration(since: lastTouch) >= granularity
    }

    /// Whether a use at `now` belongs into a batch.
    func isWorthLogging(lastTouch: MachineTime, now: MachineTime) -> Bool {
        idle > .zero
            && now.duration(since: lastTouch).count
                >= min(granularity.count / 4, Limits.touchGranularity.count)
    }
}
