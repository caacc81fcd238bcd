// Tests that large HTTP requests and replies are not processed on an event loop, and that the
// requests which wait for another thread are bounded.

import HoldfastWire
import NIOCore
import NIOEmbedded
import NIOPosix
import TestKit
import Testing

@testable import HoldfastServer
@testable import HttpPort

@Suite("Large HTTP requests and replies")
struct LargeWorkTests {
    private let server = HttpServer(connectionsMax: 1, RecordedLog().logger)

    @Test("only a small request is examined on the event loop", arguments: [100, 40_000])
    func thread(cookieBytes: Int) async throws {
        let cookie = "Cookie: " + String(repeating: ";", count: cookieBytes)
        let request = try HttpRequest.get("/auth/nginx", cookie)
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let wasAnsweredAtOnce = try await loop.flatSubmit {
            let reply = server.reply(to: request, on: loop)
            var isAnswered = false
            reply.assumeIsolated().whenSuccess { _ in isAnswered = true }
            return reply.map { [isAnswered] _ in isAnswered }
        }.get()
        #expect(wasAnsweredAtOnce == (cookieBytes == 100))
    }

    @Test("a reply is large by its bytes or by the number of its values")
    func replies() {
        let session = RESPValue.map(Array(repeating: .init("handle", .text("abc")), count: 14))
        #expect(!session.isLarge)
        #expect(RESPValue.array(Array(repeating: session, count: 10)).isLarge)
        let value = RESPValue.bulk(ArraySlice(repeating: 0, count: 9_000))
        #expect(RESPValue.map([.init("fields", value)]).isLarge)
    }

    @Test("a complete large request is refused beyond the common limit, and releases its share")
    func budget() throws {
        let limit = Limits.httpLargeRequestsBytesMax
        server.connections.changeLargeBytes(by: limit - 1)
        let channel = EmbeddedChannel()
        try channel.pipeline.syncOperations.addHandler(HttpHandler(server, channel))
        let cookie = String(repeating: "a", count: 40_000)
        try channel.writeInbound(ByteBuffer(string: "GET / HTTP/1.1\r\nCookie: \(cookie)\r\n\r\n"))
        let reply = String(buffer: try #require(try channel.readOutbound(as: ByteBuffer.self)))
        #expect(reply.hasPrefix("HTTP/1.1 503") && reply.contains("at most 32 MiB"))
        #expect(server.connections.changeLargeBytes(by: 1))
        #expect(!server.connections.changeLargeBytes(by: 1))
    }
}
