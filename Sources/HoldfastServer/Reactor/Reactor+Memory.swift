// Shares the limit on memory among the groups of all reactors. Each group reports what it uses
// after its turn, and learns before the next what the others use.

import ClusterConfig
import Replica
import Synchronization

extension Reactor {
    /// Returns `nil` if nothing limits the group.
    func memoryLimit(of group: LocalGroup) -> MemoryLimit? {
        guard limits.memoryBytesMax > 0 || group.hasFullVoter else { return nil }
        var limit = MemoryLimit(
            bytes: limits.memoryBytesMax,
            usedByOthers: node.memoryUse.load(ordering: .relaxed) - group.countedBytes,
            isReachedElsewhere: group.hasFullVoter
        )
        limit.snapshotBacklog = node.snapshotBacklog.load(ordering: .relaxed)
        limit.groupCount = groups.count
        return limit
    }

    func countMemory(of group: LocalGroup) {
        let (bytes, backlog) = group.replica.inspect { ($0.memoryUse, $0.snapshotBacklog) }
        if bytes != group.countedBytes {
            node.memoryUse.add(bytes - group.countedBytes, ordering: .relaxed)
            group.countedBytes = bytes
        }
        if backlog != group.countedBacklog {
            node.snapshotBacklog.add(backlog - group.countedBacklog, ordering: .relaxed)
            group.countedBacklog = backlog
        }
    }
}
