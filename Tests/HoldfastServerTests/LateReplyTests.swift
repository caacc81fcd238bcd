// Replies that are valid up to a moment: if the lease has ended when such a reply is complete, no
// byte of it may be left.

import Commands
import HoldfastWire
import NIOCore
import NodeBasics
import RaftCore
import Replica
import StateMachine
import Testing

@testable import HoldfastServer

@Suite("Late replies", .serialized)
struct LateReplyTests {
    @Test("a late reply leaves nothing, and the next one takes its place")
    func late() throws {
        let bench = try Bench()
        bench.receive("GET k\r\n")
        let first = bench.connection.complete(bench.target(0), validUntil: .zero) {
            $0.bulk("stale")
        }
        #expect(first == .leaseExpired)
        #expect(try bench.written() == "")
        let second = bench.connection.complete(bench.target(0), validUntil: .distantFuture) {
            $0.bulk("fresh")
        }
        #expect(second == .done)
        #expect(try bench.written() == "$5\r\nfresh\r\n")
        // It was the only reply to that request.
        bench.connection.complete(bench.target(0)) { $0.bulk("again") }
        #expect(try bench.written() == "")
    }

    @Test("a late reply removes nothing of the replies before and after it")
    func between() throws {
        let bench = try Bench()
        bench.receive("GET a\r\nGET b\r\nGET c\r\n")
        bench.connection.complete(bench.target(0)) { $0.bulk("A") }
        let late = bench.connection.complete(bench.target(1), validUntil: .zero) { $0.bulk("x") }
        #expect(late == .leaseExpired)
        bench.connection.complete(bench.target(2), validUntil: .distantFuture) { $0.bulk("C") }
        // The same for a reply behind the front.
        bench.receive("GET d\r\n")
        let behind = bench.connection.complete(bench.target(3), validUntil: .zero) { $0.bulk("x") }
        #expect(behind == .leaseExpired)
        #expect(try bench.written() == "$1\r\nA\r\n")
        bench.connection.complete(bench.target(1)) { $0.bulk("B") }
        bench.connection.complete(bench.target(3)) { $0.bulk("D") }
        #expect(try bench.written() == "$1\r\nB\r\n$1\r\nC\r\n$1\r\nD\r\n")
    }

    @Test("the reactor keeps a read whose lease has ended, and submits it again")
    func reactor() throws {
        let bench = try Bench()
        bench.receive("GET k\r\n")
        let group = try #require(bench.reactor.groups.compactMap(\.self).first)
        let read = GroupRequest(
            group: group.id,
            slot: 0,
            action: .read(.keyCount),
            target: bench.target(0)
        )
        let now = WallClock.now()
        bench.reactor.reply(with: .readable(validUntil: .zero), to: read, group, now)
        #expect(group.lateReads.count == 1)
        #expect(try bench.written() == "")
        let before = bench.reactor.requests.count
        bench.reactor.resubmitLateReads(of: group)
        #expect(group.lateReads.isEmpty)
        #expect(bench.reactor.requests.count == before + 1)
        bench.reactor.reply(with: .readable(validUntil: .distantFuture), to: read, group, now)
        #expect(group.lateReads.isEmpty)
        #expect(try bench.written() == ":0\r\n")
    }

    @Test(
        "a validation whose lease has ended is repeated, and counts as a guess once",
        arguments: [("VALIDATE", ""), ("VALIDATE", " NOTOUCH"), ("GET", "")]
    )
    func validate(command: String, options: String) throws {
        let bench = try Bench()
        let bytes = [UInt8](repeating: 7, count: SessionID.randomByteCount)
        let id = SessionID.mint(randomBytes: bytes, slot: 0).text
        bench.receive("SESSION \(command) \(id)\(options)\r\n")
        let taken = bench.reactor.requests.take(RequestToken(rawValue: 0))
        let request = try #require(taken)
        guard case .validate(let validate) = request.action else {
            Issue.record("the request is no validate")
            return
        }
        let group = bench.reactor.localGroup(request.group)
        let now = WallClock.now()
        let validation = group.replica.machine.validate(
            validate.handle,
            validate.digest,
            now: now,
            purpose: validate.purpose
        )
        bench.reactor.reply(
            with: .validated(validation, validUntil: .zero),
            to: request,
            group,
            now
        )
        #expect(group.lateReads.count == 1)
        #expect(try bench.written() == "")
        #expect(bench.reactor.node.guesses.report(at: MonotonicClock.now()).total == 0)
        let answer = Answer.validated(validation, validUntil: .distantFuture)
        bench.reactor.reply(with: answer, to: request, group, now)
        let unknown = command == "GET" ? "$-1\r\n" : "*2\r\n$6\r\nstatus\r\n$7\r\nunknown\r\n"
        #expect(try bench.written() == unknown)
        #expect(bench.reactor.node.guesses.report(at: MonotonicClock.now()).total == 1)
    }
}

@Suite("Parts of replies", .serialized)
struct PartReplyTests {
    @Test("parts of replies are in RESP3, whichever version the client uses; whole replies are not")
    func versions() throws {
        let bench = try Bench()
        bench.receive("SESSION EVENTS *\r\nGET k\r\n")
        let versions = (0..<3).map {
            bench.reactor.requests.take(RequestToken(rawValue: $0))?.target.version
        }
        #expect(versions == [.three, .three, .two])
    }

    @Test("a write that only some groups execute has an unknown outcome, and names the cause")
    func partialWrite() throws {
        let bench = try Bench(peers: [5, 6])
        bench.receive("HOLDFAST POLICY SET web IDLE 60\r\n")
        let refusal = ByteBuffer(string: "-TRYAGAIN busy; nothing was done\r\n")
        bench.connection.complete(part: 0, with: ByteBuffer(string: "+OK\r\n"))
        bench.connection.complete(part: 1, with: refusal)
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
