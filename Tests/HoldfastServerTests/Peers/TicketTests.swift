// Tests what a node does with a forwarded write whose reply is lost. Key `a` is in group 1, which
// node 2 leads. The test takes the place of the forwarder.

import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Replica
import Routing
import StateMachine
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import Requests

@Suite("Tickets of forwarded writes")
struct TicketTests {
    private let bench: TestNode
    private var connection: ClientConnection { bench.connection }

    init() throws {
        bench = try TestNode(peers: [5, 6])
        for group: UInt16 in 0...1 {
            bench.reactor.view.forwardNumbers[GroupID(group)] = ForwardNumbers(sender: 7)
        }
    }

    /// Sends the running request with this number, and returns its envelope.
    @discardableResult
    private func forward(_ sequence: UInt64) throws -> Envelope {
        let request = try #require(connection.pipeline.running(sequence))
        let step = try #require(request.step)
        step.ticket =
            step.ticket ?? connection.dispatcher.ticket(for: step.operation, request.frame)
        return try #require(step.ticket).nextEnvelope()
    }

    /// Returns the commands that the next tick submits again.
    private func resubmitted() -> [Command] {
        let before = bench.submitted.count
        connection.dispatcher.tick()
        return bench.submitted[before...].compactMap {
            if case .write(let command, _) = $0.action { command } else { nil }
        }
    }

    @Test("a lost login is repeated here with the id and the secrets that the leader had")
    func sameSecrets() throws {
        bench.receive("SESSION CREATE alice\r\n")
        let envelope = try forward(0)
        let frame = try #require(connection.pipeline.running(0)).frame
        var (parser, bytes) = (RequestParser(), frame.bytes(after: envelope.arguments))
        parser.feed(&bytes)
        guard case .request(var received)? = parser.next(),
            let opened = try Envelope(opening: &received),
            case .keyed(let atLeader) = try bench.reactor.view.reader.reader(for: opened).read(
                received
            ),
            case .write(let command, _) = atLeader.action
        else { throw ErrorReply.syntax }
        connection.dispatcher.forwarded(bench.target(0), .lost)
        #expect(resubmitted() == [.forwarded(command, opened.id)])
        #expect(try bench.written() == "")
    }

    @Test("after a loss, only the state machine can say that nothing was done")
    func refusals() throws {
        bench.receive(String(repeating: "INCRBY a 1\r\n", count: 3))
        for sequence: UInt64 in 0...2 { try forward(sequence) }
        for sequence: UInt64 in 0...1 {
            connection.dispatcher.forwarded(bench.target(sequence), .lost)
        }
        let full = RESPValue(.notDone("OOM full"))
        for (sequence, reply) in [full, RESPValue(.notInteger), full].enumerated() {
            connection.dispatcher.forwarded(bench.target(UInt64(sequence)), .reply(reply))
        }
        let lines = try bench.written().split(separator: "\r\n")
        #expect(lines[0].hasSuffix("the outcome is unknown (OOM full)"))
        #expect(lines[1].hasPrefix("-ERR value") && lines[2] == "-OOM full; nothing was done")
    }

    @Test("a number stays open until its write is answered, and one that was refused is not reused")
    func numbers() throws {
        bench.receive(String(repeating: "SET a 1\r\n", count: 3))
        for sequence: UInt64 in 0...2 { try forward(sequence) }
        connection.dispatcher.forwarded(bench.target(1), .reply(.ok))
        #expect(try forward(2).id.oldest == 0)
        connection.dispatcher.forwarded(bench.target(0), .reply(.ok))
        #expect(try forward(2).id.oldest == 2)
        connection.dispatcher.forwarded(bench.target(2), .notDone)
        let id = try forward(2).id
        #expect(id.number == 3 && id.oldest == 3)
    }

    @Test("a write that was never sent does not run after a later one that was lost")
    func order() throws {
        bench.receive("SET a 1\r\nSET a 2\r\n")
        try forward(1)
        connection.dispatcher.forwarded(bench.target(0), .notDone)
        connection.dispatcher.forwarded(bench.target(1), .lost)
        #expect(resubmitted().count == 1)
        #expect(try bench.written().hasPrefix("-UNAVAILABLE a later write was executed first"))
    }

    @Test("a write waits for a leader outside the replica if an earlier one may need a repeat")
    func held() throws {
        let client = ClientConnection(bench.channel, .standalone, bench.reactor)
        bench.reactor.connections[2] = client
        var bytes = ByteBuffer(string: "SET a 1\r\nSET b 1\r\nSET a 2\r\n")
        client.received(&bytes)
        bench.reactor.core.serveConnections(until: .distantFuture)
        #expect(
            (0...2).map { client.pipeline.running($0)?.step?.state } == [.here, .here, .postponed]
        )
    }

    @Test(
        "only a transaction that may return much leaves the connection of the logins",
        arguments: [("EXPIRE a 5", Forward.Lane.Kind.smallWrites), ("MGET a a", .largeWrites)]
    )
    func lanes(command: String, kind: Forward.Lane.Kind) {
        bench.receive("MULTI\r\nHSET a f 1\r\n\(command)\r\nEXEC\r\n")
        #expect(bench.submitted.map { Forward.Lane(to: NodeID(2), for: $0.action).kind } == [kind])
    }

    @Test("a large write has its own connection, which the next write of its client takes too")
    func largeWrite() {
        let client = ClientConnection(bench.channel, .standalone, bench.reactor)
        let value = String(repeating: "v", count: 100_000)
        var bytes = ByteBuffer(
            string: "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\n\(value)\r\nDEL a\r\n"
        )
        client.received(&bytes)
        bench.reactor.core.serveConnections(until: .distantFuture)
        let (large, next) = (client.pipeline.running(0)?.step, client.pipeline.running(1)?.step)
        #expect(large?.forward(to: NodeID(2), after: nil).kind == .largeWrites)
        #expect(next?.forward(to: NodeID(2), after: large).kind == .largeWrites)
    }

    @Test("only a node may send an envelope")
    func notFromClients() throws {
        bench.receive("FORWARDED 12345678abc SET a 1\r\n")
        #expect(try bench.written().hasPrefix("-ERR unknown command"))
    }
}
