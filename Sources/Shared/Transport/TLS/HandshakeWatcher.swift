// Supervises the TLS handshake of a connection. If the handshake fails or takes too long, the
// handler closes the connection; if it succeeds, the handler removes itself from the pipeline.
//
// On a connection that this process opens, the result completes a promise. On an accepted
// connection, a failure is logged; on the peer port, a success fires a `CertifiedPeer` event.

import HoldfastTLS
import NIOCore
import NIOSSL
import NIOTLS
package import RaftCore

/// An event on an accepted peer connection, with the node that its certificate names.
package struct CertifiedPeer: Sendable {
    package let node: NodeID
}

final class HandshakeWatcher: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// A client without a complete handshake is disconnected after this time.
    static let acceptTimeout = TimeAmount.seconds(5)

    private let encryption: Encryption
    private let portKind: PortKind
    private let address: SocketAddress?
    private let limit: TimeAmount
    /// Completed with the result, on a connection that this process opens.
    private var completion: EventLoopPromise<Void>?
    private var timeout: Scheduled<Void>?
    private var isFinished = false

    /// Creates the handler for an accepted connection.
    init(_ encryption: Encryption, _ portKind: PortKind, accepting address: SocketAddress?) {
        self.encryption = encryption
        self.portKind = portKind
        self.address = address
        limit = Self.acceptTimeout
    }

    /// Creates the handler for a connection that this process opens.
    init(_ encryption: Encryption, completing completion: EventLoopPromise<Void>, limit: TimeAmount)
    {
        self.encryption = encryption
        // `portKind` and `address` matter only for accepted connections.
        portKind = .clients
        address = nil
        self.limit = limit
        self.completion = completion
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        let watcher = NIOLoopBound(self, eventLoop: context.eventLoop)
        let failure = Encryption.Failure(
            description: "the handshake timed out after \(limit.nanoseconds / 1_000_000) ms: the "
                + "other side may be frozen or overloaded"
        )
        timeout = context.eventLoop.scheduleTask(in: limit) {
            watcher.value.finish(.failure(failure))
            channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        finish(.failure(Encryption.Failure(description: "the connection has closed")))
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        do {
            if let peer = try certifiedPeer(context) {
                context.fireUserInboundEventTriggered(CertifiedPeer(node: peer))
            }
            finish(.success(()))
        } catch {
            finish(.failure(error))
            return context.close(promise: nil)
        }
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    /// Discards data, which arrives here only on a refused connection that is not closed yet: after
    /// a successful handshake this handler is gone.
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {}

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        let problem =
            completion == nil ? nil : TLSProblem(error, in: context.pipeline.syncOperations)
        finish(.failure(problem ?? error))
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        finish(
            .failure(
                Encryption.Failure(
                    description: "the other side closed the connection during the handshake"
                )
            )
        )
        context.fireChannelInactive()
    }

    /// Returns the node that the peer's certificate names; `nil` unless the connection was accepted
    /// on the peer port.
    private func certifiedPeer(_ context: ChannelHandlerContext) throws -> NodeID? {
        guard completion == nil, portKind == .peers,
            case .node(let cluster) = encryption.verification
        else {
            return nil
        }
        let handler = try context.pipeline.syncOperations.handler(type: NIOSSLServerHandler.self)
        let names = handler.peerCertificate?.hostNames ?? []
        guard let node = NodeName.id(in: names, of: cluster) else {
            throw Encryption.Failure(
                description: "the certificate does not name a node of this cluster"
            )
        }
        return node
    }

    private func finish(_ result: Result<Void, any Error>) {
        guard !isFinished else { return }
        isFinished = true
        timeout?.cancel()
        if let completion { return completion.completeWith(result) }
        guard case .failure(let error) = result else { return }
        encryption.report(
            portKind == .peers ? "the TLS handshake of a peer failed" : "a TLS handshake failed",
            "\(error)",
            from: address
        )
    }
}
