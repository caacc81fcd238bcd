// Many clients send long pipelines to one reactor: a turn still ends in time, every client gets a
// share, and a client with a single request does not wait for the pipelines of the others.

import ClusterConfig
import HoldfastWire
import NIOCore
import NIOEmbedded
import NIOPosix
import NodeBasics
import RaftCore
import Routing
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import Requests

@Suite("A busy reactor", .serialized)
struct BusyReactorTests {
    /// Returns the number of replies that were written to a client.
    private static func pongs(_ channel: EmbeddedChannel) throws -> Int {
        var bytes = 0
        while let more = try channel.readOutbound(as: ByteBuffer.self) {
            bytes += more.readableBytes
        }
        return bytes / "+PONG\r\n".utf8.count
    }

    @Test("a turn serves a share of each pipeline, and a newcomer before them")
    func shares() throws {
        let bench = try TestNode()
        let reactor = bench.reactor
        let channels = (0..<50).map { _ in EmbeddedChannel(loop: bench.loop) }
        let connections = channels.map { reactor.open($0, .cluster) }
        // 20,000 requests: no host serves them in the time of one turn.
        let count = 400
        for connection in connections {
            var bytes = ByteBuffer(string: String(repeating: "PING\r\n", count: count))
            connection.received(&bytes)
        }
        reactor.turn()
        let most = try #require(connections.map(\.served).max())
        let least = try #require(connections.map(\.served).min())
        #expect(most <= least + HoldfastServer.Limits.requestsInRow)
        #expect(least < count)
        #expect(reactor.core.turns.isScheduled, "the rest would be forgotten")

        var bytes = ByteBuffer(string: "PING\r\n")
        bench.connection.received(&bytes)
        while try Self.pongs(bench.channel) == 0 { reactor.turn() }
        #expect(
            try #require(connections.map(\.served).max()) <= 2 * HoldfastServer.Limits.requestsInRow
        )

        reactor.core.serveConnections(until: .distantFuture)
        // A turn that runs out of time writes to only a few clients.
        for _ in channels { reactor.turn() }
        #expect(try channels.allSatisfy { try Self.pongs($0) == count })
    }

    @Test("sockets are read between the turns of a long pipeline")
    func sockets() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let bench = try TestNode(loops: [loop])
        let reactor = bench.reactors[1]
        let count = 20_000
        try await SilentServer.with(on: loop) { server in
            let client = try await ClientBootstrap(group: loop)
                .connect(host: "127.0.0.1", port: server.port).get()
            // The server's socket has something to read as soon as the first replies are written.
            let served = server.received.map { reactor.connections.values.first?.served ?? count }
            try await loop.submit {
                var bytes = ByteBuffer(string: String(repeating: "PING\r\n", count: count))
                reactor.open(client, .cluster).received(&bytes)
            }.get()
            #expect(try await served.get() < count)
            try await client.close()
        }
    }

    @Test("a closed connection is no longer served")
    func closed() throws {
        let bench = try TestNode()
        let channel = EmbeddedChannel(loop: bench.loop)
        let connection = bench.reactor.open(channel, .cluster)
        var bytes = ByteBuffer(string: "PING\r\n")
        connection.received(&bytes)
        bench.reactor.closed(connection)
        bench.reactor.turn()
        #expect(try Self.pongs(channel) == 0)
        #expect(connection.served == 0)
    }
}

@Suite("Forwarding to another node", .serialized)
struct ForwarderTests {
    private static let leader = NodeID(2)

    @Test("a request on a connection without replies is returned in time")
    func silence() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let bench = try TestNode(peers: [23], loops: [loop])
        try await SilentServer.with(on: loop) { server in
            // This connection stands for the client; nothing is written to it.
            let client = try await ClientBootstrap(group: loop)
                .connect(host: "127.0.0.1", port: server.port).get()
            let reactor = bench.reactors[1]
            let limit = bench.node.configuration.timing.electionTicks
            var node = bench.node.configuration.nodes[1]
            node.clusterPort = server.port
            let forwarded = try await loop.submit { [node] in
                reactor.peers.members[Self.leader] = node
                let connection = ClientConnection(client, .standalone, reactor)
                reactor.connections[1] = connection
                var bytes = ByteBuffer(string: "GET k\r\n")
                connection.received(&bytes)
                _ = connection.serve(at: MonotonicClock.now())
                let target = ReplyTarget(reactor: 1, connection: 1, sequence: 0)
                connection.dispatcher.follow(.forward(Self.leader), for: target)
                return target
            }.get()
            try await server.received.get()
            let given = try await Self.wait(on: loop) {
                reactor.view.ticks += limit
                for forwarder in reactor.peers.forwarders.values { forwarder.tick() }
                return reactor.connections[1]?.dispatcher.postponed.map(\.target) ?? []
            }
            #expect(given == [forwarded])
            try await client.close()
        }
    }

    /// Returns the first result of `body` that is not empty.
    private static func wait(
        on loop: any EventLoop,
        _ body: @escaping @Sendable () -> [ReplyTarget]
    ) async throws -> [ReplyTarget] {
        for _ in 0..<1_000 {
            let result = try await loop.submit(body).get()
            if !result.isEmpty { return result }
            // The test gets no event when a socket closes, so it asks the loop again.
            try await Task.sleep(for: .milliseconds(5))
        }
        return []
    }
}

extension ClientConnection {
    /// The number of requests that were read.
    fileprivate var served: Int { Int(pipeline.front) + pipeline.count }
}
