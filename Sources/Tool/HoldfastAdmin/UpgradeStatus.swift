// Reports, holds and finalizes a rolling upgrade. The cluster level is the version of the features
// in use; it can be raised once every node supports the new one.

import ClusterConfig
package import ClusterStatus
import HoldfastWire

package struct UpgradeStatus: Sendable {
    package struct Node: Sendable {
        package var name: String
        /// `nil` if the node did not answer, or answered with an error.
        package var levels: Levels?
        /// Why `levels` is `nil`.
        package var problem: String?
    }

    package struct Levels: Sendable {
        /// The lowest level of the node's groups.
        package var lowestActive: UInt64
        /// The highest level of the node's groups.
        package var highestActive: UInt64
        /// The highest level that the node supports.
        package var highestSupported: UInt64
    }

    package let nodes: [Node]

    /// The level that all groups have reached, according to the nodes that answer.
    package var level: UInt64? { nodes.compactMap { $0.levels?.lowestActive }.min() }

    /// Whether only some groups have reached the highest level.
    package var isPartial: Bool {
        guard let level else { return false }
        return nodes.compactMap(\.levels).contains {
            $0.highestActive > level && $0.highestActive == target
        }
    }

    /// The highest level that any node supports.
    package var target: UInt64? { nodes.compactMap { $0.levels?.highestSupported }.max() }

    /// The nodes that do not support `target`, or do not answer.
    package var blockingNodes: [Node] {
        nodes.filter { $0.levels.map { $0.highestSupported } != target }
    }

    package static func fetch(from cluster: KnownCluster) async -> UpgradeStatus {
        let nodes = await withTaskGroup { group in
            for (index, node) in cluster.nodes.enumerated() {
                group.addTask { (index, await fetch(from: node, in: cluster)) }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        return UpgradeStatus(nodes: nodes.sorted { $0.0 < $1.0 }.map(\.1))
    }

    private static func fetch(from node: NodeConfiguration, in cluster: KnownCluster) async -> Node
    {
        var status = Node(name: node.name)
        do throws(ProbeError) {
            try await cluster.identify(node)
            let arguments = ["HOLDFAST", "UPGRADE", "STATUS"]
            let reply = try await NodeProbe.send(node, arguments, using: cluster.encryption)
            switch reply {
            case .error(let text): status.problem = text
            default:
                let fields = ReplyFields(reply)
                if let level = fields.number("level"), let highest = fields.number("highest"),
                    let supported = fields.number("understands")
                {
                    status.levels = Levels(
                        lowestActive: level,
                        highestActive: highest,
                        highestSupported: supported
                    )
                } else {
                    status.problem = "sent an unexpected reply: is it holdfastd?"
                }
            }
        } catch {
            status.problem = "\(error)"
        }
        return status
    }

    /// Stores a hold on each node that runs the newest release, and returns the nodes that have it.
    /// One is enough: the level rises only if all consent, and the others adopt the hold.
    package func hold(_ cluster: KnownCluster) async throws(ProbeError) -> [String] {
        var (holders, problem) = ([String](), ProbeError("no node answers"))
        for (node, status) in zip(cluster.nodes, nodes)
        where status.levels?.highestSupported == target {
            do {
                let reply = try await NodeProbe.send(
                    node,
                    ["HOLDFAST", "UPGRADE", "HOLD"],
                    using: cluster.encryption,
                    timeout: .seconds(10)
                )
                if let error = reply.asError {
                    problem = ProbeError(error)
                } else {
                    holders.append(node.name)
                }
            } catch {
                problem = error
            }
        }
        guard !holders.isEmpty else { throw problem }
        return holders
    }

    /// Raises all groups to `target`, and returns the nodes that lag. Throws if refused.
    package func finalize(_ cluster: KnownCluster) async throws(ProbeError) -> [String] {
        guard let index = nodes.firstIndex(where: { $0.levels?.highestSupported == target }) else {
            throw ProbeError("no node answers")
        }
        let arguments = ["HOLDFAST", "UPGRADE", "FINALIZE"]
        let reply = try await NodeProbe.send(
            cluster.nodes[index],
            arguments,
            using: cluster.encryption,
            timeout: .seconds(30)
        )
        if case .error(let text) = reply { throw ProbeError(ErrorReply(text)) }
        // Followers report the level a moment later, and until then `status` would ask for another
        // `finalize`. A node that lags longer does not undo the step.
        return await poll(for: .seconds(5)) {
            await Self.fetch(from: cluster).nodes.filter { $0.levels?.lowestActive != target }
        } until: {
            $0.isEmpty
        }.map(\.name)
    }
}
