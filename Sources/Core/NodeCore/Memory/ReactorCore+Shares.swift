// Divides the limits that all groups of a node have in common: the share of each application, and
// the part of a limit that history keeps.

import NIOConcurrencyHelpers
package import RaftCore
import Replica
import Requests
import StateMachine

extension ReactorCore {
    // MARK: Applications

    /// Tells a group what remains of each application's share on its fullest member.
    func updateQuotas(of group: LocalGroup) {
        guard !view.quotas.isEmpty else { return }
        group.replica.quotas = shared.applicationBytes.withLockedValue { used in
            view.quotas.map { whole in
                var (quota, id) = (whole, whole.scope.id.index)
                quota.usedByOthers = used[id] - group.countedByApplication[id]
                for stored in group.storedByMembers.values where id < stored.count {
                    quota.usedByOthers = max(quota.usedByOthers, stored[id])
                }
                return quota
            }
        }
    }

    /// Counts the memory of the applications that have a share.
    package func countQuotas(of group: LocalGroup) {
        if view.quotas.isEmpty { group.replica.quotas = [] }
        for quota in view.quotas where group.replica.hasState {
            let id = quota.scope.id.index
            let bytes =
                isStale(group)
                ? 0 : group.replica.inspect { $0.machine.memoryBytes(of: quota.scope) }
            let growth = bytes - group.countedByApplication[id]
            guard growth != 0 else { continue }
            shared.applicationBytes.withLockedValue { $0[id] += growth }
            group.countedByApplication[id] = bytes
        }
    }

    /// Notes what a peer stores. With `replicas` it can be fuller than the leader of their group.
    package func record(applicationBytes: [Int], of peer: NodeID) {
        guard view.isPlaced else { return }
        for case let group? in groups where !isStale(group) && isLiveMember(peer, of: group) {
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
        group.ticksWithoutUpdates > 4 * timeouts.election
    }

    private func isLiveMember(_ id: NodeID, of group: LocalGroup) -> Bool {
        peer(id)?.isAlive(at: ticks) == true
            && group.replica.inspect { $0.raft.membership.members.contains { $0.id == id } }
    }

    // MARK: History

    /// Tells each group how much history it may keep within the node's limit, and within each
    /// share. That depends on what the other groups have.
    func divideHistory() {
        var limits: [(scope: ApplicationScope?, bytes: Int)] = view.quotas.map {
            ($0.scope, $0.bytes)
        }
        if memory.limit > 0 { limits.append((nil, memory.limit)) }
        for (scope, bytes) in limits {
            let all = shared.histories.withLockedValue { histories in
                var all = histories[scope?.id] ?? groups.map { _ in HistoryBytes() }
                for case let group? in groups {
                    all[Int(group.id.rawValue)] = group.replica.inspect {
                        $0.machine.history(of: scope)
                    }
                }
                histories[scope?.id] = all
                return all
            }
            for case let group? in groups {
                group.replica.keptHistory[scope?.id] = HistoryBytes(keptIn: bytes)
                    .part(ofGroup: Int(group.id.rawValue), among: all)
            }
        }
    }
}

extension HistoryBytes {
    /// Returns what one group may keep of this total: all that the groups with less leave over,
    /// divided among the rest. It does not change while the larger groups are cut to their parts.
    func part(ofGroup number: Int, among groups: [HistoryBytes]) -> HistoryBytes {
        func part(_ kind: (HistoryBytes) -> Int) -> Int {
            var part = kind(self) / groups.count
            while true {
                var (rest, takers) = (kind(self), groups.count)
                for other in groups.indices where other != number && kind(groups[other]) <= part {
                    (rest, takers) = (rest - kind(groups[other]), takers - 1)
                }
                guard rest / takers > part else { return part }
                part = rest / takers
            }
        }
        var result = HistoryBytes()
        result.events = part(\.events)
        (result.tombstones, result.devices) = (part(\.tombstones), part(\.devices))
        return result
    }
}
