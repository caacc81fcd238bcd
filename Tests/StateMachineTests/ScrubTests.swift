// Corrupted memory: `scrub` must find it even if no command touches the record, and must never
// report a regular write (`DigestTests` checks that for every command).

import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Corrupted memory")
struct ScrubTests {
    /// Returns how many calls of `scrub` it takes to find a fault; `nil` if a whole round finds
    /// none.
    private static func found(in machine: StateMachine, sums: Int = 1) -> Int? {
        var machine = machine
        return (1...sums).first { _ in !machine.scrub() }
    }

    @Test("a flipped bit is found in any record, and does not change the digest")
    func flipped() {
        var source = CommandSource(seed: 4)
        var machine = StateMachine.fresh()
        for _ in 0..<400 { _ = machine.apply(source.next()) }
        var kinds: Set<RecordKind> = []
        for slot in 0..<machine.records.slots where !machine.records.isFree(RecordID(slot)) {
            let id = RecordID(slot)
            kinds.insert(machine.records.kind(id))
            var changed = machine
            let bits = machine.records.payload(id).count * 8
            changed.records.flipBit(source.random.below(bits), of: id)
            #expect(Self.found(in: changed) == 1)
            #expect(changed.digest == machine.digest)
            // Removing the record does not hide the fault.
            changed.records.remove(id)
            #expect(Self.found(in: changed) == 1)
        }
        #expect(kinds == [.value, .session, .tombstone])
    }

    @Test("every record of a large machine is checked, some at a time")
    func large() {
        var machine = StateMachine.fresh()
        let count = 2 * KeyspaceLimits.recordsPerSum + 1
        for number in 0..<count {
            _ = machine.apply(.set(SetValue(key: key("\(number)"), value: bytes("v"))))
        }
        #expect(Self.found(in: machine, sums: 6) == nil)
        for (record, place) in [(0, 1), (KeyspaceLimits.recordsPerSum, 2), (count - 1, 3)] {
            var changed = machine
            changed.records.flipBit(30, of: RecordID(record))
            #expect(Self.found(in: changed, sums: 3) == place)
            // The next call continues with the next sum.
            let isIntact = changed.scrub()
            #expect(isIntact == (place != 1))
        }
    }

    @Test("is reported by the snapshot encoder")
    func snapshot() throws {
        var machine = StateMachine.fresh()
        _ = machine.apply(.set(SetValue(key: key("a"), value: bytes("1"))))
        _ = machine.apply(.create(login(1, "alice")))
        #expect(Self.isIntact(machine))
        _ = try StateMachine(snapshot: machine.encodedSnapshot())
        let hasFlipped = machine.flipBit()
        #expect(hasFlipped)
        #expect(!Self.isIntact(machine))
        #expect(throws: (any Error).self) {
            _ = try StateMachine(snapshot: machine.encodedSnapshot())
        }
    }

    private static func isIntact(_ machine: StateMachine) -> Bool {
        var encoder = SnapshotEncoder(machine)
        while encoder.next() != nil {}
        return encoder.isIntact
    }
}
