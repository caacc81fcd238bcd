// Sends a single command to a node's cluster port within a time limit: connects, sends, logs in if
// the node requires it, reads the reply and closes. It does not retry, because operators want to
// see the current state. If the calling task is cancelled, the call ends at once.

package import ClusterConfig
package import HoldfastWire
import NIOCore
import NIOPosix
import NodeBasics
import RaftCore
package import Transport

/// The reason why a node did not answer.
package struct ProbeError: Error, CustomStringConvertible {
    package var description: String

    package init(description: String) { self.description = description }

    /// Creates the error for a node that reports the cluster id `found`; `nil` if that is the
    /// expected one, or either is unknown. A node of the first release reports no id.
    init?(clusterID found: String, expected: String?) {
        guard let expected, !found.isEmpty, found != expected else { return nil }
        description =
            "\(Self.otherCluster) \(found), not to \(expected): check its address and 'cluster-id'"
    }

    /// Creates the error for a report that is not from the node that was asked. A replacement often
    /// has the address of the old node.
    init?(about report: NodeReport, in cluster: ClusterID?) {
        if let error = ProbeError(clusterID: report.clusterID, expected: cluster?.text) {
            self = error
        } else if let own = report.reportedID, own != report.id {
            self.init(description: "id \(own) answers at the address of id \(report.id)")
        } else {
            return nil
        }
    }

    private static let otherCluster = "belongs to cluster"

    /// Whether the node belongs to another cluster.
    package var isOtherCluster: Bool { description.utf8.starts(with: Self.otherCluster.utf8) }

    /// Whether this process lacks what it needs to verify the node, or does not trust it.
    package var isDistrust: Bool {
        ["TLS cannot be used", "the node's certificate", "accepts TLS connections only"].contains {
            description.contains($0)
        }
    }

    /// Whether the node refused the login, or the command for this user. A retry does not help.
    package var isDenial: Bool { ErrorReply(description).isDenial }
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
                reply.fail(ProbeError(description: "the request was cancelled"))
            }
        } catch let error as ProbeError {
            throw error
        } catch let error as Encryption.Failure {
            throw ProbeError(description: "\(node.host):\(node.clusterPort): \(error)")
        } catch {
            throw ProbeError(description: "\(node.host):\(node.clusterPort): not reachable")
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
                    reply.fail(ProbeError(description: "no reply in time"))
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
