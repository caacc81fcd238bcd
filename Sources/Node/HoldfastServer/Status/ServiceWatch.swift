// Keeps systemd's status line of a running node current, and feeds its watchdog while every event
// loop runs. A node without a quorum counts as alive, because a restart would not help.

import ClusterConfig
import ClusterStatus
import NIOConcurrencyHelpers
import NodeStorage
import RaftCore
import Requests
import Routing

struct ServiceWatch {
    private let context: NodeContext
    private let manager: ServiceManager
    /// The last tick of each reactor when the watchdog was last fed.
    private var ticks: [Instant]

    init(_ context: NodeContext, _ manager: ServiceManager) {
        self.context = context
        self.manager = manager
        ticks = context.meters.map { _ in .zero }
    }

    /// Reports until the task is cancelled.
    func run() async {
        guard manager.isPresent else { return }
        // A quarter of the time, so that one late round does not kill the node.
        let microseconds = min(1_000_000, max(10_000, (manager.watchdogMicroseconds ?? .max) / 4))
        var watch = self
        repeat {
            watch.report()
            // The watchdog expects a message in each interval. Cancellation ends the loop.
        } while (try? await Task.sleep(for: .microseconds(microseconds))) != nil
    }

    mutating func report() {
        manager.show(context.statusLine)
        let latest = context.meters.map { $0.counts.withLockedValue(\.lastTick) }
        guard manager.watchdogMicroseconds != nil, zip(latest, ticks).allSatisfy({ $0 != $1 })
        else { return }
        ticks = latest
        manager.alive()
    }
}

extension NodeContext {
    /// The node's state in a few words.
    var statusLine: String {
        guard !board.isStopping else { return "stopping" }
        let hasFailed = reloadStatus.withLockedValue { !$0.isSuccessful }
        return serviceState + (hasFailed ? "; the last reload failed, see the log" : "")
    }

    private var serviceState: String {
        if let reason = notMemberReason { return reason }
        let groups = board.directory.entries
        let leaderless = groups.count { $0.leader == nil }
        guard leaderless > 0 else { return "serving as \(localNode.name)" }
        return "no leader in \(leaderless) of \(groups.count) groups"
    }

    /// Why the node cannot be a working member now; `nil` if it can.
    var notMemberReason: String? {
        if users.access.stage.hasLeft { return "this node was removed from the cluster" }
        let awaited = awaitedNodes
        guard awaited.isEmpty else { return "the new cluster waits for \(awaited.names)" }
        return members.byID.isEmpty ? "waits for 'holdfast members add' or 'replace'" : nil
    }

    /// The nodes that have not agreed yet that the cluster is new.
    var awaitedNodes: [NodeConfiguration] {
        let missing = bootstrap?.missing ?? []
        return configuration.nodes.filter { missing.contains($0.id) }
    }
}
