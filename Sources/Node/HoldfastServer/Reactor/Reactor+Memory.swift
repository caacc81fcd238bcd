// Measures the process for the `MemoryGovernor`, and executes the permissions that need a socket,
// a thread or the allocator.

import NIOConcurrencyHelpers
import NIOCore
import NodeCore
import NodeStorage
import Replica
import Synchronization

extension Reactor {
    func readProcess() -> ProcessReading {
        var reading = ProcessReading()
        reading.residentBytes = ProcessStatistics.residentBytes ?? 0
        (reading.hostBytes, reading.unusedBytes) = node.memoryWatch.withLockedValue {
            ($0.hostBytes, $0.unusedBytes)
        }
        reading.unwrittenBytes = node.snapshots.unwrittenBytes
        reading.spareDiskBytes = node.space.spare
        return reading
    }

    /// Called after each tick of the core.
    func usePermissions() {
        let permissions = core.memory.permissions
        if index == 0 {
            node.snapshots.isHurried.store(permissions.hurriesSnapshots, ordering: .relaxed)
        }
        if core.groups.contains(where: { $0?.replica.inspect { $0.isSlowed } == true }) {
            node.wasSlowed.store(true, ordering: .relaxed)
        }
        if permissions.movedBytes > 0 {
            defragmenter.tick(core.groups, bytesMax: permissions.movedBytes)
        }
    }

    func evict(_ client: ClientID, limit: Int) {
        let owner = reactors[client.reactor]
        owner.loop.execute { owner.connections[client.connection]?.evict(limit: limit) }
    }

    func runInBackground<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        serially: Bool,
        then finish: @escaping (Value) -> Void
    ) {
        Background.run(on: loop, serially: serially, work, then: finish)
    }

    func releaseInBackground(_ command: inout LongCommand?) {
        Background.release(&command, leaving: nil)
    }
}
