// Finds out what the hosts' clocks show. One of them may be wrong at any moment: set to local time
// instead of UTC, reset by a dead battery, or not yet synchronized. So nodes send each other their
// hosts' times, when they connect and every second.

package import RaftCore

/// A time of day by a host's clock. Nothing ends by it: it only decides a `DateOffset`.
package struct HostTime: Hashable, Comparable, Sendable {
    package let millisecondsSince1970: UInt64

    /// The limit leaves room to add any uptime.
    package init(millisecondsSince1970: UInt64) {
        self.millisecondsSince1970 = min(millisecondsSince1970, UInt64(Int64.max))
    }

    package static func < (left: HostTime, right: HostTime) -> Bool {
        left.millisecondsSince1970 < right.millisecondsSince1970
    }

    func advanced(by milliseconds: UInt64) -> HostTime {
        HostTime(millisecondsSince1970: millisecondsSince1970 + milliseconds)
    }

    package func milliseconds(since earlier: HostTime) -> UInt64 {
        max(self, earlier).millisecondsSince1970 - earlier.millisecondsSince1970
    }

    func difference(from other: HostTime) -> UInt64 {
        max(self, other).milliseconds(since: min(self, other))
    }
}

/// The true time is within `range`, if most hosts' clocks are right and have reported.
package struct HostsTime: Sendable {
    package enum Agreement: Sendable {
        /// At most half of the hosts have reported.
        case tooFew
        /// No majority is within the tolerance. `range` then covers all clocks.
        case disputed
        case agreed
    }

    package let agreement: Agreement
    private let range: ClosedRange<HostTime>
    private let own: HostTime
    private let readAt: Instant

    package init(
        _ agreement: Agreement,
        _ range: ClosedRange<HostTime>,
        own: HostTime,
        at now: Instant
    ) {
        (self.agreement, self.range, self.own, readAt) = (agreement, range, own, now)
    }

    /// Returns this host's time.
    package func own(at now: Instant) -> HostTime {
        own.advanced(by: now.milliseconds(since: readAt))
    }

    package func range(at now: Instant) -> ClosedRange<HostTime> {
        let elapsed = now.milliseconds(since: readAt)
        return range.lowerBound.advanced(by: elapsed)...range.upperBound.advanced(by: elapsed)
    }

    /// Returns the time in the range that is nearest to `time`.
    package func nearest(to time: HostTime, at now: Instant) -> HostTime {
        let range = range(at: now)
        return min(max(time, range.lowerBound), range.upperBound)
    }

    /// Whether most hosts agree, and `time` is off by so many milliseconds or more.
    package func outvotes(_ time: HostTime, by milliseconds: UInt64, at now: Instant) -> Bool {
        // A longer time since the comparison may be a leap of the uptime.
        agreement == .agreed && now.milliseconds(since: readAt) < HostClocks.tolerance
            && time.difference(from: nearest(to: time, at: now)) >= milliseconds
    }

    /// Returns this host's time, or the others' if they outvote it.
    package func corrected(at now: Instant) -> HostTime {
        let own = own(at: now)
        return outvotes(own, by: HostClocks.tolerance, at: now) ? nearest(to: own, at: now) : own
    }

    /// Returns the date to which a group must change; `nil` if `date` is right, or may be. Late
    /// reports make the other clocks seem behind, so a small error needs this host's clock too.
    func correction(of date: HostTime, at now: Instant) -> HostTime? {
        guard outvotes(date, by: HostClocks.precision, at: now),
            date.difference(from: corrected(at: now)) >= HostClocks.precision
        else { return nil }
        return nearest(to: own(at: now), at: now)
    }
}

/// Collects the times that peers report.
package struct HostClocks: Sendable {
    /// Clocks that differ by fewer milliseconds agree. It is far above network delays.
    package static let tolerance: UInt64 = 2_000
    /// A group's dates are corrected from this error on, and a host with it leads last.
    package static let precision: UInt64 = 500
    /// A report or a message may have been on its way for so long.
    static let delayMilliseconds: UInt64 = 100
    /// A node that was removed, or is down, loses its vote after this time.
    private static let reportMilliseconds: UInt64 = 60_000

    /// The latest report of each peer.
    private var reports: [(peer: NodeID, time: HostTime, receivedAt: Instant)] = []
    private var comparedAt = Instant.zero

    package init() {}

    package mutating func record(_ time: HostTime, of peer: NodeID, at now: Instant) {
        reports.removeAll {
            $0.peer == peer || now.milliseconds(since: $0.receivedAt) > Self.reportMilliseconds
        }
        // A cluster has at most `placedMembersMax` members, so more reports would only use memory.
        if reports.count < RaftCore.Limits.placedMembersMax { reports.append((peer, time, now)) }
    }

    /// `own` is this host's time, and `nodes` the known size of the cluster.
    package mutating func compare(with own: HostTime, at now: Instant, nodes: Int) -> HostsTime {
        // After a gap in this host's uptime, the ages of earlier reports may be wrong.
        if now.milliseconds(since: comparedAt) >= Self.tolerance {
            reports.removeAll { [comparedAt] in $0.receivedAt <= comparedAt }
        }
        comparedAt = now
        var times = [own]
        for report in reports {
            let age = now.milliseconds(since: report.receivedAt)
            if age <= Self.reportMilliseconds { times.append(report.time.advanced(by: age)) }
        }
        times.sort()
        // More hosts than `nodes` may have reported, if the known size is out of date. A majority
        // of `nodes` could then be a minority of the hosts.
        let majority = max(nodes, times.count) / 2 + 1
        let isAgreed = zip(times, times.dropFirst(majority - 1)).contains {
            $1.milliseconds(since: $0) < Self.tolerance
        }
        guard isAgreed else {
            let all = times[0]...times[times.count - 1]
            return HostsTime(times.count < majority ? .tooFew : .disputed, all, own: own, at: now)
        }
        // A majority has reached the first, and a majority has not passed the second.
        let (reached, unpassed) = (times[times.count - majority], times[majority - 1])
        let latest = max(unpassed, min(own, unpassed.advanced(by: Self.delayMilliseconds)))
        return HostsTime(.agreed, reached...latest, own: own, at: now)
    }
}
