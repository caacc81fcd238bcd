import Glibc
import NIOCore
import NIOPosix
import Testing
import Transport

@Suite("Resetting a connection")
struct ResetTests {
    private final class EndWatcher: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        let code: EventLoopPromise<CInt?>

        init(_ code: EventLoopPromise<CInt?>) { self.code = code }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            code.succeed((error as? IOError)?.errnoCode)
        }

        func channelInactive(context: ChannelHandlerContext) { code.succeed(nil) }
    }

    @Test("the kernel drops the connection, instead of ending it after its data")
    func reset() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let code = loop.makePromise(of: CInt?.self)
        let accepted = loop.makePromise(of: Void.self)
        let server = try await ServerBootstrap(group: loop).childChannelInitializer { channel in
            accepted.succeed()
            return channel.pipeline.addHandler(EndWatcher(code))
        }.bind(host: "127.0.0.1", port: 0).get()
        let client = try await ClientBootstrap(group: loop).connect(
            to: #require(server.localAddress)
        ).get()
        try await accepted.futureResult.get()
        loop.execute { client.reset() }
        #expect(try await code.futureResult.get() == ECONNRESET)
        try await server.close()
    }
}
