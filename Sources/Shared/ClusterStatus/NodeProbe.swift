// Sends a single command to a node's cluster port within a time limit: connects, sends, logs in if
// the node requires it, reads the reply and closes. It does not retry, because operators want to
// see the current state. If the calling task is cancelled, the call ends at once.

package import ClusterConfig
import HoldfastTLS
package import HoldfastWire
import NodeBasics
import RaftCore
package import Transport

/// The reason why a node did not answer.
package struct ProbeError: Error, Hashable, CustomStringConvertible {
    /// The causes that waiting does not remove.
    package enum Cause: Sendable {
        case login
        /// The user's role does not allow the command.
        case role
        /// This process lacks what it needs to verify the node, or does not trust it.
        case distrust
        case otherCluster
    }

    package var description: String
    package var cause: Cause?

    package init(_ description: String, cause: Cause? = nil) {
        self.description = description
        self.cause = cause
    }

    package init(_ reply: ErrorReply) {
        description = reply.text
        if reply.isDenial { cause = reply.code == "NOPERM" ? .role : .login }
        if reply.message == TLSProblem.requiredMessage { cause = .distrust }
    }

    /// Creates the error for a report that is not from the node that was asked. A replacement often
    /// has the address of the old node.
    init?(about report: NodeReport, in cluster: ClusterID?) {
        let found = report.clusterID
        if let expected = cluster?.text, !found.isEmpty, found != expected {
            let advice = "check its address and 'cluster-id'"
            self.init(
                "belongs to cluster \(found), not to \(expected): \(advice)",
                cause: .otherCluster
            )
        } else if let own = report.reportedID, own != report.id {
            self.init("id \(own) answers at the address of id \(report.id)")
        } else {
            return nil
        }
    }

    package static let unexpectedReply = ProbeError("sent an unexpected reply: is it holdfastd?")

    package var isDenial: Bool { cause == .login || cause == .role }
    /// Whether the node runs, but the login or TLS fails.
    package var isLockedOut: Bool { isDenial || cause == .distrust }
}

package enum NodeProbe {
    /// Sends a command to `node` on a connection of its own.
    package static func send(
        _ node: NodeConfiguration,
        _ arguments: [String],
        using encryption: Encryption = .none,
        timeout: Duration = .seconds(1)
    ) async throws(ProbeError) -> RESPValue {
        let connection = RESPConnection(to: node, using: encryption, timeout: timeout)
        defer { connection.close() }
        return try await connection.send(arguments)
    }
}

extension [NodeConfiguration] {
    /// Asks all nodes at once. Returns the answers in the order of the nodes.
    package func askEach<Answer: Sendable>(
        _ ask: @escaping @Sendable (NodeConfiguration) async -> Answer
    ) async -> [(node: NodeConfiguration, answer: Answer)] {
        await withTaskGroup { tasks in
            for (index, node) in enumerated() { tasks.addTask { (index, await ask(node)) } }
            return await tasks.reduce(into: []) { $0.append($1) }
        }.sorted { $0.0 < $1.0 }.map { (self[$0], $1) }
    }
}
