import CNIOLinux
import ClusterConfig
import Glibc
import HoldfastWire
import NIOCore
import NIOEmbedded
import NIOPosix
import RaftCore
import TestKit
import Testing

@testable import ClusterStatus
@testable import HoldfastServer
@testable import Transport

@Suite("A question to a node")
struct NodeProbeTests {
    /// A node that receives the question and never answers.
    private func withSilentNode(
        _ body: (NodeConfiguration, EventLoopFuture<Void>) async throws -> Void
    ) async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        try await SilentServer.with(on: loop) { server in
            try await body(Self.node(at: server.port), server.received)
        }
    }

    private static func node(at port: Int) -> NodeConfiguration {
        NodeConfiguration(
            name: "n1",
            id: NodeID(1),
            host: "127.0.0.1",
            clusterPort: port,
            standalonePort: 1,
            peerPort: 2,
            dataDirectory: nil
        )
    }

    @Test("a cancelled question does not wait for the answer")
    func cancelled() async throws {
        try await withSilentNode { node, asked in
            let question = Task {
                try await NodeProbe.send(node, ["PING"], timeout: .seconds(300))
            }
            try await asked.get()
            question.cancel()
            let error = await #expect(throws: ProbeError.self) { try await question.value }
            #expect(error?.description == "the request was cancelled")
        }
    }

    @Test("a node that does not answer in time is given up")
    func late() async throws {
        try await withSilentNode { node, _ in
            let error = await #expect(throws: ProbeError.self) {
                try await NodeProbe.send(node, ["PING"], timeout: .milliseconds(50))
            }
            #expect(error?.description == "no reply in time")
        }
    }

    @Test("a node that is not there is not reachable")
    func away() async throws {
        // Bound, but not listening: another test could take a port that is only closed.
        let handle = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(handle) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(handle, $0, length) == 0 && getsockname(handle, $0, &length) == 0
            }
        }
        try #require(isBound)
        let node = Self.node(at: Int(UInt16(bigEndian: address.sin_port)))
        // The default time limit may be too short while other tests use the processors.
        let error = await #expect(throws: ProbeError.self) {
            try await NodeProbe.send(node, ["PING"], timeout: .seconds(300))
        }
        #expect(error?.description == "127.0.0.1:\(node.clusterPort): not reachable")
    }

    @Test("a reply in another protocol is reported as such")
    func otherProtocol() throws {
        let (channel, handler) = (EmbeddedChannel(), RequestHandler())
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try channel.pipeline.syncOperations.addHandler(handler)
        let reply = channel.eventLoop.makePromise(of: [RESPValue].self)
        handler.send([[Array("PING".utf8)]], reply)
        try channel.writeInbound(ByteBuffer(string: "HTTP/1.1 400 Bad Request\r\n\r\n"))
        _ = try? channel.finish(acceptAlreadyClosed: true)
        let error = #expect(throws: ProbeError.self) { try reply.futureResult.wait() }
        #expect(error?.description.contains("not valid RESP") == true)
    }

    @Test("a batch gets its replies however they are cut", arguments: [1, 100])
    func batch(pieceSize: Int) throws {
        let (channel, handler) = (EmbeddedChannel(), RequestHandler())
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try channel.pipeline.syncOperations.addHandler(handler)
        let (first, second) = (
            channel.eventLoop.makePromise(of: [RESPValue].self),
            channel.eventLoop.makePromise(of: [RESPValue].self)
        )
        handler.send([[[65]], [[66]]], first)
        var replies = ByteBuffer(string: "-NOAUTH a\r\n+PONG\r\n+SURPLUS\r\n")
        while let piece = replies.readSlice(length: max(1, min(pieceSize, replies.readableBytes))) {
            try channel.writeInbound(piece)
        }
        _ = try channel.finish()
        #expect(try first.futureResult.wait() == [.error("NOAUTH a"), .status("PONG")])
        handler.send([[[65]]], second)
        #expect(throws: ProbeError.self) { try second.futureResult.wait() }
    }

    @Test("a node marks its probe, and skips the reply to the mark")
    func mark() async throws {
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AnswerToMark())
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        defer { server.close(promise: nil) }
        let node = Self.node(at: try #require(server.localAddress?.port))
        let reply = try await NodeProbe.send(
            node,
            ["PING"],
            using: try Encryption(
                of: node,
                in: TestNode.configuration(),
                atRest: nil,
                RecordedLog().logger
            ),
            timeout: .seconds(300)
        )
        #expect(reply == .status("PONG"))
    }

    @Test("a probe reports why TLS failed")
    func failedTLS() async throws {
        try await withSilentNode { node, _ in
            let encryption = Encryption(trusting: "/nonexistent/ca.pem")
            let error = await #expect(throws: ProbeError.self) {
                try await NodeProbe.send(node, ["PING"], using: encryption, timeout: .seconds(300))
            }
            #expect(error?.description.contains("/nonexistent/ca.pem") == true)
        }
    }
}

/// Answers a marked PING, and closes the connection after any other request.
private final class AnswerToMark: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard String(buffer: unwrapInboundIn(data)).contains(NodeNames.probe) else {
            return context.close(promise: nil)
        }
        context.writeAndFlush(NIOAny(ByteBuffer(string: "-NOAUTH a\r\n+PONG\r\n")), promise: nil)
    }
}
