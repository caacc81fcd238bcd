import HoldfastWire
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import RaftCore
import TestKit
import Testing

@testable import ClusterConfig
@testable import HoldfastServer
@testable import HttpPort
@testable import Keyspace
@testable import NodeCore
@testable import Requests

@Suite("The memory of clients")
struct ClientMemoryTests {
    private static let value = ArraySlice(repeating: UInt8(ascii: "v"), count: 1 << 20)

    private func client(_ number: UInt64) -> ClientID { ClientID(reactor: 0, connection: number) }

    @Test("above the limit the largest client is closed, once")
    func eviction() {
        var memory = ClientMemory()
        for (number, bytes, evicted) in [
            (1, 60, false), (2, 30, false), (3, 20, true), (1, 70, false),
        ] {
            memory.record(bytes, of: client(UInt64(number)))
            check(memory.shrink(to: 100), evicted ? [client(1)] : [])
        }
        memory.closed(client(1))
        memory.closed(client(2))
        #expect(memory.bytes == 20)
        #expect(memory.evictedCount == 1)
    }

    @Test("many small clients of one application do not get another's larger one closed")
    func applications() {
        var memory = ClientMemory()
        memory.record(30, of: client(1), in: 1)
        for number in 2...10 { memory.record(10, of: client(UInt64(number)), in: 2) }
        check(memory.shrink(to: 100), [client(10), client(9)])
    }

    @Test("large requests take turns, and a client that stalls loses its turn")
    func gate() {
        var gate = LargeRequestGate()
        check([1, 2, 1].map { gate.enter($0, at: 0) }, [true, false, true])
        check(gate.leave(2), [])
        check(gate.leave(1), [2])
        check(gate.enter(2, at: 0), true)
        check(gate.enter(3, at: NodeCore.Limits.largeRequestTicks), true)
        let passed = (NodeCore.Limits.largeRequestTicks...200).first { tick in
            gate.extendTurn(of: 3, at: tick)
            return gate.enter(4, at: tick)
        }
        check(
            passed,
            2 * NodeCore.Limits.largeRequestTicks
                + NodeCore.Limits.busyLargeRequestTicks - 1
        )
    }

    @Test(
        "of clients that close at once, only the first are read to their ends",
        arguments: [false, true]
    )
    func unasked(isFirst: Bool) throws {
        let bench = try TestNode()
        let most = NodeCore.Limits.unaskedBytesMax
        if !isFirst { check(bench.reactor.core.memory.unaskedInput.admit(most, of: 9), true) }
        for _ in 0..<4 {
            var bytes = ByteBuffer(repeating: 10, count: most / 2)
            bench.connection.received(&bytes)
            bench.connection.readComplete()
        }
        #expect(bench.connection.parser.bufferedBytes == (isFirst ? 2 * most : 0))
        #expect(
            bench.reactor.node.shared.memory.withLockedValue(\.clients.evictedCount)
                == (isFirst ? 0 : 1)
        )
    }

    @Test("large and small replies keep their order, and go out in slices")
    func slices() throws {
        let bench = try TestNode()
        bench.receive("GET a\r\nGET b\r\nGET c\r\nGET d\r\n")
        let replies: [RESPValue] = [
            .integer(1), .bulk(Self.value), .integer(2), .array([.bulk(Self.value), .null]),
        ]
        for number in [3, 1, 2, 0] {
            bench.complete(bench.target(UInt64(number)), with: replies[number])
        }
        var (expected, written) = (ReplyWriter(buffer: ByteBuffer(), version: .two), "")
        for reply in replies { expected.value(reply) }
        while case let slice = try bench.written(), !slice.isEmpty {
            #expect(slice.utf8.count <= 64 * 1024)
            written += slice
        }
        let isEqual = written == String(buffer: expected.buffer)
        #expect(isEqual)
        #expect(bench.node.shared.memory.withLockedValue(\.clients.bytes) == 0)
    }

    @Test("stored values count as a client's once it has left them unread for a while")
    func unread() throws {
        let bench = try TestNode()
        bench.reactor.core.limitMemory(to: 1)
        bench.receive("HVALS a\r\n")
        bench.complete(
            bench.target(0),
            with: .array(Array(repeating: .bulk(Self.value), count: 200))
        )
        bench.connection.dispatcher.tick()
        #expect(bench.node.shared.memory.withLockedValue(\.clients.evictedCount) == 0)
        bench.reactor.view.ticks += HoldfastServer.Limits.sharedReplyTicks + 1
        bench.connection.dispatcher.tick()
        #expect(bench.node.shared.memory.withLockedValue(\.clients.evictedCount) == 1)
    }

    @Test("a trickling upload is closed only if memory is short", arguments: [false, true])
    func stalled(isShort: Bool) throws {
        let bench = try TestNode()
        bench.receive("*2\r\n$4\r\nECHO\r\n$900000\r\n" + String(repeating: "x", count: 200_000))
        for _ in 0..<HoldfastServer.Limits.stalledRequestTicks {
            bench.receive("x")
            bench.reactor.core.memory.permissions.slowsClients = isShort
            bench.connection.tick()
        }
        #expect(bench.connection.isOpen)
        bench.connection.tick()
        #expect(bench.connection.isOpen != isShort)
        #expect(try bench.written().hasPrefix("-OVERLOADED") == isShort)
        #expect((bench.node.shared.memory.withLockedValue(\.clients.bytes) == 0) == isShort)
    }

    /// A socket that counts its reads, and takes no reply until `drain`.
    private final class FullSocket: ChannelOutboundHandler {
        typealias OutboundIn = ByteBuffer

        var reads = 0
        private var promises: [EventLoopPromise<Void>?] = []

        /// Fills the socket of the node's client with a reply.
        init(_ bench: TestNode) throws {
            try bench.channel.pipeline.syncOperations.addHandler(self)
            bench.receive("GET a\r\n")
            bench.complete(bench.target(0), with: .bulk(ClientMemoryTests.value))
            bench.connection.flush()
            bench.channel.isWritable = false
            bench.connection.readComplete()
            reads = 0
        }

        func read(context: ChannelHandlerContext) { reads += 1 }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            promises.append(promise)
        }

        func drain() { for promise in exchange(&promises, with: []) { promise?.succeed() } }
    }

    @Test("a pipeline whose replies are not read is read ahead, counted, and closed at its limit")
    func longPipeline() throws {
        let bench = try TestNode()
        let (socket, connection) = (try FullSocket(bench), bench.connection)
        defer { socket.drain() }
        let ticks = (1...100).first { _ in
            connection.tick()
            return socket.reads > 0
        }
        #expect(ticks == HoldfastServer.Limits.unreadReplyTicks)
        for _ in 0...HoldfastServer.Limits.deadlockTicks { connection.tick() }
        #expect(connection.isOpen, "the node does not block a client that it reads from")
        let requests = ByteBuffer(string: String(repeating: "GET abc\r\n", count: 100_000))
        while connection.isReading, socket.reads < 100 {
            var bytes = requests
            connection.received(&bytes)
            connection.readComplete()
            bench.reactor.core.serveConnections(until: .distantFuture)
        }
        let most = HoldfastServer.Limits.pipelineBytesMax
        #expect((most..<most + 1_000_000).contains(connection.parser.bufferedBytes))
        // The parser keeps its storage while the requests are taken from it.
        for _ in 0..<200_000 { _ = connection.parser.next() }
        #expect(connection.parser.bufferedBytes < most && connection.heldBytes >= most)
        bench.receive(String(repeating: "GET abc\r\n", count: 200_000))
        connection.tick()
        #expect(!connection.isOpen)
        #expect(bench.node.shared.memory.withLockedValue(\.clients.evictedCount) == 1)
    }

    @Test("a client that reads slowly is neither read ahead nor closed")
    func slowReader() throws {
        let bench = try TestNode()
        let socket = try FullSocket(bench)
        defer { socket.drain() }
        for _ in 0..<10 {
            for _ in 1..<HoldfastServer.Limits.unreadReplyTicks { bench.connection.tick() }
            socket.drain()
            bench.connection.flush()
        }
        #expect(socket.reads == 0 && bench.connection.isOpen)
        #expect(bench.connection.output.hasLargeReplies)
    }

    @Test("the memory beside the data limits the connections, by what each costs")
    func connections() throws {
        var limits = ServerLimits()
        limits.memoryBytesMax = 256 << 20
        #expect(limits.connectionsMax(hasTLS: true, hostBytes: .max) == 2_457)
        #expect(limits.connectionsMax(hasTLS: false, hostBytes: .max) == 9_830)
        #expect(limits.connectionsMax(hasTLS: true, hostBytes: 448 << 20) == 1_843)
        #expect(limits.connectionsMax(hasTLS: true, hostBytes: 64 << 20) == 1_228)
        let bench = try TestNode()
        bench.node.limits = limits
        #expect(bench.node.limits.clientsMax < limits.clientsMax)
    }

    @Test("HTTP connections get the memory that RESP clients leave, and always a few")
    func httpConnections() throws {
        let bench = try TestNode()
        bench.node.limits.memoryBytesMax = 256 << 20
        let server = HttpServer(connectionsMax: 16_384, bench.words.logger)
        server.stage = .running(ObservedNode(bench.node, LocalClient(bench.reactors)))
        let all = server.connectionsMax
        for _ in 0..<100 { _ = bench.node.board.open(limit: .max) }
        #expect(all < 10_000 && server.connectionsMax == all - 100)
        for _ in 0..<all { _ = bench.node.board.open(limit: .max) }
        #expect(server.connectionsMax == 384)
    }

    @Test("a client that reads has longer, but not for ever")
    func reading() throws {
        let bench = try TestNode()
        bench.receive("HVALS a\r\n")
        let reply = RESPValue.array(Array(repeating: .bulk(Self.value), count: 200))
        bench.complete(bench.target(0), with: reply)
        let counted = stride(from: 0, through: HoldfastServer.Limits.slowReplyTicks + 10, by: 10)
            .filter { tick in
                _ = bench.connection.output.unsent.takeSlice(bytesMax: 100, at: tick)
                return bench.connection.output.unsent.heldBytes(at: tick) > Self.value.count
            }
        #expect(counted == [HoldfastServer.Limits.slowReplyTicks + 10])
    }

    @Test("only a long queue of messages slows clients down, and a late one closes subscribers")
    func lateMessage() throws {
        let bench = try TestNode()
        let reactor = bench.reactor
        var request = ByteBuffer(string: "SUBSCRIBE news\r\n")
        bench.connection.received(&request)
        reactor.core.serveConnections(until: .distantFuture)
        let delivery = Delivery(
            publication: Publication(channel: ArraySlice("other".utf8), message: [])
        )
        for _ in 0..<50_000 { reactor.queue(delivery) }
        reactor.turn()
        #expect(
            !reactor.messages.isEmpty && !reactor.core.turns.isBehind
                && reactor.core.turns.isScheduled
        )
        for _ in 0..<50_000 { reactor.queue(delivery) }
        #expect(reactor.messages.length == .long && bench.connection.isOpen)
        reactor.view.ticks += 21_000 / reactor.node.configuration.timing.tick
        reactor.enforceMessageLimits()
        bench.loop.run()
        #expect(reactor.messages.isEmpty && !bench.connection.isOpen)
    }

    @Test("subscribers share a message, and its delivery can pause after each of them")
    func message() throws {
        let bench = try TestNode()
        let subscribers = (2...101 as ClosedRange<UInt64>).map { id in
            let channel = EmbeddedChannel(loop: bench.loop)
            let connection = ClientConnection(channel, .cluster, bench.reactor)
            bench.reactor.connections[id] = connection
            var request = ByteBuffer(string: "SUBSCRIBE news\r\n")
            connection.received(&request)
            return connection
        }
        bench.reactor.core.serveConnections(until: .distantFuture)
        bench.reactor.queue(
            Delivery(
                publication: Publication(channel: ArraySlice("news".utf8), message: Self.value)
            )
        )
        var calls = 0
        while !bench.reactor.messages.isEmpty {
            bench.reactor.deliverMessages(until: .zero)
            calls += 1
        }
        #expect(calls >= 100)
        #expect(subscribers.allSatisfy { $0.output.unsentBytes > Self.value.count })
        let held = subscribers.map { $0.output.unsent.heldBytes(at: .max) }.reduce(0, +)
        #expect(held < Self.value.count + 100 * 256)
    }
}
