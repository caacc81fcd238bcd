// Connects a reactor's groups and clients to the node's `MemoryGovernor`. Each group reports what
// it uses after its turn, and gets its permissions before the next.

import NIOConcurrencyHelpers
import RaftCore
import Replica
import Requests

package struct ReactorMemory {
    /// This reactor's copy of `MemoryGovernor.limit`.
    var limit = 0
    /// As of the last tick, or the last report of a client.
    package internal(set) var permissions = Permissions()
    package var largeRequests = LargeRequestGate()
    package var unaskedInput = UnaskedInput()
    var longReads = LongReads()
}

extension ReactorCore {
    /// Sets `limits.max-memory`; 0 for none.
    package func limitMemory(to bytes: Int) {
        memory.limit = bytes
        shared.memory.withLockedValue { $0.limit = bytes }
    }

    func tickMemory() {
        if index == 0 { readProcess() }
        if ticks.isMultiple(of: Limits.logCheckTicks) {
            shrinkLargestLog()
            divideHistory()
        }
        for case let group? in groups { tickQuotas(of: group) }
        fitClients { _ in }
        serve(memory.largeRequests.takeWaiting())
        continueLongReads()
    }

    func readProcess() {
        let reading = host.readProcess()
        shared.memory.withLockedValue { $0.read(reading) }
    }

    // MARK: Groups

    /// Sets the limits for a group's turn.
    func limitMemory(of group: LocalGroup) {
        updateQuotas(of: group)
        guard memory.limit > 0 || group.hasFullVoter else { return group.replica.memoryLimit = nil }
        group.replica.memoryLimit = shared.memory.withLockedValue { governor in
            var limit = MemoryLimit(
                bytes: governor.limit,
                usedByOthers: governor.use.data - group.counted.data,
                isReachedElsewhere: group.hasFullVoter
            )
            limit.permissions = governor.permissions.groups
            return limit
        }
    }

    package func countMemory(of group: LocalGroup) {
        if !view.quotas.isEmpty { countQuotas(of: group) }
        let use = group.replica.inspect { $0.memoryUse }
        guard use != group.counted else { return }
        shared.memory.withLockedValue { $0.count(use, insteadOf: group.counted) }
        group.counted = use
    }

    /// Lets the group with the node's largest log take a snapshot, if one is needed and the group
    /// is this reactor's.
    private func shrinkLargestLog() {
        let largest = shared.memory.withLockedValue { governor in
            for case let group? in groups {
                governor.record(
                    group.replica.inspect { $0.logUse },
                    ofGroup: Int(group.id.rawValue)
                )
            }
            return governor.groupToShrink
        }
        if let largest { groups[largest]?.replica.shrinkLog() }
    }

    // MARK: Clients

    /// Records what a client holds, and closes the largest clients if all hold too much.
    package func record(_ bytes: Int, heldBy client: ClientID, in application: Int = 0) {
        fitClients { $0.record(bytes, of: client, in: application) }
    }

    private func fitClients(after change: (inout ClientMemory) -> Void) {
        let (permissions, evicted) = shared.memory.withLockedValue { governor in
            change(&governor.clients)
            let evicted = governor.clients.shrink(to: governor.permissions.clientBytes)
            return (governor.permissions, evicted)
        }
        memory.permissions = permissions
        for client in evicted { host.evict(client, limit: permissions.clientBytes) }
    }

    package func endLargeRequest(of connection: UInt64) {
        serve(memory.largeRequests.leave(connection))
    }

    private func serve(_ connections: Set<UInt64>) {
        for id in connections.sorted() { view.clients[id]?.client?.serveLater() }
    }
}
