// The periodic work of a node, which its first reactor does for all: it watches the disk, its free
// space, the memory and the host's clock, and lets the disk and snapshot threads clean up.

import CAllocator
import ClusterConfig
import Logging
import NIOConcurrencyHelpers
import NodeBasics
import NodeCore
import NodeStorage
import Replica
import Routing
import Synchronization

final class Housekeeper {
    private let reactor: Reactor
    private var node: NodeContext { reactor.node }
    private var diskWatch: DiskWatch
    private var fitnessWatch = FitnessWatch()
    private var clockWatch = ClockWatch()
    private var levelWatch = LevelWatch()

    init(_ reactor: Reactor) {
        self.reactor = reactor
        let timing = reactor.node.configuration.timing
        diskWatch = DiskWatch(stallTicks: timing.diskStallTicks, stopTicks: timing.diskStopTicks)
    }

    func tick() {
        let ticks = reactor.ticks
        reactor.tickSentinels()
        watchDisk()
        fitnessWatch.tick(reactor, diskTicks: diskWatch.ticks)
        clockWatch.tick(reactor)
        watchMemory(at: ticks)
        if ticks % Limits.levelCheckTicks == 1 { levelWatch.check(reactor) }
        node.disk.continueCleaning()
        if ticks % Limits.spaceCheckTicks == 0 { watchSpace() }
        if ticks % Limits.bootstrapReminderTicks == 1 { logPendingBootstrap() }
        if ticks % Limits.publishTicks == 0 { watchCopies(at: ticks) }
        if ticks % Limits.snapshotSweepTicks == 0 { sweepSnapshots() }
    }

    private func watchDisk() {
        let timing = node.configuration.timing
        switch diskWatch.update(node.disk.position) {
        case nil: return
        case .stalled:
            node.logger.error(
                "disk write stalled; other nodes take over the waiting groups",
                metadata: [
                    "after-ms": "\(timing.diskStall)", "stops-after-ms": "\(timing.diskStop)",
                ]
            )
        case .recovered: node.logger.notice("the stalled disk write has ended")
        case .dead: fatal(DiskWatch.fatalReason(after: timing.diskStop))
        }
        node.board.isDiskStalled = diskWatch.isStalled
    }

    private func watchMemory(at ticks: Int) {
        var watch = node.memoryWatch.withLockedValue { $0 }
        watch.count(
            milliseconds: node.configuration.timing.tick,
            isSlowed: node.wasSlowed.exchange(false, ordering: .relaxed)
        )
        // A container can be resized.
        if ticks % Limits.hostMemoryTicks == 0 { watch.physicalBytes = HostLimits().bytes }
        if ticks % Limits.memoryCheckTicks == 1 {
            watch.check(limit: reactor.limits.memoryBytesMax, node.logger)
            watch.unusedBytes = allocator_unused_bytes()
        }
        node.memoryWatch.withLockedValue { $0 = watch }
    }

    private func sweepSnapshots() {
        let (directory, reactors) = (reactor.core.directory, reactor.reactors)
        node.snapshots.sweep { group in
            reactors[directory[group].reactor].notify(group) { $0.snapshotLost() }
        }
    }

    private func watchCopies(at ticks: Int) {
        let copies = node.copies
        if ticks % Limits.progressTicks == 0 { node.snapshots.perform { copies.store() } }
        guard copies.hasCopiedFiles,
            node.board.snapshot().allSatisfy({ $0.isAbsent || $0.leader != nil && !$0.isRepairing })
        else { return }
        node.snapshots.perform { copies.endRepair() }
    }

    private func watchSpace() {
        let largest = node.board.snapshot().lazy.map(\.memoryBytes).max() ?? 0
        node.space.expect(snapshotOf: largest)
        node.disk.checkSpace()
    }

    /// Logs which nodes a new cluster is still waiting for.
    private func logPendingBootstrap() {
        let awaited = node.awaitedNodes
        guard reactor.core.isBootstrapping, !awaited.isEmpty else { return }
        node.logger.notice(
            """
            this node is new: the cluster starts when all its nodes are connected and confirm that \
            they have met this node with no other disk
            """,
            metadata: ["missing": "\(awaited.names)"]
        )
    }
}
