// Recognizes the nodes that are too old to work with this release, and names the way out.

import Bytes
package import ClusterConfig
import HoldfastWire
package import Transport

extension ClusterStatus {
    /// Whether a node answers, and runs a release before the previous one, or the previous one
    /// without its `finalize`.
    func runsRetiredRelease(_ node: NodeReport) -> Bool {
        let floor = Int(ClusterLevel.floor.rawValue)
        guard !node.version.isEmpty, node.levels.supported <= floor else { return false }
        // A node that has just started is still replaying the earlier levels.
        return node.levels.supported < floor
            || !node.isAwaitingUsers && hasAllLeaders
                && nodes.allSatisfy { $0.levels.active < floor }
    }
}

extension ProbeError {
    static let outdated = ProbeError(
        "runs a release before 0.5.0, or 0.5.0 without 'upgrade finalize': stop all nodes and "
            + "start this release on each, or run 0.5.0 on all and then its 'upgrade finalize'"
    )
}

extension NodeProbe {
    /// Whether a node serves other machines without a login. In 0.5.0, only its log says so.
    package static func servesEverybody(_ node: NodeConfiguration, using encryption: Encryption)
        async -> Bool
    {
        func ask(_ words: String...) async -> RESPValue? {
            try? await send(node, ["HOLDFAST"] + words, using: encryption, timeout: .seconds(10))
        }
        guard await ask("USERS", "LIST") == .array([]),
            case .array(let warnings)? = ReplyFields(await ask("REPORT") ?? .null)["warnings"]
        else { return false }
        let messages = warnings.compactMap { ReplyFields($0).text("message")?.utf8 }
        return messages.contains { $0.starts(with: "any client that reaches".utf8) }
    }
}
