// Replies that are valid up to a moment: if the lease has ended when such a reply is complete, no
// byte of it may be left.

import ClusterStatus
import Commands
import HoldfastWire
import NIOCore
import NodeBasics
import RaftCore
import Replica
import StateMachine
import Testing

@testable import HoldfastServer
@testable import Requests

@Suite("Late replies", .serialized)
struct LateReplyTests {
    @Test("replies keep the order of the requests, and only the first to each counts")
    func order() throws {
        let bench = try TestNode()
        bench.receive("GET a\r\nGET b\r\nGET c\r\n")
        for (sequence, text) in [(0 as UInt64, "A"), (2, "C"), (0, "again"), (2, "again")] {
            bench.complete(bench.target(sequence), with: .text(text))
        }
        #expect(try bench.written() == "$1\r\nA\r\n")
        bench.complete(bench.target(1), with: .text("B"))
        #expect(try bench.written() == "$1\r\nB\r\n$1\r\nC\r\n")
    }

    /// The token of a request that takes the cell of the first again.
    private let repeatToken: UInt64 = 1 << 32
    /// The token of the first batch of lookups.
    private static let batchToken: UInt64 = 0x1_ffff_ffff
    /// A lookup and a step, each with its token and its reply.
    private static let reads = [
        ("GET a\r\n", batchToken, "$-1\r\n"), ("STRLEN a\r\n", 0, ":0\r\n"),
    ]

    @Test("the reactor keeps a read whose lease has ended, and submits it again", arguments: reads)
    func reactor(read: String, token: UInt64, reply: String) throws {
        let bench = try TestNode()
        bench.receive(read)
        let group = GroupID(1)
        bench.answer(.readable(validUntil: .zero), to: token, in: group)
        #expect(try bench.written() == "")
        bench.answer(.readable(validUntil: .distantFuture), to: repeatToken, in: group)
        #expect(try bench.written() == reply)
    }

    @Test("the reads of a turn share an answer, and a later read does not", arguments: reads)
    func shared(read: String, token: UInt64, reply: String) throws {
        let bench = try TestNode()
        bench.receive(read + read)
        bench.queue(.noLeader, to: 99, in: GroupID(1))
        bench.receive(read)
        bench.answer(.readable(validUntil: nil), to: token, in: GroupID(1))
        #expect(try bench.written() == reply + reply)
    }

    @Test(
        "a validation whose lease has ended is repeated, and counts as a guess once",
        arguments: [("VALIDATE", ""), ("VALIDATE", " NOTOUCH"), ("GET", "")]
    )
    func validate(command: String, options: String) throws {
        let bench = try TestNode()
        let bytes = [UInt8](repeating: 7, count: SessionID.randomByteCount)
        let id = SessionID.mint(randomBytes: bytes, slot: 0).text
        bench.receive("SESSION \(command) \(id)\(options)\r\n")
        if command == "VALIDATE" {
            bench.answer(.readable(validUntil: .zero), to: Self.batchToken, in: GroupID(0))
        } else {
            bench.answer(.validated(.unknown, validUntil: .zero), in: GroupID(0))
        }
        #expect(try bench.written() == "")
        #expect(bench.reactor.node.guesses.report(at: MonotonicClock.now()).total == 0)
        let answer = Answer.validated(.unknown, validUntil: .distantFuture)
        bench.answer(answer, to: repeatToken, in: GroupID(0))
        let unknown = command == "GET" ? "$-1\r\n" : "*2\r\n$6\r\nstatus\r\n$7\r\nunknown\r\n"
        #expect(try bench.written() == unknown)
        #expect(bench.reactor.node.guesses.report(at: MonotonicClock.now()).total == 1)
    }
}

@Suite("Parts of replies", .serialized)
struct PartReplyTests {
    @Test("a write that only some groups execute has an unknown outcome, and names the cause")
    func partialWrite() throws {
        let bench = try TestNode(peers: [5, 6])
        bench.receive("HOLDFAST POLICY SET web IDLE 60\r\n")
        let refusal = RESPValue(.notDone("TRYAGAIN busy"))
        bench.complete(bench.submitted[0].target, with: .ok)
        bench.complete(bench.submitted[1].target, with: refusal)
        let expected =
            "-UNAVAILABLE not all groups have answered; the outcome is unknown "
            + "(one group replied: TRYAGAIN busy)\r\n"
        #expect(try bench.written() == expected)
    }
}

@Suite("Reasons to stop")
struct FatalTests {
    @Test("a state that differs from the other nodes' has its own exit code")
    func diverged() {
        #expect(FatalReason.diverged("group 3").exitCode == 76)
        #expect(FatalReason.diverged("group 3").message == "group 3")
        #expect(FatalReason.violation("").exitCode == 70)
    }
}
