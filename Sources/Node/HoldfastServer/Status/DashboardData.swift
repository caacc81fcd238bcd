// Collects what the dashboard needs when it opens: who looks at it, and the last minutes.

import Bytes
import ClusterConfig
import ClusterStatus
import HttpPort
import NIOConcurrencyHelpers

extension NodeContext {
    /// The members of the cluster or, until they are known, the nodes of the configuration.
    var knownNodes: [NodeConfiguration] {
        let known = members.members
        return known.isEmpty ? configuration.nodes : known
    }

    /// Describes this node, the other dashboards, and the rights of the user.
    func viewerJSON(isOperator: Bool) -> JSON {
        // Only the configuration has HTTP ports.
        let others = configuration.nodes.compactMap { node -> JSON? in
            guard node.id != id, let port = node.httpPort else { return nil }
            return ["name": .text(node.name), "host": .text(node.host), "port": .number(port)]
        }
        // The same goes for zones, which a reload can change.
        let configured = diagnosis.withLockedValue { $0 }?.reloader?.nodes ?? configuration.nodes
        let zones = configured.compactMap { node in node.zone.map { (node.name, JSON.text($0)) } }
        return [
            "node": .text(localNode.name), "isOperator": .flag(isOperator),
            "others": .list(others), "zones": .object(zones),
        ]
    }

    func historyJSON() async -> JSON {
        let histories = await knownNodes.askEach(fetchHistory).map { node, history -> JSON in
            [
                "name": .text(node.name),
                "samples": .list(history.reports(of: node).map(\.countersJSON)),
            ]
        }
        return .list(histories)
    }

    private func fetchHistory(of node: NodeConfiguration) async -> NodeHistory {
        guard node.id != id else { return history.withLockedValue { $0 } }
        let timeout = HttpPort.Limits.probeTimeout
        let info = try? await InfoReply.fetch(
            node,
            section: "history",
            using: encryption,
            timeout: timeout
        )
        // The node's report shows why it does not answer.
        return info.map(NodeHistory.init) ?? NodeHistory()
    }
}
