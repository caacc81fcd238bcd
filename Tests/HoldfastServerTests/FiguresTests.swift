// Tests which requests a node counts, and which events it keeps for the dashboard.

import HoldfastWire
import Keyspace
import NIOCore
import NIOEmbedded
import StateMachine
import Testing

@testable import ClusterStatus
@testable import HoldfastServer
@testable import Requests
@testable import Transport

@Suite("A node's figures")
struct FiguresTests {
    @Test(
        "requests and errors count for clients, but not for other nodes",
        arguments: ["app", NodeNames.forwarder, NodeNames.probe]
    )
    func counted(name: String) throws {
        let count: UInt64 = name == "app" ? 1 : 0
        let errors: [String: UInt64] = name == "app" ? ["ERR": 1, "OVERLOADED": 1] : [:]
        let bench = try TestNode(peers: [5, 6])
        bench.receive("HOLDFAST NONCE\r\nHELLO 2 SETNAME \(name)\r\nnonsense\r\nGET a\r\n")
        bench.complete(bench.target(3), with: .error("OVERLOADED"))
        #expect(try bench.written().hasSuffix("-OVERLOADED\r\n"))
        let report = bench.node.report()
        #expect(report.reads.count == count)
        #expect(report.errors == errors)
        #expect(bench.node.answeredRequests == count + count)
        #expect(bench.node.commandReports.isEmpty == (count == 0))
    }

    @Test("a probe that must log in counts no error, but a wrong password does")
    func beforeLogin() throws {
        let bench = try TestNode()
        bench.reactor.view.loginRule = .needed
        bench.receive("HELLO 2 SETNAME \(NodeNames.probe)\r\nINFO\r\n")
        bench.receive("AUTH \(NodeNames.user) wrong\r\n")
        #expect(try bench.written().contains("-NOAUTH Authentication"))
        #expect(bench.node.report().errors == ["WRONGPASS": 1])
    }

    @Test("a node marks its probe, and skips the reply to the mark", arguments: [1, 100])
    func probe(pieceSize: Int) throws {
        let channel = EmbeddedChannel(handler: RequestHandler(.none, isProbeOfNode: true))
        let reply = channel.eventLoop.makePromise(of: RESPValue.self)
        try channel.writeOutbound(Request(["PING"], reply))
        let first = try #require(try channel.readOutbound(as: ByteBuffer.self))
        #expect(String(buffer: first).contains(NodeNames.probe))
        var replies = ByteBuffer(string: "-NOAUTH HELLO\r\n+PONG\r\n")
        while replies.readableBytes > 0 {
            let piece = replies.readSlice(length: min(pieceSize, replies.readableBytes))
            try channel.writeInbound(try #require(piece))
        }
        _ = try channel.finish()
        #expect(try reply.futureResult.wait() == .status("PONG"))
    }

    @Test("many logins displace neither a rare event nor newer logins of another group")
    func events() {
        func event(_ kind: SessionEvent.Kind, at time: UInt64) -> SessionEvent {
            let requester = Requester(user: [UInt8](), address: "".utf8, arguments: "".utf8)
            var event = SessionEvent(kind, of: [], by: requester)
            event.time = MachineTime(millisecondsSince1970: time)
            return event
        }
        var lists = EventLists()
        lists.add([event(.policySet, at: 1), event(.revoked, at: 900)])
        lists.add((2...500).map { event(.created, at: $0) })
        #expect(lists.notable.map(\.kind) == [.policySet])
        #expect(lists.routine.prefix(3).map(\.time.millisecondsSince1970) == [900, 500, 499])
        #expect(lists.routine.count == HoldfastServer.Limits.recentEventsKept)
    }
}
