// Shares the limit on memory among the groups of all reactors. Each group reports what it uses
// after its turn, and learns before the next what the others use. The same goes for the limits of
// applications.

import ClusterConfig
import Keyspace
import NIOConcurrencyHelpers
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests
import StateMachine
import Synchronization

extension Reactor {
    func limitMemory(of group: LocalGroup) {
        group.replica.memoryLimit = memoryLimit(of: group)
        updateQuotas(of: group)
    }

    /// Returns `nil` if nothing limits the group.
    private func memoryLimit(of group: LocalGroup) -> MemoryLimit? {
        guard limits.memoryBytesMax > 0 || group.hasFullVoter else { return nil }
        var limit = MemoryLimit(
            bytes: limits.memoryBytesMax,
            usedByOthers: node.memoryUse.load(ordering: .relaxed) - group.countedBytes,
            isReachedElsewhere: group.hasFullVoter
        )
        limit.logRoom = logRoom
        limit.machineRoom = machineRoom - LogBudget.machineBytes(forLimit: limit.bytes) / 16
        limit.freeableBytes = node.freeableBytes.load(ordering: .relaxed)
        return limit
    }

    private var logRoom: LogRoom { logBudget.room(backlog: node.backlog.load(ordering: .relaxed)) }

    /// How much the process may grow. Each long read or command that runs may yet copy much.
    var machineRoom: Int {
        limits.machineRoom(
            dataBytes: node.memoryUse.load(ordering: .relaxed),
            residentBytes: node.residentBytes.load(ordering: .relaxed)
                + node.longWorkCount.load(ordering: .relaxed) * Price.budget.reply
        )
    }

    func measureProcess() {
        guard limits.memoryBytesMax > 0, let bytes = ProcessStatistics.residentBytes else { return }
        node.residentBytes.store(bytes, ordering: .relaxed)
    }

    /// Follows the progress of the snapshots, and defragments. Called each tick.
    func tickMemory() {
        let data = node.memoryUse.load(ordering: .relaxed)
        let unused = node.unusedBytes.load(ordering: .relaxed)
        let fragments = Defragmenter.excess(unused: unused, data: data)
        logBudget.update(
            limit: limits.memoryBytesMax,
            data: data + fragments,
            backlog: node.backlog.load(ordering: .relaxed),
            unwritten: node.snapshots.unwrittenBytes
        )
        if index == 0 {
            measureProcess()
            node.snapshots.isHurried.store(logRoom.isTight, ordering: .relaxed)
        }
        if core.groups.contains(where: { $0?.replica.inspect { $0.isSlowed } == true }) {
            node.wasSlowed.store(true, ordering: .relaxed)
        }
        if fragments > 0 {
            defragmenter.tick(core.groups, room: logRoom)
        }
    }

    /// Tells a group what remains of each application's limit on its fullest member.
    func updateQuotas(of group: LocalGroup) {
        guard !view.quotas.isEmpty else { return }
        group.replica.quotas = node.applicationMemory.withLockedValue { used in
            view.quotas.map { quota in
                var (share, id) = (quota, quota.scope.id.index)
                var outside = used[id] - group.countedByApplication[id]
                for stored in group.storedByMembers.values where id < stored.count {
                    outside = max(outside, stored[id])
                }
                share.usedByOthers = outside
                return share
            }
        }
    }

    /// Notes what a peer stores. With `replicas` it can be fuller than the leader of their group.
    func record(applicationBytes: [Int], of peer: NodeID) {
        guard isPlaced else { return }
        for case let group? in core.groups where !isStale(group) && isLiveMember(peer, of: group) {
            group.storedByMembers[peer] = zip(applicationBytes, group.countedByApplication).map(-)
        }
    }

    /// Stops counting what cannot shrink. A stale replica or an absent member would never report
    /// that data was deleted, and would keep the application's other groups full.
    func tickQuotas(of group: LocalGroup) {
        let isUpdated = group.replica.inspect { $0.raft.leader != nil && !$0.raft.isDiskFull }
        group.ticksWithoutUpdates = isUpdated ? 0 : group.ticksWithoutUpdates + 1
        for peer in group.storedByMembers.keys
        where isStale(group) || !isLiveMember(peer, of: group) {
            group.storedByMembers[peer] = nil
        }
    }

    /// Allows time for an election, so that the limits hold during a failover.
    private func isStale(_ group: LocalGroup) -> Bool {
        group.ticksWithoutUpdates > 4 * node.configuration.timing.electionTicks
    }

    private func isLiveMember(_ peer: NodeID, of group: LocalGroup) -> Bool {
        core.peer(peer)?.isAlive(at: ticks) == true
            && group.replica.inspect { $0.raft.membership.members.contains { $0.id == peer } }
    }

    /// Counts the memory of the applications that have a limit.
    func countQuotas(of group: LocalGroup) {
        if view.quotas.isEmpty { group.replica.quotas = [] }
        for quota in view.quotas where group.replica.hasState {
            let id = quota.scope.id.index
            let bytes =
                isStale(group)
                ? 0 : group.replica.inspect { $0.machine.memoryBytes(of: quota.scope) }
            let growth = bytes - group.countedByApplication[id]
            guard growth != 0 else { continue }
            node.applicationMemory.withLockedValue { $0[id] += growth }
            group.countedByApplication[id] = bytes
        }
    }

    func countMemory(of group: LocalGroup) {
        if !view.quotas.isEmpty { countQuotas(of: group) }
        let (bytes, backlog, freeable) = group.replica.inspect { $0.memoryUse }
        if bytes != group.countedBytes {
            node.memoryUse.add(bytes - group.countedBytes, ordering: .relaxed)
            group.countedBytes = bytes
        }
        if backlog != group.countedBacklog {
            node.backlog.add(backlog - group.countedBacklog, ordering: .relaxed)
            group.countedBacklog = backlog
        }
        if freeable != group.countedFreeable {
            node.freeableBytes.add(freeable - group.countedFreeable, ordering: .relaxed)
            group.countedFreeable = freeable
        }
    }
}
