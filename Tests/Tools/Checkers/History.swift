// The history of client operations, as the checkers need it. The simulator and the chaos scripts
// both produce it.
//
// One operation is one *attempt*: a retry is a separate operation, since each attempt can take
// effect on its own. Times are in nanoseconds, on a clock that all clients share.

/// One attempt of one client.
package struct Operation<Call: Sendable, Reply: Sendable>: Sendable {
    /// The client's number. Used only in reports and per-client checks.
    package var process: Int
    /// When the call was sent.
    package var callTime: UInt64
    /// When the operation ended, usually with the reply. `nil` if unknown: it may have taken effect
    /// at any time after `callTime`, or never.
    package var returned: UInt64?
    package var call: Call
    /// `nil` if there was no reply, or if any reply is possible.
    package var reply: Reply?

    package init(process: Int, called: UInt64, call: Call) {
        self.process = process
        self.callTime = called
        self.call = call
    }

    /// Creates an operation that took effect by `returned`, with an unknown reply.
    package init(process: Int, called: UInt64, returned: UInt64, call: Call) {
        precondition(returned >= called, "an end before its call")
        self.process = process
        self.callTime = called
        self.returned = returned
        self.call = call
    }

    package init(process: Int, called: UInt64, returned: UInt64, call: Call, reply: Reply) {
        precondition(returned >= called, "a reply before its call")
        self.process = process
        self.callTime = called
        self.returned = returned
        self.call = call
        self.reply = reply
    }

    /// The latest time at which it may have taken effect.
    var latestEffectTime: UInt64 { returned ?? .max }
}

/// The result of a check.
package enum Verdict: Equatable, Sendable {
    case valid
    /// No order of the operations explains the replies. The string describes the violation.
    case broken(String)
    /// The search reached its limit without a result.
    case undecided

    package var isBroken: Bool { if case .broken = self { true } else { false } }
}

/// The maximum difference between the clocks of the tested system and the clock of the history.
package struct ClockBounds: Hashable, Sendable {
    /// The maximum error of any clock that stamps an entry, in nanoseconds, including rounding.
    package var spread: UInt64
    /// From this time on there are no faults: everything that expired more than `lateBy` ago must
    /// be gone.
    package var settled: UInt64
    /// The maximum delay between the expiry of a record and its removal, once faults have stopped.
    package var lateBy: UInt64

    package init(spread: UInt64, settled: UInt64 = .max, lateBy: UInt64 = 0) {
        self.spread = spread
        self.settled = settled
        self.lateBy = lateBy
    }

    /// Returns the earliest and latest expiry time of a record created within `interval` with the
    /// given `lifetime`.
    func end(after lifetime: UInt64, within interval: Window) -> Window {
        Window(
            from: saturatingSubtract(saturatingAdd(interval.from, lifetime), spread),
            to: saturatingAdd(saturatingAdd(interval.to, lifetime), spread)
        )
    }

    /// Whether a record that ends within `window` may have expired for an operation that took
    /// effect at `latest` or earlier.
    func mayHaveExpired(_ window: Window, by latest: UInt64) -> Bool {
        saturatingAdd(latest, spread) >= window.from
    }

    /// Whether the record must have expired for an operation called at `called`, if the leader
    /// first advances the state machine's time to its own clock.
    func mustHaveExpired(_ window: Window, at called: UInt64) -> Bool {
        saturatingSubtract(called, spread) >= window.to
    }

    /// Whether the record must have expired even for a plain read, which does not advance the state
    /// machine's time.
    func mustBeRemoved(_ window: Window, at called: UInt64) -> Bool {
        called >= settled && saturatingSubtract(called, lateBy) >= saturatingAdd(window.to, spread)
    }
}

/// A time that is only known to be within a range.
package struct Window: Hashable, Sendable {
    package var from: UInt64
    package var to: UInt64

    package init(from: UInt64, to: UInt64) {
        self.from = from
        self.to = to
    }

    /// Returns the bounds on the earlier of the two times.
    func earlier(_ other: Window?) -> Window {
        guard let other else { return self }
        return Window(from: min(from, other.from), to: min(to, other.to))
    }

    /// Returns the window shifted later by `duration`.
    func advanced(by duration: UInt64) -> Window {
        Window(from: saturatingAdd(from, duration), to: saturatingAdd(to, duration))
    }
}

/// Adds, saturating at the maximum.
func saturatingAdd(_ left: UInt64, _ right: UInt64) -> UInt64 {
    let (sum, overflow) = left.addingReportingOverflow(right)
    return overflow ? .max : sum
}

/// Subtracts, saturating at 0. `UInt64.max` means "never" and is returned unchanged.
func saturatingSubtract(_ left: UInt64, _ right: UInt64) -> UInt64 {
    left == .max ? .max : left - min(left, right)
}
