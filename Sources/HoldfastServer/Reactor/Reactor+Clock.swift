// Maintains the time of day that a reactor writes into the logs of the groups it leads. Compares
// this time with the other nodes' clocks, and warns the operator if the host's clock deviates.

import Keyspace
import Logging
import RaftCore
import Replica
import StateMachine

extension Reactor {
    /// Logs a warning when this host's clock begins to differ from the time by which sessions
    /// expire.
    func watchClock() {
        let wall = WallClock.now()
        // The process may have been paused since the last turn; that is not a clock step.
        clock.read(wall: wall, at: MonotonicClock.now())
        let isSkewed = clock.time.difference(from: wall) >= SteadyClock.differenceMax
        defer { isClockSkewed = isSkewed }
        guard isSkewed, !isClockSkewed else { return }
        node.logger.warning(
            clock.isFollowingNodes
                ? """
                the machine's clock differs from those of the other nodes: sessions expire by \
                theirs. Correct the clock that is wrong, and this node follows its own again
                """
                : """
                the machine's clock was set: sessions expire by one that follows it slowly. If the \
                new time is right, and the other nodes have it, restart this node to use it at once
                """,
            metadata: [
                "ahead-ms": "\(wall.duration(since: clock.time).count)",
                "behind-ms": "\(clock.time.duration(since: wall).count)",
            ]
        )
    }

    /// Records a peer's clock reading, which arrived at `now`.
    func receive(_ time: MachineTime, from peer: NodeID, at now: Instant) {
        clock.receive(time, from: peer, wall: WallClock.now(), at: now, nodes: members.count)
    }
}
