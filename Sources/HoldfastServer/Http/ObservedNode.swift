// Provides a node's state for the HTTP port: its report, those of the other nodes, and whether it
// serves clients.

import ClusterConfig
import HoldfastWire
import Links
import RaftCore

final class ObservedNode: Sendable {
    let context: NodeContext
    /// The reports of all nodes.
    let cluster: Cached<ClusterStatus>
    /// Why this node could not serve clients now; `nil` if it could.
    let notReadyReason: Cached<String?>
    /// Connections to the node's own standalone port, which forwards requests to the leaders.
    let client: NodeClient

    init(_ context: NodeContext) {
        self.context = context
        cluster = Cached {
            var known = KnownCluster(context.configuration, context.encryption)
            let members = context.members.members
            if !members.isEmpty { known.nodes = members }
            return await ClusterStatus.fetch(
                known,
                localReport: context.report(),
                timeout: Limits.probeTimeout
            )
        }
        notReadyReason = Cached { await context.checkReadiness() }
        client = NodeClient(
            context.localAddress(.standalone),
            using: context.encryption,
            requestsMax: Limits.gatewayRequestsMax
        )
    }
}

extension NodeContext {
    fileprivate func checkReadiness() async -> String? {
        if let missing = bootstrap?.missing, !missing.isEmpty {
            let names = configuration.nodes.filter { missing.contains($0.id) }.map(\.name)
            return "the new cluster waits for \(names.joined(separator: ", "))"
        }
        if board.clientCounts.clients >= configuration.limits.clientsMax {
            return "all \(configuration.limits.clientsMax) connections for clients are in use"
        }
        let groups = board.snapshot()
        let leaderless = groups.indices.filter { groups[$0].leader == nil }
        guard leaderless.isEmpty else {
            let numbers = leaderless.map { "\($0)" }.joined(separator: ", ")
            return "no leader in groups \(numbers)"
        }
        do {
            // This command reads from every group, whichever node leads it.
            let reply = try await NodeProbe.send(
                localAddress(.cluster),
                ["HOLDFAST", "POLICY", "LIST"],
                using: encryption,
                timeout: Limits.probeTimeout
            )
            if case .error(let text) = reply { return "a read failed: \(text)" }
            return nil
        } catch {
            return "a read was not answered: \(error)"
        }
    }

    /// Returns the address at which the node reaches its own `port`. The port number is put in
    /// `clusterPort`, because `NodeClient` and `NodeProbe` always connect to that.
    fileprivate func localAddress(_ port: ClientPort) -> NodeConfiguration {
        var address = localNode
        address.host = localNode.listen ?? localNode.host
        if HostName.isWildcard(address.host) {
            address.host = address.host.contains(":") ? "::1" : "127.0.0.1"
        }
        if port == .standalone { address.clusterPort = localNode.standalonePort }
        return address
    }
}

/// A value that is expensive to compute, cached for one second.
actor Cached<Value: Sendable> {
    private let compute: @Sendable () async -> Value
    private var latest: (task: Task<Value, Never>, startedAt: Instant)?

    init(_ compute: @escaping @Sendable () async -> Value) { self.compute = compute }

    func value() async -> Value {
        let now = MonotonicClock.now()
        if let latest, now.milliseconds(since: latest.startedAt) < 1_000 {
            return await latest.task.value
        }
        let task = Task { await compute() }
        latest = (task, now)
        return await task.value
    }
}
