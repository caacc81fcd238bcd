// Tests hashes, sets and databases through expiry, flushes and snapshots. `scripts/prove compare`
// compares the replies of all commands with those of Redis.

import Bytes
import HoldfastWire
import StateInvariants
import TestConditions
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Hashes, sets and databases")
struct CollectionTests {
    private var machine = StateMachine.fresh()

    init() { _ = machine.apply(.raiseLevel(.third)) }

    private func command(_ line: String, in database: UInt8 = 0, seed: UInt32 = 0) -> Command {
        guard var call = Call(bytes(line).split(separator: 0x20)) else { preconditionFailure(line) }
        (call.database, call.seed) = (database, seed)
        return .call(call)
    }

    private func numbers(_ range: Range<Int>) -> String {
        range.map(String.init).joined(separator: " ")
    }

    /// Returns the number of entries that it took to free everything.
    private mutating func drain(at time: UInt64) -> Int {
        var entries = 0
        while machine.nextDeadline ?? .latest <= .test(time), entries < 10_000 {
            machine.at(time)
            entries += 1
        }
        return entries
    }

    @Test(
        "a replica that starts from a snapshot continues exactly like the others",
        .slow,
        arguments: 1...3
    )
    mutating func snapshots(seed: UInt64) throws {
        var random = SeededRandom(seed)
        var twin = machine
        for step in 0..<1_500 as Range<UInt64> {
            let (key, other, first) = (
                "k\(random.below(4))", "k\(random.below(4))", random.below(400)
            )
            let some = numbers(
                first..<first + 2 * (1 + random.below(random.below(9) == 0 ? 700 : 4))
            )
            let lines = [
                "SADD \(key) \(some)", "SADD \(key) \(some)", "HSET \(key) \(some)",
                "SREM \(key) \(some)", "HDEL \(key) \(some)",
                "SPOP \(key) 7", "RENAME \(key) \(other)", "COPY \(key) \(other) REPLACE",
                "SDIFFSTORE \(key) \(other) k0",
                "PEXPIRE \(key) 9", "SET \(key) v", "DEL \(key)", "SMEMBERS \(key)",
                random.below(9) == 0 ? "FLUSHDB" : "HGETALL \(key)",
            ]
            let next = command(
                lines[random.below(lines.count)],
                in: UInt8(random.below(2)),
                seed: UInt32(truncatingIfNeeded: random.next())
            )
            machine.at(step)
            twin.at(step)
            let (outcome, twinOutcome) = (machine.apply(next), twin.apply(next))
            try #require(outcome == twinOutcome && machine.digest == twin.digest, "step \(step)")
            guard step % 25 == 0 else { continue }
            try #require(machine.checkInvariants() == [])
            try #require(machine.encodedSnapshot() == twin.encodedSnapshot())
            twin = try StateMachine(snapshot: machine.encodedSnapshot())
        }
        _ = machine.apply(command("FLUSHALL"))
        _ = drain(at: 2_000)
        #expect(machine.records.count == 0 && machine.keyspace.collectionCount == 0)
    }

    @Test(
        "a large set is gone at once, and is freed over many entries",
        .slow,
        arguments: ["DEL s", "PEXPIRE s 1", "FLUSHDB", "SET s v PX 1"]
    )
    mutating func freeing(line: String) {
        for part in 0..<10 {
            _ = machine.apply(command("SADD s " + numbers(part * 10_000..<(part + 1) * 10_000)))
        }
        _ = machine.apply(command(line))
        machine.at(1)
        #expect(
            machine.apply(command("SCARD s")) == .reply(.integer(0))
                && machine.records.count > 99_000
        )
        #expect((150..<300).contains(drain(at: 1)))
        #expect(machine.gauges.payloadBytes == 0)
    }

    @Test("a flush spares sessions, other databases and later keys")
    mutating func flush() {
        _ = machine.apply(.create(login(1, "alice")))
        for number in 0..<5_000 {
            _ = machine.apply(command("SET k\(number) v", in: UInt8(number % 2)))
        }
        _ = machine.apply(command("FLUSHDB"))
        machine.at(1)
        for line in ["SET k0 early", "FLUSHDB", "SET k2 late"] { _ = machine.apply(command(line)) }
        _ = drain(at: 1)
        #expect(
            machine.keyspace.keyCounts.prefix(2) == [1, 2_500] && machine.records.count == 2_502
        )
        #expect(machine.get(bytes("k2")) == bytes("late") && machine.status(1) == .valid)
    }

    @Test("a full set refuses new members, and changes nothing", .slow)
    mutating func limit() {
        for part in 0..<25 {
            _ = machine.apply(command("SADD s " + numbers(part * 10_000..<(part + 1) * 10_000)))
        }
        _ = machine.apply(command("SREM s 0"))
        guard case .reply(.error(let text)) = machine.apply(command("SADD s 1 new newer")) else {
            Issue.record("no error"); return
        }
        #expect(
            text.contains("at most 250000")
                && machine.apply(command("SADD s 1 new new")) == .reply(.integer(1))
        )
    }

    @Test("a snapshot with a member that has no key is refused")
    mutating func orphan() {
        _ = machine.apply(command("SET s v"))
        _ = machine.records.insert(ValueLayout.payload(.member, 0, bytes("m"), []), deadline: nil)
        #expect(throws: DecodeError.self) { try StateMachine(snapshot: machine.encodedSnapshot()) }
    }

    @Test("a forwarded script may run again after a conflict, and is then applied once")
    mutating func forwardedScript() throws {
        func attempt() throws -> Command {
            var sandbox = Sandbox(machine.keyspace, now: machine.time)
            guard case .call(let call) = command("INCR n"),
                case .integer(let sum) = try sandbox.run(call)
            else { throw ErrorReply.syntax }
            return .forwarded(
                .script(sandbox.effects, reply: bytes("\(sum)")),
                ForwardID(sender: 1, number: 0, oldest: 0, lane: 0)
            )
        }
        let outdated = try attempt()
        _ = machine.apply(command("INCR n"))
        #expect(machine.apply(outdated) == .refused(.keysChanged))
        for _ in 0..<2 { #expect(machine.apply(try attempt()) == .value(bytes("2"))) }
        #expect(machine.get(bytes("n")) == bytes("2"))
    }

    @Test("a script that builds on a draft needs the latest level, and keeps its guard in the log")
    mutating func builtScript() throws {
        guard case .call(let call) = command("INCR n") else { throw ErrorReply.syntax }
        var first = Sandbox(machine.keyspace, now: machine.time)
        _ = try first.run(call)
        var second = Sandbox(machine.keyspace, now: machine.time) { [first] _ in first.draft }
        _ = try second.run(call)
        let scripts = [first, second].map { Command.script($0.effects, reply: []) }
        #expect(scripts.map(\.level) == [.floor, .latest])
        var writer = ByteWriter()
        scripts[1].encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        let logged = try Command(from: &reader)
        #expect(machine.apply(logged) == .refused(.keysChanged))
        #expect([scripts[0], logged].map { machine.apply($0) } == [.value([]), .value([])])
    }
}
