// A request that runs out of time behind other requests is OVERLOADED. Only a request that waited
// for a leader reports that there is none.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import NIOEmbedded
import RaftCore
import Replica
import Routing
import StateMachine
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import Requests

@Suite("A busy leader")
struct BusyLeaderTests {
    private let bench: TestNode
    private let parking: Int

    init() throws {
        bench = try TestNode(peers: [5, 6])
        parking = bench.node.configuration.timing.parkingTicks
    }

    @Test(
        "a write that waits for a later write keeps the cause of its delay",
        arguments: [(true, "-OVERLOADED too many"), (false, "-UNAVAILABLE no leader")]
    )
    func behindLaterWrite(isBusy: Bool, error: String) throws {
        bench.receive("SET a 1\r\nSET a 2\r\n")
        bench.connection.dispatcher.forwarded(bench.target(0), isBusy ? .busy : .notDone)
        for _ in 0...parking {
            #expect(try bench.written() == "")
            bench.reactor.view.ticks += 1
            bench.connection.dispatcher.tick()
        }
        #expect(try bench.written().hasPrefix(error))
    }

    @Test(
        "a write that a later write has overtaken keeps the cause of its delay",
        arguments: [(true, "-OVERLOADED a later"), (false, "-UNAVAILABLE a later")]
    )
    func overtaken(isBusy: Bool, error: String) throws {
        bench.receive("SET a 1\r\nSET a 2\r\n")
        bench.connection.dispatcher.forwarded(bench.target(0), isBusy ? .busy : .notDone)
        bench.connection.dispatcher.forwarded(bench.target(1), .reply(.status("OK")))
        bench.connection.dispatcher.tick()
        #expect(try bench.written().hasPrefix(error))
    }

    @Test("a write that waits only for an earlier one does not blame the leader")
    func behindEarlierWrite() throws {
        let client = ClientConnection(bench.channel, .standalone, bench.reactor)
        var bytes = ByteBuffer(string: "SET a 1\r\nSET a 2\r\n")
        client.received(&bytes)
        bench.reactor.core.serveConnections(until: .distantFuture)
        let requests = try [0, 1].map { try #require(client.pipeline.running($0)) }
        // The test node knows no leader, which it has noted for the second write.
        client.dispatcher.missedLeaderTick = .min
        client.dispatcher.forwarded(client.dispatcher.target(of: requests[0]), .busy)
        bench.reactor.view.ticks += parking + 1
        client.dispatcher.follow(
            .forward(NodeID(5)),
            for: client.dispatcher.target(of: requests[1])
        )
        #expect(String(buffer: try #require(requests[1].reply)).hasPrefix("-OVERLOADED"))
    }

    @Test("a connection takes no more than 4 MiB behind a running write")
    func bulkLoad() {
        let write =
            "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$524288\r\n\(String(repeating: "v", count: 524_288))\r\n"
        bench.receive(String(repeating: write, count: 10))
        #expect(bench.connection.pipeline.count == 8)
    }

    @Test(
        "a late MOVED blames the load, unless the request has looked for a leader before",
        arguments: [(false, "-OVERLOADED"), (true, "-UNAVAILABLE no leader")]
    )
    func lateRedirect(hasFailedBefore: Bool, error: String) throws {
        bench.receive("SET a 1\r\n")
        if hasFailedBefore { bench.connection.dispatcher.forwarded(bench.target(0), .notDone) }
        bench.reactor.view.ticks += parking + 1
        bench.connection.dispatcher.forwarded(bench.target(0), .reply(.error("MOVED 15495 h:1")))
        #expect(try bench.written().hasPrefix(error))
    }

    @Test("a request that has looked for a leader does not blame the load at its last attempt")
    func lastAttempt() throws {
        bench.receive("SET a 1\r\n")
        bench.connection.dispatcher.forwarded(bench.target(0), .notDone)
        bench.reactor.view.ticks = parking
        bench.connection.dispatcher.tick()
        let request = try #require(bench.submitted.last)
        try #require(request.ticksWaited == parking)
        let group = bench.reactor.core[request.group]
        group.requests.lastLedTick = parking
        bench.reactor.core.fail(request, with: .noLeader, group)
        #expect(try bench.written().hasPrefix("-UNAVAILABLE no leader"))
    }

    @Test(
        "a short gap between leaders is not blamed for a long wait in queues",
        arguments: [
            (true, true, "-OVERLOADED"), (true, false, "-UNAVAILABLE no leader"),
            (false, true, "-UNAVAILABLE no leader"),
        ]
    )
    func shortGap(hasWaited: Bool, wasLedRecently: Bool, error: String) throws {
        bench.receive("SET a 1\r\n")
        var request = try #require(bench.submitted.first)
        let group = bench.reactor.core[request.group]
        bench.reactor.view.ticks = parking + 1
        (request.ticksWaited, request.hasMissedLeader) = (hasWaited ? parking : 0, false)
        group.requests.lastLedTick = wasLedRecently ? parking : 0
        bench.reactor.core.fail(request, with: .noLeader, group)
        #expect(try bench.written().hasPrefix(error))
    }
}
