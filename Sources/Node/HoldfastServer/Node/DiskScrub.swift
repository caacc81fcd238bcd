// Removes erased, deleted and expired data from this node's files, once in each
// `snapshot.interval`:
//
//     1. Each group writes a snapshot. One at a time, because each pins its state meanwhile.
//     2. Each group drops the log that this snapshot covers, with the trailing entries.
//     3. The older snapshots are deleted, and the journal overwrites its obsolete data.
//
// It keeps nothing on the disk, so the first round comes soon after each start.

import ClusterConfig
import Logging
import NIOCore
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Routing

struct DiskScrub {
    let context: NodeContext
    let reactors: [Reactor]

    private struct Stalled: Error {}

    /// Lets a node catch up after its start, and a full disk be mended after a failed round.
    private static let shortPause = Duration.seconds(600)
    /// Far above the lag of a healthy follower.
    private static let followerTime = Duration.seconds(60)
    /// Far above the time for a group's snapshot, and for the scrub of a journal.
    private static let stepTimeout = Duration.seconds(3_600)

    private var interval: Duration { .milliseconds(context.configuration.snapshot.interval) }

    func run() async {
        var pause = min(interval, Self.shortPause)
        // The sleep throws when the node stops.
        while (try? await Task.sleep(for: pause)) != nil {
            do {
                try await runRound()
                context.logger.info("erased data has left the disk")
                pause = interval
            } catch is Stalled where !Task.isCancelled {
                context.logger.warning(
                    "erased data is still on the disk: check its free space. The node will retry"
                )
                pause = min(interval, Self.shortPause)
            } catch {
                return
            }
        }
    }

    private func runRound() async throws {
        var marks: [GroupID: LogIndex] = [:]
        for group in (0..<context.configuration.groupCount).map({ GroupID(UInt16($0)) }) {
            let index = try await change(group) { replica in
                replica.requestSnapshot(through: replica.applied)
                return replica.applied
            }
            guard let index else { continue }
            marks[group] = index
            try await wait(for: group, toReach: index) { $0.raft.snapshot.position.index >= index }
        }
        // Lets the followers get the entries that their leader is about to drop.
        try await Task.sleep(for: min(interval / 10, Self.followerTime))
        for (group, index) in marks {
            try await wait(for: group, toReach: index) { replica in
                defer { replica.purgeLog(through: index) }
                return replica.raft.hasPurged(through: index)
            }
        }
        context.disk.startScrubbing()
        try await wait { !context.disk.isScrubbing }
        guard await context.snapshots.removeSnapshots(before: marks) else { throw Stalled() }
    }

    /// Runs `body` on the group's reactor. Returns `nil` while the node drops the group.
    private func change<Result: Sendable>(
        _ id: GroupID,
        _ body: @escaping @Sendable (inout Replica) -> Result
    ) async throws -> Result? {
        let reactor = reactors[context.board.directory[id].reactor]
        return try await reactor.loop.submit {
            let group = reactor.core[id]
            guard !group.isDropping else { return nil }
            defer { reactor.core.markDirty(group) }
            return body(&group.replica)
        }.get()
    }

    /// A group that has moved to other nodes meanwhile is empty here, and needs nothing.
    private func wait(
        for group: GroupID,
        toReach index: LogIndex,
        _ isDone: @escaping @Sendable (inout Replica) -> Bool
    ) async throws {
        try await wait { try await change(group) { $0.applied < index || isDone(&$0) } ?? true }
    }

    private func wait(until isDone: () async throws -> Bool) async throws {
        let end = ContinuousClock.now + Self.stepTimeout
        while try await !isDone() {
            guard .now < end else { throw Stalled() }
            // A round is rare and not urgent, so the reactors and the disk send no signal for it.
            try await Task.sleep(for: .milliseconds(100))
        }
    }
}
