// Sends a single command to a node's cluster port within a time limit: connects, sends, logs in if
// the node requires it, reads the reply and closes. It does not retry, because operators want to
// see the current state. If the calling task is cancelled, the call ends at once.

package import ClusterConfig
import HoldfastLookup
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
    /// expected one, or either is unknown.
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

    static let closed = ProbeError("the connection closed before the reply")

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
        let connection = ProbeConnection(to: node, using: encryption, timeout: timeout)
        defer { connection.close() }
        return try await connection.send(arguments)
    }
}

/// Carries one command at a time. An error ends it.
package struct ProbeConnection: Sendable {
    private let address: String
    private let isFromNode: Bool
    private let timeout: TimeAmount
    private let channel: EventLoopFuture<any Channel>

    private static let connectTimeoutMax = TimeAmount.seconds(10)

    /// `timeout` applies separately to connecting (capped at ten seconds) and to each reply.
    package init(to node: NodeConfiguration, using encryption: Encryption, timeout: Duration) {
        address = "\(node.host):\(node.clusterPort)"
        isFromNode = encryption.localNode != nil
        self.timeout = TimeAmount(timeout)
        channel = encryption.connect(
            to: node,
            .clients,
            on: MultiThreadedEventLoopGroup.singleton.next(),
            timeout: min(self.timeout, Self.connectTimeoutMax)
        ) {
            RequestHandler(encryption, isProbeOfNode: encryption.localNode != nil)
        }
    }

    package func close() { channel.whenSuccess { $0.close(promise: nil) } }

    package func send(_ arguments: [String]) async throws(ProbeError) -> RESPValue {
        let reply = channel.eventLoop.makePromise(of: RESPValue.self)
        channel.cascadeFailure(to: reply)
        // A node must answer its own clients in time, and the lookup continues for its next probe.
        if isFromNode {
            let timer = channel.eventLoop.scheduleTask(in: timeout * 2) { [address] in
                reply.fail(ProbeError("\(address): not reachable"))
            }
            channel.whenComplete { _ in timer.cancel() }
        }
        channel.whenSuccess { [timeout] channel in
            guard channel.isActive else { return reply.fail(ProbeError.closed) }
            let timer = channel.eventLoop.scheduleTask(in: timeout) {
                reply.fail(ProbeError("no reply in time"))
            }
            reply.futureResult.whenComplete { result in
                timer.cancel()
                // Also keeps a request from being sent after its cancellation.
                if case .failure = result { channel.close(promise: nil) }
            }
            channel.writeAndFlush(Request(arguments, reply), promise: nil)
        }
        do {
            return try await withTaskCancellationHandler {
                try await reply.futureResult.get()
            } onCancel: {
                reply.fail(ProbeError("the request was cancelled"))
            }
        } catch let error as ProbeError {
            throw error
        } catch let error as HostLookup.Failure {
            throw ProbeError("\(address): not reachable: \(error)")
        } catch let error as Encryption.Failure {
            throw ProbeError("\(address): \(error)", cause: error.isDistrust ? .distrust : nil)
        } catch {
            throw ProbeError("\(address): not reachable")
        }
    }
}
