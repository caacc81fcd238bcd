// Finds the time on which most hosts agree. One host's clock may be wrong at any moment: set to
// local time instead of UTC, reset by a dead battery, or not yet synchronized. So nodes send each
// other their hosts' times, when they connect and every few seconds.
//
// The code is pure: clock readings are inputs.

import Keyspace
import RaftCore
import StateMachine

/// Collects the times that peers report. Used by `SteadyClock`.
struct HostClocks {
    private struct Report {
        var peer: NodeID
        var time: MachineTime
        var receivedAt: Instant

        /// The present time of the peer's clock.
        func time(at now: Instant) -> MachineTime {
            time.advanced(by: Milliseconds(now.milliseconds(since: receivedAt)))
        }
    }

    /// The latest report of each peer.
    private var reports: [Report] = []
    /// Whether a majority agreed at the last report.
    private(set) var isAgreed = false

    /// A node that was removed, or is down, loses its vote after this time.
    private static let reportMilliseconds: UInt64 = 60_000

    /// Records that a peer's clock read `time` at `now`. Returns the majority's time, or else the
    /// earliest, which ends no session. `own` is this host's; `nodes` is the known cluster size.
    mutating func receive(
        _ time: MachineTime,
        from peer: NodeID,
        own: MachineTime,
        at now: Instant,
        nodes: Int
    ) -> MachineTime {
        reports.removeAll {
            $0.peer == peer || now.milliseconds(since: $0.receivedAt) > Self.reportMilliseconds
        }
        // A cluster has at most `placedMembersMax` members, so more reports would only use memory.
        if reports.count < RaftCore.Limits.placedMembersMax {
            reports.append(Report(peer: peer, time: time, receivedAt: now))
        }
        // This host's time comes first, so that it is preferred if a majority agrees with it.
        let times = [own] + reports.map { $0.time(at: now) }
        // More hosts than `nodes` may have reported, if the known size is out of date. A majority
        // of `nodes` could then be a minority of the hosts.
        let majority = max(nodes, times.count) / 2 + 1
        func common(within tolerance: Milliseconds) -> MachineTime? {
            times.first { one in times.count { $0.difference(from: one) < tolerance } >= majority }
        }
        let agreed =
            common(within: SteadyClock.tolerance) ?? common(within: SteadyClock.differenceMax)
        isAgreed = agreed != nil
        return agreed ?? times.reduce(own, min)
    }
}
