// What a client can make a node hold before it has logged in.

import ClusterConfig
import HoldfastWire
import Keyspace
import NIOCore
import NIOEmbedded
import NodeBasics
import RaftCore
import Routing
import Sealing
import StateMachine
import TestKit
import Testing
import Transport

@testable import Commands
@testable import HoldfastServer
@testable import NodeStorage
@testable import Requests

/// A socket whose other end does not read: no write completes until the test says so.
private final class FullSocket: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    var writes: [(bytes: ByteBuffer, promise: EventLoopPromise<Void>?)] = []
    var reads = 0

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        writes.append((unwrapOutboundIn(data), promise))
    }

    func read(context: ChannelHandlerContext) { reads += 1 }
}

@Suite("Clients that have not logged in")
struct BeforeLoginTests {
    private let bench: TestNode
    private let value = String(repeating: "x", count: 50_000)
    /// The start of a request with a value of twice that size.
    private let start = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n"

    init() throws { bench = try TestNode(peers: [5, 6]) }

    @Test(
        "a large request is dropped as it arrives, and the connection stays usable",
        arguments: [(NodeStage.member, LoginMode.users), (.member, .localOnly), (.removed, .open)]
    )
    func largeRequest(stage: NodeStage, mode: LoginMode) throws {
        bench.setAccess(stage, mode)
        let empties = String(repeating: "$0\r\n\r\n", count: 10_000)
        for parts in [
            [start + value, value, "\r\n"], ["*20001\r\n" + empties, empties, "$0\r\n\r\n"],
        ] {
            for part in parts {
                bench.receive(part)
                #expect(bench.connection.parser.bufferedBytes < 16)
            }
            #expect(try bench.written().hasPrefix(stage == .removed ? "-UNAVAILABLE" : "-NOAUTH"))
        }
        bench.receive("QUIT\r\n")
        #expect(try bench.written() == "+OK\r\n")
    }

    @Test("a write that has waited does not outlast its user", arguments: [true, false])
    func removedUser(isRemoved: Bool) throws {
        let user = User(name: [97], role: .app, verifier: [])
        let dispatcher = bench.connection.dispatcher
        bench.setAccess(.member, .users)
        bench.connection.state.logIn(as: user)
        dispatcher.presence.paused()
        bench.receive("SET a b\r\n")
        try #require(dispatcher.postponed.count == 1)
        _ = bench.reactor.node.users.replace(with: isRemoved ? [] : [user])
        Authentication(bench.connection).usersChanged()
        dispatcher.submitPostponed()
        #expect(dispatcher.postponed.isEmpty == isRemoved)
        #expect(try bench.written().contains("the user was changed") == isRemoved)
    }

    @Test("a large request may follow a login that is still being checked")
    func pipelinedLogin() throws {
        let user = User(name: [97], role: .app, verifier: [])
        bench.setAccess(.starting, .open)
        bench.receive("AUTH a b\r\n")
        // The login starts, but the test takes the place of its check.
        bench.setAccess(.member, .users)
        _ = bench.connection.dispatcher.advance(unsentBytes: 0)
        bench.receive(start + value)
        bench.connection.state.logIn(as: user)
        bench.complete(bench.target(0), with: .ok)
        bench.receive(value + "\r\n")
        #expect(bench.connection.pipeline.running(1)?.frame.byteCount(2) == 100_000)
    }

    @Test(
        "a large request waits, unread, until the node knows its users",
        arguments: [true, false]
    )
    func unknownUsers(isInTime: Bool) throws {
        let socket = FullSocket()
        try bench.channel.pipeline.syncOperations.addHandler(socket)
        bench.setAccess(.starting, .open)
        bench.receive(start + value)
        #expect(socket.reads == 0)
        if isInTime {
            bench.setAccess(.member, .open)
        } else {
            bench.reactor.view.ticks += bench.node.configuration.timing.parkingTicks + 1
        }
        bench.receive("")
        #expect(socket.reads == 1)
        bench.receive(value + "\r\n")
        #expect((bench.connection.pipeline.running(0) != nil) == isInTime)
        #expect(
            String(buffer: bench.connection.output.writer.buffer).hasPrefix("-UNAVAIL") != isInTime
        )
    }

    @Test("replies that the client does not read stop its requests")
    func unreadReplies() throws {
        let socket = FullSocket()
        try bench.channel.pipeline.syncOperations.addHandler(socket)
        bench.setAccess(.member, .users)
        bench.receive(String(repeating: "x\nGET a\n", count: 1_000))
        var replies = 0
        for _ in 0..<100 where replies < 2_000 {
            #expect(socket.reads == 0)
            for _ in 0..<3 {
                bench.receive("")
                bench.connection.flush()
            }
            try #require(socket.writes.count == 1)
            let write = socket.writes.removeFirst()
            #expect(write.bytes.readableBytes < 17 * 1024)
            replies += write.bytes.readableBytesView.count { $0 == UInt8(ascii: "\n") }
            write.promise?.succeed()
        }
        #expect(replies == 2_000)
    }

    @Test("outdated users still keep strangers out", arguments: [NodeStage.starting, .removed])
    func outdatedUsers(stage: NodeStage) throws {
        _ = bench.node.users.replace(with: [User(name: [97], role: .app, verifier: [])])
        bench.setAccess(stage, .users)
        for command in ["INFO", "CLIENT LIST", "SLOWLOG GET", "CONFIG GET *"] {
            bench.receive(command + "\r\n")
            #expect(try bench.written().hasPrefix("-NOAUTH"), "\(command)")
        }
    }

    @Test(
        "a node without users hides its report and its clients, unless its cluster is open",
        arguments: [NodeStage.starting, .removed, .member]
    )
    func joiner(stage: NodeStage) throws {
        let encryption = try Encryption(
            of: bench.node.localNode,
            in: bench.node.configuration,
            atRest: KeyRing(active: .now),
            bench.words.logger
        )
        let bench = try TestNode(first: .join, encryption: encryption)
        #expect(bench.node.notMemberReason?.contains("members add") == true)
        bench.setAccess(stage, .open)
        let other = ClientConnection(bench.channel, .cluster, bench.reactor)
        bench.reactor.connections[2] = other
        let search = ClientSearch(ClientFilter(), from: bench.connection, closes: false)
        #expect(search.visit([1, 2], of: bench.reactor).count == (stage == .member ? 2 : 1))
        let address = "192.0.2.7"
        bench.node.recordDenial(.loginRefused, from: address)
        // INFO has the addresses of the last complete minute.
        _ = bench.node.denials.report(at: MonotonicClock.now().advanced(by: 60_000_000_000))
        bench.node.slowLog.add([.text(address)], in: other.state.application)
        for command in ["INFO", "SLOWLOG GET"] {
            bench.receive(command + "\r\n")
            let reply = try bench.written()
            #expect(reply.contains("cluster_id") == (command == "INFO"))
            #expect(reply.contains(address) == (stage == .member), "\(command)")
        }
        guard stage != .member else { return }
        bench.receive("HOLDFAST REPORT\r\n")
        #expect(try bench.written().hasPrefix("-NOAUTH"))
    }

    @Test("a node that has left only group 0 lets no stranger write to its other groups")
    func halfRemoved() throws {
        let bench = try TestNode()
        _ = bench.node.users.replace(with: [User(name: [97], role: .app, verifier: [])])
        bench.node.users.recordMembership(in: GroupID(0), isRemoved: true)
        #expect([false, true].map(bench.node.users.stage) == [.starting, .leaving])
        bench.setAccess(.leaving, .users)
        bench.receive("SET a 1\r\n")
        #expect(try bench.written().hasPrefix("-UNAVAILABLE"))
    }
}
