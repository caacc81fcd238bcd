// Provides the timestamps that a leader logs.
//
// Logged time never goes back and expiration is permanent. So if the host's clock were used
// directly, a brief jump a month ahead would end every session.
//
// This clock has a target: the host's time, unless that differs from the last time on which most
// hosts have agreed (`HostClocks`). While they disagree at startup, it is the earliest of theirs.
//
// At first the clock jumps to its target. It becomes steady once a majority agrees on the time, or
// its node leads a group and so logs the time. From then on it converges gradually:
//
//   - If the target is ahead, the clock runs at double speed. It gains one second per second, so a
//     wrong host clock ends sessions early by at most the duration of the fault.
//   - If the target is behind, the clock runs a little slower (`SlowClock`).
//
// The code is pure: clock readings are inputs.

package import Keyspace
package import RaftCore
import StateMachine

/// A time of day that, once steady, neither goes back nor follows jumps of the host's clock.
package struct SteadyClock {
    /// Clocks that differ by less than this agree. It is far above network delays.
    static let tolerance = Milliseconds.seconds(2)
    /// The same if no majority is that close. It is small compared with a session's lifetime.
    package static let differenceMax = Milliseconds.seconds(60)

    package private(set) var time: MachineTime
    /// The time that this clock converges on, as of the last reading.
    package private(set) var target: MachineTime
    /// The monotonic time of the last reading.
    private var readAt: Instant
    private var hosts = HostClocks()
    /// The time that `hosts` chose from the nodes' reports, and when.
    private var clusterTime: (time: MachineTime, at: Instant)?
    private var slowest = SlowClock()
    /// Whether the clock follows the other nodes' time instead of the host's.
    package private(set) var isFollowingNodes = false
    /// Whether the clock no longer jumps.
    package private(set) var isSteady = false

    /// Creates a clock. `wall` is the host's time at `now` of the monotonic clock.
    package init(startingAt wall: MachineTime, _ now: Instant) {
        time = wall
        target = wall
        readAt = now
        slowest.advance(to: now, beside: wall)
    }

    /// Advances the clock to `now`, which is not before the last reading.
    package mutating func read(wall: MachineTime, at now: Instant) {
        let elapsed = now.milliseconds(since: readAt)
        if isSteady { slowest.raise(to: time) }
        // The remainder of less than a millisecond counts in the next reading.
        readAt = readAt.advanced(by: elapsed * 1_000_000)
        target = targetTime(wall: wall, at: now)
        isFollowingNodes = target.difference(from: wall) >= Self.tolerance
        slowest.advance(to: now, beside: target)
        guard isSteady else {
            time = target
            return
        }
        let limit = time.advanced(by: Milliseconds(2 * elapsed))
        time = max(slowest.time, min(target, limit))
    }

    private func targetTime(wall: MachineTime, at now: Instant) -> MachineTime {
        guard let clusterTime else { return wall }
        let elapsed = now.milliseconds(since: clusterTime.at)
        let target = clusterTime.time.advanced(by: Milliseconds(elapsed))
        // Ignore the host's clock until this clock is steady: it could cause a jump.
        return isSteady && target.difference(from: wall) < Self.tolerance ? wall : target
    }

    /// Records that a peer's clock read `time` at `now`, when this host's read `wall`. `nodes` is
    /// the known cluster size. Call this for every report, since a peer may correct its clock.
    package mutating func receive(
        _ time: MachineTime,
        from peer: NodeID,
        wall: MachineTime,
        at now: Instant,
        nodes: Int
    ) {
        let target = hosts.receive(time, from: peer, own: wall, at: now, nodes: nodes)
        // A single peer must not affect a clock that sessions already depend on.
        guard hosts.isAgreed || !isSteady else { return }
        clusterTime = (target, now)
        isFollowingNodes = target.difference(from: wall) >= Self.tolerance
        guard hosts.isAgreed, !isSteady else { return }
        self.time = target
        self.target = target
        readAt = max(readAt, now)
        slowest.advance(to: readAt, beside: target)
        isSteady = true
    }

    /// Records that the time is being logged: from now on the clock does not jump.
    package mutating func markSteady() { isSteady = true }

    /// Advances a lagging clock to a timestamp from a log, but never past the time it converges on:
    /// a wrong timestamp in one group's log must not spread to other groups.
    package mutating func catchUp(to time: MachineTime) {
        self.time = max(self.time, min(time, target))
    }
}
