// Sends an operator's command through any node of a cluster.

import ClusterConfig
package import ClusterStatus
package import HoldfastWire

/// The reason why a request failed.
package enum AdminFailure: Error, CustomStringConvertible {
    case refused(String)
    /// No node answers, or the outcome is unknown.
    case unavailable(String)

    static let unexpectedReply = unavailable("a node \(ProbeError.unexpectedReply)")

    package var description: String {
        switch self {
        case .refused(let text), .unavailable(let text): text
        }
    }
}

extension KnownCluster {
    /// Sends a subcommand of HOLDFAST to the first node that answers. Tries the next node only
    /// if the reply says that nothing was done: otherwise a change could be applied twice.
    @discardableResult
    package func administer(_ arguments: [String], timeout: Duration = .seconds(10))
        async throws(AdminFailure) -> RESPValue
    {
        var (problems, denials): ([String], [ProbeError]) = ([], [])
        for node in nodes {
            do {
                guard try await !identify(node).hasLeft else {
                    problems.append("\(node.name): was removed from the cluster")
                    continue
                }
            } catch {
                problems.append("\(node.name): \(error)")
                if error.isDenial { denials.append(error) }
                continue
            }
            let reply: RESPValue
            do {
                reply = try await NodeProbe.send(
                    node,
                    ["HOLDFAST"] + arguments,
                    using: encryption,
                    timeout: timeout
                )
            } catch {
                throw .unavailable(ErrorReply.unknown("\(node.name): \(error)").message)
            }
            guard let error = reply.asError else { return reply }
            guard error.effect == .notDone else { throw .unavailable(error.text) }
            guard ["UNAVAILABLE", "OVERLOADED", "OOM"].contains(error.code) else {
                throw .refused(error.text)
            }
            problems.append("\(node.name): \(error.text)")
        }
        if let first = denials.first, denials.count == nodes.count { throw .refused("\(first)") }
        throw .unavailable("no node can serve this: \(problems.joined(separator: "; "))")
    }

    /// Returns the items of `HOLDFAST table LIST`.
    package func list(_ table: String) async throws(AdminFailure) -> [ReplyFields] {
        guard case .array(let items) = try await administer([table, "LIST"]) else {
            throw .unexpectedReply
        }
        return items.map(ReplyFields.init)
    }

    package func rules() async throws(AdminFailure) -> [ReplyFields] {
        try await list("SESSION-KEYS")
    }

    package func listing() async throws(AdminFailure) -> AppListing {
        guard let listing = AppListing(try await administer(["APPS", "LIST"])) else {
            throw .unexpectedReply
        }
        return listing
    }
}
