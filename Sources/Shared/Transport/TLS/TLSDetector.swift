// Detects TLS on accepted connections, so that one port can accept both TLS and plain text.
//
// A TLS connection starts with the byte 0x16 (a handshake record). RESP and HTTP start with a
// printable character. The node-to-node protocol has no magic number: it starts with the low byte
// of its first frame's length, so that byte must not become 0x16.

import ClusterConfig
import HoldfastTLS
import NIOCore
import NIOSSL

/// The handler that decides, from its first byte, whether an accepted connection uses TLS.
///
/// If the port's mode does not allow that kind of connection, the handler refuses and closes it.
/// Otherwise it adds the TLS handlers if needed, passes the bytes on, and removes itself from the
/// pipeline.
final class TLSDetector: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let tlsHandshakeRecordType: UInt8 = 0x16
    private static let handshakeFailureAlert: [UInt8] = [
        0x15,  // record type: alert
        3, 3,  // version: TLS 1.2
        0, 2,  // length of the rest: 2 bytes
        2,  // level: fatal
        40,  // description: handshake_failure
    ]

    private let encryption: Encryption
    private let portKind: PortKind
    /// Set once this handler closes the connection; further reads are ignored.
    private var isClosing = false
    private var timeout: Scheduled<Void>?

    init(_ encryption: Encryption, _ portKind: PortKind) {
        self.encryption = encryption
        self.portKind = portKind
    }

    /// On a TLS-only port, starts a timer that closes the connection if no byte arrives in time.
    /// Removing this handler cancels the timer.
    func channelActive(context: ChannelHandlerContext) {
        if encryption.mode(of: portKind) == .tls {
            let channel = context.channel
            timeout = context.eventLoop.scheduleTask(in: HandshakeWatcher.acceptTimeout) {
                channel.close(promise: nil)
            }
        }
        context.fireChannelActive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { timeout?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isClosing, let first = unwrapInboundIn(data).readableBytesView.first else { return }
        let isTLS = first == Self.tlsHandshakeRecordType
        switch (isTLS: isTLS, mode: encryption.mode(of: portKind)) {
        case (isTLS: true, mode: .plain): refuseTLS(context)
        case (isTLS: false, mode: .tls): refusePlaintext(context)
        case (isTLS: false, mode: .plain), (isTLS: false, mode: .both):
            forwardAndRemoveSelf(data, context)
        case (isTLS: true, mode: .tls), (isTLS: true, mode: .both):
            do {
                try addTLSHandlers(context)
                forwardAndRemoveSelf(data, context)
            } catch {
                encryption.report("TLS failed", "\(error)", from: context.remoteAddress)
                isClosing = true
                context.close(promise: nil)
            }
        }
    }

    private func forwardAndRemoveSelf(_ data: NIOAny, _ context: ChannelHandlerContext) {
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    private func addTLSHandlers(_ context: ChannelHandlerContext) throws {
        let sslContexts = try encryption.contexts()
        let sslContext = portKind == .peers ? sslContexts.peerListener : sslContexts.clientListener
        guard let sslContext else {
            throw Encryption.Failure(description: "this node has no certificate")
        }
        let watcher = HandshakeWatcher(encryption, portKind, accepting: context.remoteAddress)
        try context.pipeline.syncOperations.addHandlers(
            NIOSSLServerHandler(context: sslContext).withSmallBuffers + [watcher],
            position: .after(self)
        )
    }

    private func refusePlaintext(_ context: ChannelHandlerContext) {
        encryption.report(
            "refused a connection without TLS",
            portKind == .peers
                ? "set the same 'transport.peers' on all nodes, or 'both' during a change"
                : "connect with TLS, or set 'transport.clients' to 'both'",
            from: context.remoteAddress
        )
        let reply =
            switch portKind {
            case .clients: "-ERR \(TLSProblem.requiredMessage)\r\n"
            case .peers: ""  // The peer protocol is binary, so close without a message.
            case .http:
                "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n"
                    + "\r\n\(TLSProblem.requiredMessage): use https\r\n"
            }
        refuse(Array(reply.utf8), context)
    }

    private func refuseTLS(_ context: ChannelHandlerContext) {
        encryption.report(
            "refused a TLS connection",
            "the port accepts only plain text; see 'transport' in the configuration",
            from: context.remoteAddress
        )
        refuse(Self.handshakeFailureAlert, context)
    }

    private func refuse(_ reply: [UInt8], _ context: ChannelHandlerContext) {
        isClosing = true
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(bytes: reply)), promise: nil)
        context.close(promise: nil)
    }
}

extension Encryption {
    /// Returns what a port of this node accepts: TLS, plain text or both. The HTTP port uses the
    /// clients' setting.
    func mode(of portKind: PortKind) -> Transport.Mode {
        guard let transport, let localNode else { return .plain }
        return portKind == .peers ? transport.peers : transport.clients(of: localNode)
    }
}
