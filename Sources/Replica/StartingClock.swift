// Determines the time of day at startup. The host's clock may be wrong: set to local time instead
// of UTC, reset by a dead battery, or not yet synchronized. A wrong timestamp in the log can end
// sessions permanently, so nodes exchange their host times when they connect:
//
//   - Until a majority of the hosts agree, the earliest known time is used, this host's included.
//     A time that is too early does not end existing sessions.
//   - Once a majority agrees, the time is settled. Later reports are ignored, so no peer can change
//     the time afterwards.
//
// The code is pure: clock readings are inputs.

import Keyspace
import RaftCore
import StateMachine

/// Collects the times that peers report until a majority agrees. Used by `SteadyClock`.
struct StartingClock {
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
    private(set) var isSettled = false

    /// Records that a peer's clock read `time` at `now`. Returns the time to use, or `nil` if the
    /// time was already settled. `own` is this host's time; `nodes` is the known cluster size.
    mutating func receive(
        _ time: MachineTime,
        from peer: NodeID,
        own: MachineTime,
        at now: Instant,
        nodes: Int
    ) -> MachineTime? {
        guard !isSettled else { return nil }
        reports.removeAll { $0.peer == peer }
        // A cluster has at most `placedMembersMax` members, so more reports would only use memory.
        if reports.count < RaftCore.Limits.placedMembersMax {
            reports.append(Report(peer: peer, time: time, receivedAt: now))
        }
        // This host's time comes first, so that it is preferred if a majority agrees with it.
        let times = [own] + reports.map { $0.time(at: now) }
        // More hosts than `nodes` may have reported, if the known size is out of date. A majority
        // of `nodes` could then be a minority of the hosts.
        let majority = max(nodes, times.count) / 2 + 1
        let agreed = times.first { candidate in
            let agreeing = times.count {
                $0.difference(from: candidate) < SteadyClock.differenceMax
            }
            return agreeing >= majority
        }
        isSettled = agreed != nil
        return agreed ?? times.min()
    }
}
