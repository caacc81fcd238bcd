// Passes connections on to a port of the loopback, so that a test can act at an exact request.

import NIOCore
import NIOPosix

/// Unchecked, because only the relay's one thread calls `allows`.
final class Relay: @unchecked Sendable {
    private(set) var port = 0
    private let thread = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let allows: (String) -> Bool

    /// `allows` sees a client's bytes before the server does. `false` cuts that connection.
    init(to target: Int, allows: @escaping (String) -> Bool) throws {
        self.allows = allows
        let listener = ServerBootstrap(group: thread).childChannelInitializer { client in
            ClientBootstrap(group: client.eventLoop).connect(host: "127.0.0.1", port: target)
                .flatMapThrowing { server in
                    try server.pipeline.syncOperations.addHandler(Pump(to: client) { _ in true })
                    try client.pipeline.syncOperations.addHandler(Pump(to: server, self.allows))
                }
        }
        port = try listener.bind(host: "127.0.0.1", port: 0).wait().localAddress?.port ?? 0
    }

    func close() { try? thread.syncShutdownGracefully() }
}

private final class Pump: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let other: any Channel
    private let allows: (String) -> Bool

    init(to other: any Channel, _ allows: @escaping (String) -> Bool) {
        (self.other, self.allows) = (other, allows)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        guard allows(String(buffer: bytes)) else { return context.close(promise: nil) }
        other.writeAndFlush(bytes, promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { other.close(promise: nil) }
}
