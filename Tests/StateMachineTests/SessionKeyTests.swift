// Tests that a deleted session key stays deleted, by examples and against a plain model.

import Bytes
import HoldfastWire
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Session keys")
struct SessionKeyTests {
    private var machine = StateMachine.latest

    init() { machine.addRule("s:") }

    @Test(
        "each way of deleting a key leaves a mark",
        arguments: [
            "DEL s:a", "GETDEL s:a", "PEXPIRE s:a 0", "SET s:a v PXAT 1", "RENAME s:a b",
            "FLUSHALL",
            "SUNIONSTORE s:a none", "DEL s:a & HSET s:a f v; HDEL s:a f",
            "DEL s:a & RPUSH s:a e; LPOP s:a",
        ]
    )
    mutating func deletions(lines: String) throws {
        try machine.run("SET s:a v; \(lines)")
        machine.publications = []
        let late = machine.apply(try keyCommand("HSETNX s:a f v & EXPIRE s:a 9 & PUBLISH c s:a"))
        #expect(late == .reply(.array([.integer(1), .integer(1), .integer(0)])))
        #expect(!machine.has("s:a") && machine.publications?.map(\.channel) == [bytes("c")])
        let events = machine.allEvents
        #expect(events.map(\.kind) == [.created, .revoked, .usedAfterEnd])
        #expect(Set(events.map(\.handle)).count == (lines == "FLUSHALL" ? 2 : 1))
        machine.at(100)
        try machine.run("SET s:a v")
        #expect(machine.has("s:a") && machine.keyspace.sessionKeys.memoryBytes == 0)
    }

    @Test("a rename is a rotation, and an expiry leaves no mark")
    mutating func events() throws {
        try machine.run("SET s:a v PX 5; RENAME s:a s:b; SET s:b! lock; DEL s:b!")
        machine.at(5)
        try machine.run("SET s:b v")
        let events = machine.allEvents
        try #require(events.map(\.kind) == [.created, .rotated, .expired, .created])
        #expect(events[1].successor == events[2].handle)
    }

    @Test("replies and keys are those of a plain model, also after a snapshot", arguments: 1...3)
    mutating func model(seed: UInt64) throws {
        var random = SeededRandom(seed)
        let names = ["s:a", "s:b", "s:c", "s:a!", "other"]
        let forms = [
            "SET K v", "SET K v PX 30", "SET K v XX", "SETNX K v", "MSETNX K v", "MSET K v K v",
            "DEL K K",
            "HSET K f v", "HDEL K f", "RENAME K K", "RENAMENX K K", "COPY K K", "APPEND K v",
            "RPUSH K e",
        ]
        var (plain, twin, marks) = (StateMachine.latest, machine, [String: UInt64]())
        var (now, prevented): (UInt64, UInt64) = (0, 0)
        for step in 0..<1_000 {
            now += UInt64(random.below(12))
            plain.at(now)
            let parts = (0...random.below(3)).map { _ in
                forms[random.below(forms.count)].replacing(/K/) { _ in
                    names[random.below(names.count)]
                }
            }
            var next = try keyCommand(parts.joined(separator: " & ")[...])
            let before = plain
            var replies: [RESPValue] = []
            var claimed: Set<ArraySlice<UInt8>?> = []
            for call in next.calls {
                replies.append(plain.keyspace.apply(call))
                if call.command.name.hasSuffix("nx"), replies.last == .integer(1) {
                    claimed.insert(call.keys.last?.name)
                }
            }
            for name in names.prefix(3) where before.has(name) != plain.has(name) {
                if before.has(name) {
                    marks[name] = now + 100
                } else if claimed.contains(bytes(name)) {
                    marks[name] = nil
                } else if marks[name] ?? 0 > now {
                    try plain.run("DEL \(name)")
                    prevented += 1
                }
            }
            machine.at(now)
            twin.at(now)
            var expected = Outcome.reply(replies.count == 1 ? replies[0] : .array(replies))
            if random.chance(30) {
                var sandbox = Sandbox(machine.keyspace, now: machine.time)
                try #require(try next.calls.map { try sandbox.run($0) } == replies)
                (next, expected) = (.script(sandbox.effects, reply: []), .value([]))
            }
            let outcomes = [machine.apply(next), twin.apply(next)]
            try #require(outcomes == [expected, expected], "\(parts)")
            try #require(names.allSatisfy { machine.has($0) == plain.has($0) }, "\(parts)")
            try #require(twin.digest == machine.digest)
            guard step.isMultiple(of: 50) else { continue }
            twin = try StateMachine(snapshot: twin.encodedSnapshot())
            try #require(machine.fullCheck + twin.fullCheck == [])
        }
        #expect(machine.keyspace.sessionKeys.preventedCount == prevented && prevented > 100)
    }

    @Test("flushed keys stay deleted before, during and after the sweep")
    mutating func flushes() throws {
        try machine.fill("s:", 7_000)
        try machine.run("FLUSHDB; SET s:new v; SET s:1 v NX; FLUSHDB")
        for step in 1...5 {
            var twin = try StateMachine(snapshot: machine.encodedSnapshot())
            let late = "MSET s:new v s:1 v s:\(6_990 + step) v s:\(step * 1_000) v"
            try machine.run(late)
            try twin.run(late)
            #expect(machine.keyspace.keyCount == 0)
            machine.at(1)
            twin.at(1)
            #expect(twin.encodedSnapshot() == machine.encodedSnapshot())
        }
        #expect(
            machine.counters.revoked == 7_002 && machine.keyspace.sessionKeys.markCount == 7_001
        )
    }

    @Test("a restore knows a later flush before its sweep, and ignores an earlier one")
    mutating func restoreAfterFlush() throws {
        try machine.run("SET s:old v; FLUSHDB; SET s:a v")
        var backup = try StateMachine(snapshot: machine.encodedSnapshot())
        for (line, ended) in [("DEL none", 0), ("FLUSHDB", 1)] {
            try machine.run(line)
            let list = machine.allEvents.filter { $0.kind == .revoked }.map(\.handle)
            let counts = backup.endSessionKeys(where: list.contains)
            #expect(counts.ended == ended)
        }
        let parent = machine
        let children = (0..<2).map {
            StateMachine.split($0, of: 2, oldCount: 1, isTogether: true) { _ in parent }
        }
        #expect(children.map(\.keyspace.sessionKeys.markCount) == [2, 0])
    }

    @Test("a restore knows that keys have lost their rule since the backup", arguments: 0..<3)
    mutating func restoreAfterGap(kind: Int) throws {
        var rule = SessionKeyRule(prefix: Array("s:".utf8))
        try machine.run("MSET s:a v s:b v")
        _ = machine.apply(.sessionKeys(.remove(rule)))
        machine.addRule("s:")
        var backup = try StateMachine(snapshot: machine.encodedSnapshot())
        try machine.run("DEL s:b")
        rule.exemptSuffix = machine.keyspace.sessionKeys.rules[0].rule.exemptSuffix
        if kind == 1 { rule.exemptSuffix = Array("a".utf8) }
        let seed = HashSeed(low: 1, high: 1)
        _ = machine.apply(.sessionKeys(kind == 2 ? .remove(rule) : .add(rule, seed: seed)))
        let list = machine.allEvents.filter { $0.kind == .revoked }.map(\.handle)
        let counts = backup.endSessionKeys(where: list.contains)
        #expect(counts == (1, kind == 0 ? [:] : [0: 1]))
    }

    @Test("an import is refused a marked key, also if it has deleted that itself")
    mutating func imports() throws {
        try machine.run("SET s:a v; FLUSHDB; IMPORT.BEGIN")
        let outcome = machine.apply(try keyCommand("IMPORT.COPY s:a string -1 0 1 absent n v"))
        #expect("\(outcome)".contains("deleted here") && !machine.has("s:a"))
        try machine.run("IMPORT.COPY s:b string -1 0 1 absent n v; IMPORT.DROP s:b copy")
        let late = machine.apply(try keyCommand("IMPORT.COPY s:b string -1 0 1 dropped n v"))
        #expect("\(late)".contains("deleted here") && !machine.has("s:b"))
    }

    @Test("a trim that an earlier release has logged still removes the oldest marks")
    mutating func oldTrim() throws {
        try machine.run("MSET s:a v s:b v; DEL s:a; DEL s:b")
        var trim = Trim()
        trim.markBytes = MarkQueue.markBytes
        _ = machine.apply(.trim(trim))
        try machine.run("MSET s:a v s:b v")
        #expect(machine.has("s:a") && !machine.has("s:b"))
    }

    @Test("a new rule counts the keys that exist, while they change")
    mutating func counting() throws {
        try machine.fill("t:", 5_000)
        machine.addRule("t:")
        try machine.run("SET t:new v; DEL t:0 t:4999")
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        while machine.nextDeadline == .zero { machine.at(1) }
        #expect(machine.keyspace.sessionKeys.keyCount == 4_999)
    }

    @Test("prefixes must not overlap, and a rule that returns gives the same handles")
    mutating func rules() throws {
        let added = [
            machine.addRule("s"), machine.addRule("s:x"), machine.addRule("s:"),
            machine.addRule("s", in: 1),
        ]
        #expect(added == [false, false, true, true])
        try machine.run("SET s:a v; DEL s:a")
        _ = machine.apply(.sessionKeys(.remove(SessionKeyRule(prefix: Array("s:".utf8)))))
        machine.addRule("s", seed: 9)
        try machine.run("SET s:a v")
        #expect(machine.has("s:a") && Set(machine.allEvents.map(\.handle)).count == 1)
        let more = (100..<200).count { machine.addRule("\($0)") }
        #expect(more == SessionKeyRule.countMax - 2)
    }

    @Test("deleting many keys frees memory, and is charged for")
    mutating func price() throws {
        try machine.fill("s:", 8_000)
        let delete = try keyCommand(("DEL" + (0..<8_000).map { " s:\($0)" }.joined())[...])
        let before = machine
        _ = machine.apply(delete)
        #expect(machine.keyspace.memoryBytes < before.keyspace.memoryBytes)
        #expect(machine.steps - before.steps <= before.charge(for: delete, limit: 0))
    }

    @Test("a split keeps each event once, although a key's handle may have any slot")
    mutating func splitEvents() throws {
        try machine.fill("s:", 40)
        let old = [machine, StateMachine.latest]
        let events = (0..<4).flatMap { number in
            StateMachine.split(number, of: 4, oldCount: 2, isTogether: true) { old[$0] }.allEvents
        }
        #expect(events.count == 40)
        #expect(events.sorted { $0.id < $1.id } == machine.allEvents)
    }

    @Test("a split gives each mark of a spread database to the group of its key, and to no other")
    mutating func splitMarks() throws {
        for number in 0..<200 { try machine.run("SET s:\(number) v; DEL s:\(number)") }
        let parent = machine
        var children = (0..<4).map {
            StateMachine.split($0, of: 4, oldCount: 1, isTogether: false) { _ in parent }
        }
        #expect(children.map(\.keyspace.sessionKeys.markCount).reduce(0, +) == 200)
        for name in (0..<200).map({ "s:\($0)" }) {
            let group = HashSlot.group(of: HashSlot.of(bytes(name)), groupCount: 4)
            try children[group].run("SET \(name) late")
        }
        #expect(children.allSatisfy { $0.keyspace.keyCount == 0 })
    }

    @Test("a split group has the marks and the handles of its databases")
    mutating func split() throws {
        machine.addRule("s:", in: 1, seed: 5)
        try machine.run("SET s:a v; SET s:b v; DEL s:b; SET cache v", in: 1)
        let parent = machine
        var child = StateMachine.split(1, of: 2, oldCount: 1, isTogether: true) { _ in parent }
        try child.run("SET s:b v", in: 1)
        let counts = child.endSessionKeys { $0 == parent.allEvents[0].handle }
        #expect(counts == (1, [1: 1]) && child.keyspace.keyCount == 1 && child.fullCheck == [])
    }
}
