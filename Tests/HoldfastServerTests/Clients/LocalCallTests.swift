// Calls within the process, and the scripts of clients that have gone.

import Bytes
import ClusterStatus
import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import RaftCore
import StateMachine
import Synchronization
import TestKit
import Testing

@testable import HoldfastServer
@testable import HttpPort
@testable import NodeCore
@testable import Replica
@testable import Requests

@Suite("Calls for HTTP clients")
struct LocalCallTests {
    private let bench: TestNode
    private let large = RESPValue.bulk(ArraySlice(repeating: 1, count: 10_000))

    init() throws { bench = try TestNode(peers: [5, 6]) }

    /// Returns the call's reply, if its group gives `answer`.
    private func call(
        _ text: String,
        answer: RESPValue,
        for caller: Caller = Caller(),
        as sender: HttpSender = .node
    )
        -> RESPValue?
    {
        var request = HttpRequest(path: "/")
        request.caller = caller
        let server = HttpServer(connectionsMax: 1, bench.words.logger)
        let exchange = HttpExchange(request, at: server, on: bench.loop) { _ in }
        let reply = NIOLockedValueBox<RESPValue?>(nil)
        let arguments = text.split(separator: " ").map { Array($0.utf8) }
        LocalClient(bench.reactors).call(
            arguments,
            within: .seconds(3_600),
            for: exchange,
            as: sender
        ) {
            outcome in
            reply.withLockedValue { $0 = try? outcome.get() }
        }
        // The request was read long ago, so a write first listens for the end of its connection.
        for _ in 0..<2 { bench.reactor.view.clients.tick() }
        for step in bench.submitted { bench.complete(step.target, with: answer) }
        return reply.withLockedValue { $0 }
    }

    @Test("a route that forgets its check runs no command")
    func uncheckedRoute() {
        bench.setAccess(.member, .users)
        let codes: [(Principal.Proof, String?)] = [
            (.anonymous, "NOAUTH"), (.user(.check), "NOPERM"), (.user(.app), nil),
        ]
        for (proof, code) in codes {
            let sender = HttpSender(Principal(proof, at: .http, isLocal: true))
            let reply = call("SESSION REVOKEALL alice WHERE a b", answer: .integer(1), as: sender)
            #expect(code == nil ? reply == .integer(1) : reply?.asError?.code == code)
        }
    }

    @Test("while too many large replies wait, only large reads are refused")
    func largeReplies() {
        let held = ReplyReservation(
            bytes: HoldfastServer.Limits.httpLargeRepliesBytesMax + 1,
            at: LocalClient(bench.reactors)
        )
        #expect(call("HGET a b", answer: large)?.asError?.code == "OVERLOADED")
        #expect(call("HGET a b", answer: .null) == .null)
        #expect(call("GETDEL a", answer: large) == large)
        held.resize(to: 0)
        #expect(call("HGET a b", answer: large) == large)
        #expect(bench.reactor.view.clients.count == 1)
    }

    @Test("a late write of a client that has left reaches no group")
    func givenUp() {
        let caller = Caller()
        caller.socket.hasInputEnded.store(true, ordering: .releasing)
        #expect(call("SET a 1", answer: .ok, for: caller)?.asError?.code == "UNAVAILABLE")
        #expect(bench.submitted.isEmpty)
    }
}

@Suite("Scripts that wait at their leader")
struct ScriptRunnerTests {
    @Test("a script does not run once its client has gone", arguments: [false, true])
    func withdrawn(hasGone: Bool) throws {
        let bench = try TestNode()
        bench.receive("EVAL \"return redis.call('set', KEYS[1], 1)\" 1 a\r\n")
        let group = bench.reactor.core[GroupID(1)]
        _ = group.replica.machine.apply(.raiseLevel(.latest))
        group.scripts = ScriptRunner(group, bench.reactor.core)
        group.scripts?.add(try #require(bench.submitted.first))
        if hasGone { bench.reactor.closed(bench.connection) }
        bench.reactor.view.clients.beginTurn(of: bench.reactor)
        try #require(group.scripts).runNext()
        #expect(group.requests.table.count == (hasGone ? 1 : 2))
    }

    @Test("a forwarded script is repeated although a later one has run")
    func overtaken() throws {
        let bench = try TestNode()
        bench.receive("EVAL return 1 a\r\n")
        let request = try #require(bench.connection.pipeline.running(0))
        let frame = try #require(request.step).operation.forwarded(for: request.frame)
        bench.complete(bench.target(0), with: .array([.null]))
        bench.connection.state.greeted(as: Array(NodeNames.forwarder.utf8))
        for var bytes in [frame.bytes, frame.bytes] { bench.connection.received(&bytes) }
        bench.reactor.core.serveConnections(until: .distantFuture)
        bench.connection.dispatcher.forwarded(bench.target(1), .notDone)
        bench.complete(bench.target(2), with: .ok)
        bench.connection.dispatcher.tick()
        #expect(bench.submitted.map(\.target.sequence) == [0, 1, 2, 1])
    }

    @Test("the node reads on behind a script that waits, to see the end of the connection")
    func listens() throws {
        let bench = try TestNode()
        bench.receive("EVAL return 1 a\r\nSET b " + String(repeating: "x", count: 10_000))
        #expect(!bench.connection.isReading)
        for _ in 0...bench.reactor.view.patienceTicks { bench.connection.dispatcher.tick() }
        bench.reactor.core.serveConnections(until: .distantFuture)
        #expect(bench.connection.isReading)
    }

    @Test("a script that has waited for a leader returns to its dispatcher")
    func afterElection() throws {
        let bench = try TestNode()
        bench.receive("EVAL return 1 a\r\n")
        let group = bench.reactor.core[GroupID(1)]
        _ = group.replica.machine.apply(.raiseLevel(.latest))
        bench.answer(.readable(validUntil: nil), in: group.id)
        #expect(bench.connection.dispatcher.postponed.count == 1)
        #expect(bench.reactor.core.scriptOrder.isEmpty)
    }

    @Test(
        "the end of its input recalls the prompt writes of a node, but not a client's",
        arguments: [false, true]
    )
    func recalled(isNode: Bool) throws {
        let bench = try TestNode()
        if isNode { bench.connection.state.greeted(as: Array(NodeNames.forwarder.utf8)) }
        bench.receive("STRLEN a\r\nSET a 1\r\n")
        bench.connection.inputEnded()
        bench.complete(bench.target(0), with: .integer(0))
        bench.reactor.core.serveConnections(until: .distantFuture)
        #expect(bench.submitted.contains { $0.action.isWrite } != isNode)
        #expect(try bench.written().contains(ErrorReply.recalled.text) == isNode)
    }

    @Test(
        "the waiting write of a silent node is returned, also if it wakes",
        arguments: [false, true]
    )
    func frozenForwarder(isSilent: Bool) throws {
        let bench = try TestNode()
        bench.connection.state.greeted(as: Array(NodeNames.forwarder.utf8))
        bench.receive("STRLEN a\r\nSET a 1\r\n")
        for _ in 0...bench.reactor.view.patienceTicks {
            if !isSilent { bench.receive("\r\n") }
            bench.connection.dispatcher.tick()
        }
        bench.receive("\r\n")
        bench.complete(bench.target(0), with: .integer(0))
        bench.reactor.core.serveConnections(until: .distantFuture)
        #expect(try bench.written().contains(ErrorReply.recalled.text) == isSilent)
        bench.receive("SET a 2\r\n")
        #expect(bench.submitted.count { $0.action.isWrite } == (isSilent ? 1 : 2))
    }
}
