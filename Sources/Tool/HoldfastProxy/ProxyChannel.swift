// Connects a channel, to a client or to a server, with its `SocketDelegate`.

import HoldfastTLS
import NIOCore
import ProxyCore
import Transport

/// Unchecked, because it is used only on the proxy's event loop.
final class ProxyChannel: ChannelInboundHandler, ProxySocket, @unchecked Sendable {
    typealias InboundIn = ByteBuffer

    /// `nil` once either side has closed.
    var delegate: (any SocketDelegate)?
    /// Runs when a client's channel has become active.
    var onActive: ((ProxyChannel) -> Void)?
    private var endReason = "has closed the connection"
    /// Small writes are joined, because each costs more than a copy.
    private var unwritten: ByteBuffer?
    private var channel: (any Channel)?
    private var context: ChannelHandlerContext?

    /// The time for a client to read its last replies.
    private static let closeTimeout = TimeAmount.seconds(10)
    private static let joinedBytesMax = 8 * 1024

    var isWritable: Bool { channel?.isWritable ?? false }

    var isReading = true {
        didSet {
            guard isReading != oldValue else { return }
            // It fails only on a closed channel.
            try? channel?.syncOptions?.setOption(.autoRead, value: isReading)
        }
    }

    func write(_ bytes: ByteBuffer) {
        let isSmall = bytes.readableBytes + (unwritten?.readableBytes ?? 0) <= Self.joinedBytesMax
        if isSmall {
            unwritten.setOrWriteImmutableBuffer(bytes)
        } else {
            writeJoined()
            context?.write(NIOAny(bytes), promise: nil)
        }
    }

    private func writeJoined() {
        if let bytes = unwritten.take() { context?.write(NIOAny(bytes), promise: nil) }
    }

    func flush() {
        writeJoined()
        context?.flush()
    }

    func closeOutput() {
        guard let channel else { return }
        channel.writeAndFlush(ByteBuffer()).whenSuccess {
            channel.close(mode: .output, promise: nil)
        }
    }

    func close() {
        delegate = nil
        guard let channel else { return }
        let timer = channel.eventLoop.scheduleTask(in: Self.closeTimeout) { channel.reset() }
        writeJoined()
        // An empty write completes after all earlier ones.
        channel.writeAndFlush(ByteBuffer()).whenComplete { _ in
            timer.cancel()
            channel.close(promise: nil)
        }
    }

    func reset() {
        delegate = nil
        channel?.reset()
    }

    /// Takes the result of an attempt to connect.
    func connected(_ result: Result<any Channel, any Error>, describe: (any Error) -> String) {
        switch result {
        case .success(let channel): if let delegate { delegate.opened() } else { channel.reset() }
        case .failure(let error): delegate.take()?.closed(because: describe(error))
        }
    }

    // MARK: Events

    /// NIO reports some events within a call. The core must get them later.
    private func later(_ event: @escaping @Sendable (ProxyChannel) -> Void) {
        channel?.eventLoop.execute { event(self) }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        (channel, self.context) = (context.channel, context)
    }

    func handlerRemoved(context: ChannelHandlerContext) { (channel, self.context) = (nil, nil) }
    func channelActive(context: ChannelHandlerContext) { onActive.take()?(self) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        delegate?.received(&bytes)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if isWritable { later { $0.delegate?.becameWritable() } }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent { delegate?.inputEnded() }
    }

    func channelInactive(context: ChannelHandlerContext) {
        guard delegate != nil else { return }
        later { $0.delegate.take()?.closed(because: $0.endReason) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let problem = TLSProblem(error, in: context.pipeline.syncOperations) {
            endReason =
                problem.isAboutCertificate
                ? "has a certificate that is not trusted, or is for another name"
                : "cannot be used: \(problem)"
        }
        context.channel.reset()
    }
}
