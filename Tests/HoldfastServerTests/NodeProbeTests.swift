import ClusterConfig
import HoldfastWire
import NIOCore
import NIOEmbedded
import NIOPosix
import RaftCore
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
            let node = NodeConfiguration(
                name: "n1",
                id: NodeID(1),
                host: "127.0.0.1",
                clusterPort: server.port,
                standalonePort: 1,
                peerPort: 2,
                dataDirectory: nil
            )
            try await body(node, server.received)
        }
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
        var gone: NodeConfiguration?
        try await withSilentNode { node, _ in gone = node }
        let node = try #require(gone)
        // The default time limit may be too short while other tests use the processors.
        let error = await #expect(throws: ProbeError.self) {
            try await NodeProbe.send(node, ["PING"], timeout: .seconds(300))
        }
        #expect(error?.description == "127.0.0.1:\(node.clusterPort): not reachable")
    }

    @Test("a reply in another protocol is reported as such")
    func otherProtocol() throws {
        let channel = EmbeddedChannel(handler: RequestHandler(Encryption.none))
        let reply = channel.eventLoop.makePromise(of: RESPValue.self)
        try channel.writeOutbound(Request(["PING"], reply))
        try channel.writeInbound(ByteBuffer(string: "HTTP/1.1 400 Bad Request\r\n\r\n"))
        _ = try? channel.finish(acceptAlreadyClosed: true)
        let error = #expect(throws: ProbeError.self) { try reply.futureResult.wait() }
        #expect(error?.description.contains("not valid RESP") == true)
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
