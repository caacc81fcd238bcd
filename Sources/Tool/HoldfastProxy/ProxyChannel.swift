// Connects a channel, to a client or to a node, with its `SocketDelegate`.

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
    private var channel: (any Channel)?
    private var context: ChannelHandlerContext?

    /// The time for a client to read its last replies.
    private static let closeTimeout = TimeAmount.seconds(10)

    var isWritable: Bool { channel?.isWritable ?? false }

    var isReading = true {
        didSet {
            guard isReading != oldValue else { return }
            // It fails only on a closed channel.
            try? channel?.syncOptions?.setOption(.autoRead, value: isReading)
        }
    }

    func write(_ bytes: ByteBuffer) { context?.write(NIOAny(bytes), promise: nil) }
    func flush() { context?.flush() }

    func close() {
        delegate = nil
        guard let channel else { return }
        let timer = channel.eventLoop.scheduleTask(in: Self.closeTimeout) { channel.reset() }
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
        later { $0.delegate.take()?.closed(because: "has closed the connection") }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.channel.reset() }
}
