// Sends a single command to a node's cluster port within a time limit: connects, sends, logs in if
// the node requires it, reads the reply and closes. It does not retry, because operators want to
// see the current state. If the calling task is cancelled, the call ends at once.

package import ClusterConfig
import HoldfastTLS
package import HoldfastWire
import NIOCore
import NIOPosix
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

    /// Creates the error for a node that reports the cluster id `found`; `nil` if that is the
    /// expected one, or either is unknown. A node of the first release reports no id.
    init?(clusterID found: String, expected: String?) {
        guard let expected, !found.isEmpty, found != expected else { return nil }
        cause = .otherCluster
        description =
            "belongs to cluster \(found), not to \(expected): check its address and 'cluster-id'"
    }

    /// Creates the error for a report that is not from the node that was asked. A replacement often
    /// has the address of the old node.
    init?(about report: NodeReport, in cluster: ClusterID?) {
        if let error = ProbeError(clusterID: report.clusterID, expected: cluster?.text) {
            self = error
        } else if let own = report.reportedID, own != report.id {
            self.init("id \(own) answers at the address of id \(report.id)")
        } else {
            return nil
        }
    }

    package var isDenial: Bool { cause == .login || cause == .role }
    /// Whether the node runs, but the login or TLS fails.
    package var isLockedOut: Bool { isDenial || cause == .distrust }
}

package enum NodeProbe {

    private static let connectTimeoutMax = TimeAmount.seconds(10)

    /// Sends a command to `node`, encrypted according to `encryption`. `timeout` applies separately
    /// to connecting (capped at ten seconds) and to waiting for the reply.
    package static func send(
        _ node: NodeConfiguration,
        _ arguments: [String],
        using encryption: Encryption = .none,
        timeout: Duration = .seconds(1)
    ) async throws(ProbeError) -> RESPValue {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let reply = loop.makePromise(of: RESPValue.self)
        // A reply, error, timeout or cancellation completes the promise, which closes the
        // connection.
        connectAndSend(node, arguments, encryption, TimeAmount(timeout), reply)
        do {
            return try await withTaskCancellationHandler {
                try await reply.futureResult.get()
            } onCancel: {
                reply.fail(ProbeError("the request was cancelled"))
            }
        } catch let error as ProbeError {
            throw error
        } catch let error as Encryption.Failure {
            throw ProbeError(
                "\(node.host):\(node.clusterPort): \(error)",
                cause: error.isDistrust ? .distrust : nil
            )
        } catch {
            throw ProbeError("\(node.host):\(node.clusterPort): not reachable")
        }
    }

    private static func connectAndSend(
        _ node: NodeConfiguration,
        _ arguments: [String],
        _ encryption: Encryption,
        _ limit: TimeAmount,
        _ reply: EventLoopPromise<RESPValue>
    ) {
        encryption.connect(
            to: node,
            .clients,
            on: reply.futureResult.eventLoop,
            timeout: min(limit, connectTimeoutMax)
        ) {
            RequestHandler(encryption, isProbeOfNode: encryption.localNode != nil)
        }.whenComplete { result in
            switch result {
            case .success(let channel):
                let timeout = channel.eventLoop.scheduleTask(in: limit) {
                    reply.fail(ProbeError("no reply in time"))
                }
                reply.futureResult.whenComplete { _ in
                    timeout.cancel()
                    channel.close(promise: nil)
                }
                channel.writeAndFlush(Request(arguments, reply), promise: nil)
            case .failure(let error):
                reply.fail(error)
            }
        }
    }
}
