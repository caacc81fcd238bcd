// Connects to the ports of nodes, encrypted according to the configuration.

package import ClusterConfig
import HoldfastTLS
package import NIOCore
import NIOSSL
import RaftCore

extension Encryption {
    /// Connects to a node's peer port if `portKind` is `peers`, otherwise to its cluster port. If
    /// the port's mode is `both`, tries TLS first and falls back to plain text.
    ///
    /// `makeHandler` is called on `loop` when the connection is ready, after any handshake.
    /// `timeout` applies separately to connecting and to the handshake. The kernel closes the
    /// connection after `ackTimeout` without an acknowledgement.
    package func connect(
        to node: NodeConfiguration,
        _ portKind: PortKind,
        on loop: any EventLoop,
        timeout: TimeAmount = Dialing.timeout,
        ackTimeout: TimeAmount? = nil,
        _ makeHandler: @escaping @Sendable () -> any ChannelHandler
    ) -> EventLoopFuture<any Channel> {
        let connectTCP: @Sendable () -> EventLoopFuture<any Channel> = {
            Dialing.connect(
                host: node.host,
                port: portKind == .peers ? node.peerPort : node.clusterPort,
                on: loop,
                timeout: timeout,
                ackTimeout: ackTimeout
            ).flatMapThrowing { channel in
                if self.localNode == nil { try ReadBuffers.use(in: channel) }
                return channel
            }
        }
        let connectPlaintext: @Sendable () -> EventLoopFuture<any Channel> = {
            connectTCP().flatMapThrowing { channel in
                guard !self.guardsPasswords || channel.isWithinHost else {
                    channel.close(promise: nil)
                    throw Failure(description: "\(TLSProblem.passwordInClear)", isDistrust: true)
                }
                try channel.pipeline.syncOperations.addHandler(makeHandler())
                return channel
            }
        }
        let mode: Transport.Mode =
            transport.map { portKind == .peers ? $0.peers : $0.clients(of: node) } ?? .plain
        guard mode != .plain else { return connectPlaintext() }
        let context: NIOSSLContext
        do throws(Failure) {
            context = try contexts().outbound
        } catch {
            return mode == .both ? connectPlaintext() : loop.makeFailedFuture(error)
        }
        return connectTCP().flatMap { channel in
            self.performHandshake(on: channel, context, self.name(of: node), timeout)
                .flatMapThrowing {
                    try channel.pipeline.syncOperations.addHandler(makeHandler())
                    return channel
                }
                .flatMapError { error in
                    channel.close(promise: nil)
                    // The node may not be configured for TLS yet, so try again without it.
                    if mode == .both { return connectPlaintext() }
                    var failure = Failure(description: "TLS failed: \(error)")
                    failure.isDistrust = (error as? TLSProblem)?.isAboutCertificate == true
                    return loop.makeFailedFuture(failure)
                }
        }
    }

    private func performHandshake(
        on channel: any Channel,
        _ context: NIOSSLContext,
        _ name: String,
        _ limit: TimeAmount
    ) -> EventLoopFuture<Void> {
        let completion = channel.eventLoop.makePromise(of: Void.self)
        do {
            try channel.pipeline.syncOperations.addTLSClient(context, host: name)
            try channel.pipeline.syncOperations.addHandler(
                HandshakeWatcher(self, completing: completion, limit: limit)
            )
        } catch {
            completion.fail(error)
        }
        return completion.futureResult
    }

    /// Returns the name or address that the certificate must contain.
    private func name(of node: NodeConfiguration) -> String {
        switch verification {
        case .node(let cluster):
            // Id 0 marks a node that is known only by its address.
            node.id.rawValue == 0
                ? NodeName.any(in: cluster) : NodeName.of(node.id, in: cluster)
        case .host: node.host
        }
    }
}
