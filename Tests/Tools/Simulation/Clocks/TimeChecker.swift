// Judges a group's logged times by true time. Every session, key, lock, mark and grace period ends
// when the logged time has advanced by its duration, so it compares all pairs of entries:
//
//     always                    never faster than the hosts' clocks run, however they are set
//     outside an emergency      at least 7/8 of the real speed, and all of it under one leader
//     at a handover within one  may regain two seconds by which its dates are behind
//                               may count a leap of an uptime as far as most clocks confirm it
//     after all lost the time   it steps to a date between the earliest clock and that of most
//
// An "emergency" is a time in which the nodes that agree are no majority. If the leader's clocks
// have stood still, the time that it has lost may be made up at once. So may what a slow leader
// loses while its successor hears nothing.

import Replica

struct TimeChecker {
    /// An entry. Its errors are milliseconds ahead of true time.
    struct Stamp {
        let trueTime: Int
        let error: Int
        let dateError: Int
    }

    /// What has happened since the last entry.
    struct Interval {
        var isStart: Bool
        var handovers: Int
        var hadEmergency: Bool
        /// The longest pause of a leader that has started the time. Its reports may be so old.
        var startersPause = 0
        /// The sum of the leaps of uptimes that a new leader's time may include.
        var leaps = 0
        /// From the error of the earliest clock to that of most.
        var clockErrors: ClosedRange<Int>
    }

    /// For the delays of messages, in milliseconds.
    static let slack = 120

    private let areMostRight: Bool
    /// The worst drift of a monotonic clock.
    private let permille: Int
    private(set) var last: Stamp?
    /// A higher error would end something early, in thousandths of a millisecond.
    private var errorMax = 0
    /// For how long clocks have stood still since the last entry.
    var stopped = 0
    private var lost = 0

    init(areMostRight: Bool, driftPermille: Int) {
        (self.areMostRight, permille) = (areMostRight, driftPermille)
    }

    mutating func recordSilence(of duration: Int) { lost += duration * permille / 1_000 }

    /// Returns the violation.
    mutating func check(_ stamp: Stamp, after interval: Interval) -> String? {
        defer { (last, stopped) = (stamp, 0) }
        let previous = last ?? Stamp(trueTime: 0, error: 0, dateError: 0)
        let (elapsed, gain) = (stamp.trueTime - previous.trueTime, stamp.error - previous.error)
        let margin = elapsed * permille / 1_000 + Self.slack
        guard last != nil, !interval.isStart else {
            errorMax = 1_000 * stamp.error
            let dateError = previous.dateError + gain
            let lossMax =
                margin + (interval.handovers > 1 ? elapsed / 8 : 0) + interval.startersPause
            if dateError < interval.clockErrors.lowerBound - lossMax, !interval.hadEmergency {
                return "the time starts \(-dateError) ms behind"
            }
            let isEarly = gain > margin && dateError > interval.clockErrors.upperBound + margin
            return areMostRight && isEarly ? "the time starts \(dateError) ms ahead" : nil
        }
        lost += min(stopped, max(0, -gain))
        let lossMax = margin + (interval.handovers > 0 ? elapsed / 8 : 0)
        if !interval.hadEmergency, -gain > lossMax { return "the time loses \(-gain) ms" }
        // A new leader allows a tenth of a second for the delays of messages.
        errorMax += elapsed * permille + interval.handovers * 100_000
        if interval.hadEmergency, interval.handovers > 0 {
            // If no voter knows the time exactly, it follows the hosts, whose clocks count as
            // agreeing within the tolerance. That makes up for what an earlier outage has lost.
            errorMax += 1_000 * min(max(0, -previous.dateError), Int(HostClocks.tolerance))
            // If no other voter has kept the time, a leap looks the same as a pause.
            let confirmed = max(0, interval.clockErrors.upperBound - previous.dateError)
            errorMax += 1_000 * min(interval.leaps, confirmed)
        }
        let early = stamp.error - errorMax / 1_000
        errorMax = min(errorMax, 1_000 * stamp.error)
        return areMostRight && early > Self.slack + lost ? "timeouts end \(early) ms early" : nil
    }
}
