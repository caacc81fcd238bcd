// Finds out whether this node can serve, by reading from each group as a client's request would.
// Each function returns the reason why it cannot, or `nil` if it can.

import ClusterConfig
import ClusterStatus
import Fitness
import HoldfastWire
import HttpPort
import NIOConcurrencyHelpers
import RaftCore
import Requests
import Routing

struct Readiness {
    let node: NodeContext
    let client: LocalClient
    let cluster: Cached<ClusterStatus>

    /// Requires that every group can be read now, and that another RESP client can connect. Of
    /// placed groups one is enough: the loss of a few nodes must not take all others out of a
    /// balancer.
    func forClients() async -> String? {
        if let reason = node.notMemberReason ?? unfitReason { return reason }
        let clientsMax = node.limits.clientsMax
        if node.board.clientCounts.clients >= clientsMax {
            return "all \(clientsMax) connections for clients are in use"
        }
        let leaderless = node.board.directory.groups(ledBy: nil)
        let (isPlaced, count) = (node.board.isPlaced, node.configuration.groupCount)
        guard leaderless.count < (isPlaced ? count : 1) else {
            let numbers = leaderless.map { "\($0)" }.joined(separator: ", ")
            return "no leader in groups \(numbers)"
        }
        guard node.users.access.stage != .starting else { return HttpLogin.usersUnknown }
        let failed = await failedReads(within: HttpPort.Limits.probeTimeout, except: leaderless)
        return isPlaced && failed.count + leaderless.count < count ? nil : failed.first?.reason
    }

    /// Requires that no other node would do better. A proxy stops asking a node that is not ready,
    /// so a problem that all nodes share must not count: neither an election, nor a single group
    /// that has no leader anywhere.
    func forProxies() async -> String? {
        if let reason = node.notMemberReason ?? unfitReason { return reason }
        let failed = await failedReads(within: .milliseconds(node.configuration.timing.electionMax))
        if failed.isEmpty, node.users.access.stage == .starting { return HttpLogin.usersUnknown }
        guard 1..<node.configuration.groupCount ~= failed.count else { return failed.first?.reason }
        let others = await cluster.value().nodes.filter { $0.id != node.id.rawValue }
        return failed.first { failure in
            others.contains { ($0.groups.dropFirst(failure.group).first?.leader ?? 0) != 0 }
        }?.reason
    }

    private var unfitReason: String? {
        node.fitness.withLockedValue(\.judgement.sendsClientsAway)?.text
    }

    /// Reads from all groups at once. Returns those that did not answer, in ascending order.
    private func failedReads(within limit: Duration, except skipped: [Int] = []) async -> [(
        group: Int, reason: String
    )] {
        // A sick leader is slow for all nodes, and must not take them all out of a balancer.
        let shaky = node.fitness.withLockedValue(\.judgement.shakyPeers)
        let skipped = skipped + shaky.flatMap { node.board.directory.groups(ledBy: $0) }
        return await withTaskGroup(of: (group: Int, reason: String)?.self) { tasks in
            for group in 0..<node.configuration.groupCount where !skipped.contains(group) {
                tasks.addTask { await read(group, within: limit).map { (group, $0) } }
            }
            var failed: [(group: Int, reason: String)] = []
            for await case let failure? in tasks { failed.append(failure) }
            return failed.sorted { $0.group < $1.group }
        }
    }

    private func read(_ group: Int, within limit: Duration) async -> String? {
        let slots = node.board.directory.slots(ofGroup: group)
        do {
            let arguments = ["HOLDFAST", "POLICY", "LIST", "SLOT", "\(slots.lowerBound)"]
            let reply = try await client.send(arguments, within: limit, as: .node)
            guard case .error(let text) = reply else { return nil }
            return "a read failed: \(text)"
        } catch {
            return "a read was not answered: \(error)"
        }
    }
}
