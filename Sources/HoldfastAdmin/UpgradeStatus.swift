// Determines the cluster levels that the nodes use and support, asking each node separately, and
// raises the level.

import ClusterConfig
import HoldfastWire
package import Links

package struct UpgradeStatus: Sendable {
    package struct Node: Sendable {
        package var name: String
        /// `nil` if the node did not answer.
        package var levels: Levels?
        /// Why the node did not answer.
        package var problem: String?
    }

    package struct Levels: Sendable {
        /// The lowest level of the node's groups.
        package var level: UInt64
        /// The highest level of the node's groups.
        package var highest: UInt64
        /// The highest level that the node supports.
        package var understands: UInt64
    }

    package let nodes: [Node]

    /// The level that all groups have reached, according to the nodes that answer.
    package var level: UInt64? { nodes.compactMap { $0.levels?.level }.min() }

    /// Whether only some groups have reached the highest level.
    package var isPartial: Bool { nodes.contains { ($0.levels?.highest ?? 0) > level ?? 0 } }

    /// The highest level that any node supports.
    package var latest: UInt64? { nodes.compactMap { $0.levels?.understands }.max() }

    /// The nodes that do not support `latest`, or do not answer.
    package var behind: [Node] { nodes.filter { $0.levels.map { $0.understands } != latest } }

    package static func ask(_ cluster: KnownCluster) async -> UpgradeStatus {
        let nodes = await withTaskGroup { group in
            for (index, node) in cluster.nodes.enumerated() {
                group.addTask { (index, await ask(node, using: cluster.encryption)) }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        return UpgradeStatus(nodes: nodes.sorted { $0.0 < $1.0 }.map(\.1))
    }

    private static func ask(_ node: NodeConfiguration, using encryption: Encryption) async -> Node {
        var found = Node(name: node.name)
        do throws(ProbeError) {
            let arguments = ["HOLDFAST", "UPGRADE", "STATUS"]
            let reply = try await NodeProbe.ask(node, arguments, using: encryption)
            switch reply {
            case .error(let text) where text.hasPrefix("ERR unknown subcommand"):
                // The first release does not have this command.
                found.levels = Levels(level: 1, highest: 1, understands: 1)
            case .error(let text): found.problem = text
            default:
                let fields = ReplyFields(reply)
                if let level = fields.number("level"), let highest = fields.number("highest"),
                    let latest = fields.number("understands")
                {
                    found.levels = Levels(level: level, highest: highest, understands: latest)
                } else {
                    found.problem = "sent an unexpected reply: is it holdfastd?"
                }
            }
        } catch {
            found.problem = "\(error)"
        }
        return found
    }

    /// Raises all groups to `latest`. Throws if the cluster refuses.
    package func finalize(_ cluster: KnownCluster) async throws(ProbeError) {
        guard let index = nodes.firstIndex(where: { $0.levels?.understands == latest }) else {
            throw ProbeError(description: "no node answers")
        }
        let arguments = ["HOLDFAST", "UPGRADE", "FINALIZE"]
        let reply = try await NodeProbe.ask(
            cluster.nodes[index],
            arguments,
            using: cluster.encryption,
            timeout: .seconds(30)
        )
        if case .error(let text) = reply { throw ProbeError(description: text) }
    }
}
