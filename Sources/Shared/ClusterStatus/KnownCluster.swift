// Holds the information that a command needs to connect to a cluster. It comes from the
// configuration file or from any node of the cluster.

package import ClusterConfig
import NodeBasics
package import RaftCore
package import Transport

package struct KnownCluster: Sendable {
    package var nodes: [NodeConfiguration]
    package var groupCount: Int
    package var id: ClusterID
    /// Whether a status shows the reports of nodes of another cluster, instead of a problem.
    package var admitsOtherClusters = false
    /// How to connect to the nodes.
    package var encryption: Encryption
}

extension KnownCluster {
    package init(_ configuration: ClusterConfiguration, _ encryption: Encryption? = nil) {
        nodes = configuration.nodes
        groupCount = configuration.groupCount
        id = configuration.cluster
        self.encryption = encryption ?? Encryption(configuration)
    }

    /// Asks the cluster ports at `addresses` for the members, one after the other. Throws if none
    /// answers, with the denial if a node refused the login.
    package init(
        seeds addresses: [(host: String, port: Int)],
        using encryption: Encryption = .none
    ) async throws(ProbeError) {
        var problems: [String] = []
        var denial: ProbeError?
        for (host, port) in addresses {
            let seed = NodeConfiguration(
                name: "\(host):\(port)",
                id: NodeID(0),  // Not known yet; real ids start at 1.
                host: host,
                clusterPort: port,
                standalonePort: 0,
                peerPort: 0
            )
            do throws(ProbeError) {
                self = try await Self.discover(seed, encryption)
                return
            } catch {
                problems.append("\(seed.name): \(error)")
                if error.isDenial { denial = error }
            }
        }
        throw denial ?? ProbeError(problems.joined(separator: "; "))
    }

    /// `timeout` applies separately to connecting and to each reply.
    package func connect(to node: NodeConfiguration, timeout: Duration = .seconds(5))
        -> RESPConnection
    {
        RESPConnection(to: node, using: encryption, timeout: timeout)
    }

    /// Throws unless the node answers, with its id and in this cluster. Call this before its other
    /// replies are used: they have no ids, and without TLS nothing else identifies a node.
    @discardableResult
    package func identify(_ node: NodeConfiguration) async throws(ProbeError) -> NodeReport {
        let report = NodeReport(of: node, try await InfoReply.fetch(node, using: encryption))
        if let error = ProbeError(about: report, in: id) { throw error }
        return report
    }

    /// Returns the cluster with the members that its configuration lacks.
    package func withAllMembers() async -> KnownCluster {
        var all = self
        all.nodes += await MembershipView.fetch(self).nodes.filter {
            !nodes.map(\.id).contains($0.id)
        }
        return all
    }

    /// Returns the cluster with silent nodes at the addresses that the others list, which differ
    /// from the configuration until a node restarts with its new ports.
    package func locatingSilentNodes(of status: ClusterStatus) async -> KnownCluster {
        var silent: [NodeID: ProbeError] = [:]
        for node in status.nodes { silent[NodeID(node.id)] = node.problem }
        guard !silent.isEmpty else { return self }
        let listed = await MembershipView.fetch(self, following: false, skipping: silent).members
        var located = self
        for (index, node) in nodes.enumerated() where silent[node.id] != nil {
            guard var current = listed.first(where: { $0.id == node.id })?.node,
                (current.host, current.clusterPort) != (node.host, node.clusterPort)
            else { continue }
            // The nodes may use a network that this process cannot reach.
            if current.host != node.host, (try? await identify(current)) == nil { continue }
            (current.name, current.zone) = (node.name, node.zone)
            located.nodes[index] = current
        }
        return located
    }

    private static func discover(
        _ node: NodeConfiguration,
        _ encryption: Encryption
    ) async throws(ProbeError) -> KnownCluster {
        let groups = try await MembershipView.list(of: node, using: encryption)
        var nodes: [NodeConfiguration] = []
        for member in groups.flatMap(\.members).compactMap(\.node)
        where !nodes.contains(where: { $0.id == member.id }) {
            nodes.append(member)
        }
        guard !nodes.isEmpty else {
            throw ProbeError("is not a member of any group yet; name another node")
        }
        let info = try await InfoReply.fetch(node, using: encryption)
        guard let id = ClusterID(text: info["cluster_id"] ?? "") else { throw .outdated }
        return KnownCluster(nodes: nodes, groupCount: groups.count, id: id, encryption: encryption)
    }
}
