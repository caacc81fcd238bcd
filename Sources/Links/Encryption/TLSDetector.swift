// Detects TLS on accepted connections by their first byte. TLS starts with 0x16; no request or peer
// hello does, so one port can accept both TLS and plain text.

import ClusterConfig
import NIOCore
import NIOSSL
import RaftCore

/// The purpose of a port.
package enum PortUse: Sendable {
    case clients
    case peers
    case http
}

final class TLSDetector: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let startOfTLS: UInt8 = 0x16
    private static let retainedBufferBytesMax = 32_768
    private static let tlsRequiredMessage = "this port accepts TLS connections only"
    /// A TLS alert: handshake failure, fatal.
    private static let handshakeFailureAlert: [UInt8] = [0x15, 3, 3, 0, 2, 2, 40]

    private let encryption: Encryption
    private let use: PortUse
    private var isRefused = false
    private var timeout: Scheduled<Void>?

    init(_ encryption: Encryption, _ use: PortUse) {
        self.encryption = encryption
        self.use = use
    }

    /// Closes the connection if TLS is required and no handshake begins in time.
    func channelActive(context: ChannelHandlerContext) {
        if encryption.mode(of: use) == .tls {
            let channel = context.channel
            timeout = context.eventLoop.scheduleTask(in: Handshake.limit) {
                channel.close(promise: nil)
            }
        }
        context.fireChannelActive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { timeout?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isRefused, let first = unwrapInboundIn(data).readableBytesView.first else { return }
        let mode = encryption.mode(of: use)
        switch (first == Self.startOfTLS, mode) {
        case (true, .plain): refuseTLS(context)
        case (false, .tls): refusePlaintext(context)
        case (false, .plain), (false, .both): forwardAndRemoveSelf(data, context)
        case (true, .tls), (true, .both):
            do {
                try addTLSHandlers(context)
                forwardAndRemoveSelf(data, context)
            } catch {
                encryption.report("TLS failed", "\(error)", from: context.remoteAddress)
                isRefused = true
                context.close(promise: nil)
            }
        }
    }

    private func forwardAndRemoveSelf(_ data: NIOAny, _ context: ChannelHandlerContext) {
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    private func addTLSHandlers(_ context: ChannelHandlerContext) throws {
        let contexts = try encryption.contexts()
        guard let tls = use == .peers ? contexts.peerListener : contexts.clientListener else {
            throw Encryption.Failure(description: "this node has no certificate")
        }
        let handshake = Handshake(encryption, use, accepting: context.remoteAddress)
        // Thousands of connections must not each keep a buffer the size of their largest reply.
        var configuration = NIOSSLHandler.Configuration()
        configuration.maximumPreservedOutboundBufferCapacity = Self.retainedBufferBytesMax
        try context.pipeline.syncOperations.addHandlers(
            [NIOSSLServerHandler(context: tls, configuration: configuration), handshake],
            position: .after(self)
        )
    }

    private func refusePlaintext(_ context: ChannelHandlerContext) {
        encryption.report(
            "refused a connection without TLS",
            use == .peers
                ? "set the same 'transport.peers' on all nodes, or 'both' during a change"
                : "connect with TLS, or set 'transport.clients' to 'both'",
            from: context.remoteAddress
        )
        let reply =
            switch use {
            case .clients: "-ERR \(Self.tlsRequiredMessage)\r\n"
            case .peers: ""
            case .http:
                "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n"
                    + "\r\n\(Self.tlsRequiredMessage): use https\r\n"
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
        isRefused = true
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(bytes: reply)), promise: nil)
        context.close(promise: nil)
    }
}

extension Encryption {
    /// Returns whether a port of this node accepts TLS, plain text or both.
    func mode(of use: PortUse) -> Transport.Mode {
        guard let transport, let localNode else { return .plain }
        return use == .peers ? transport.peers : transport.clients(of: localNode)
    }
}
