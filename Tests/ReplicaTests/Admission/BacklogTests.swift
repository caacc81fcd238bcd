// Tests a group's part of the backlog: its log, and the values that its snapshot pins.

import Bytes
import Keyspace
import RaftCore
import Replica
import StateInvariants
import StateMachine
import Testing

@Suite
struct BacklogTests {
    @Test("a group that is over the budget takes one snapshot")
    func snapshot() {
        var group = Group()
        let leader = group.elect()
        for number in 0..<20 { group.write(store("a", "\(number)"), at: leader) }
        #expect(group[leader].logUse.log > 0 && group.counts.cuts == 0)
        group.turn(leader) { replica, _ in replica.shrinkLog() }
        group.settle()
        #expect(group[leader].logUse.log == 0 && group.counts.cuts == 1)
        group.write(store("b"), at: leader)
        #expect(group.counts.cuts == 1)
    }

    @Test("a snapshot pins each old value once, until it is stored")
    func pinned() {
        var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
        let value = String(repeating: "v", count: 10_000)
        for name in ["a", "b", "c"] { _ = machine.apply(store(name, value)) }
        machine.setPinned(true)
        for name in ["a", "a", "new", "new"] { _ = machine.apply(store(name, value)) }
        _ = machine.apply(redis("DEL", "b"))
        #expect(machine.keyspace.records.pinned.bytes / 10_000 == 2)
        let snapshot = machine.encodedSnapshot()
        let moved = machine.relocate(0..<100) { _ in true }
        #expect(moved / 10_000 == 3)
        #expect(machine.keyspace.records.pinned.bytes / 10_000 == 3)
        #expect(machine.encodedSnapshot() == snapshot)
        machine.setPinned(false)
        #expect(machine.keyspace.records.pinned.bytes == 0)
    }

    @Test("a pass of relocation leaves no bucket of an index in its old memory")
    func buckets() {
        var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
        for number in 0..<1_000 { _ = machine.apply(redis("SADD", "s\(number % 3)", "\(number)")) }
        for number in 0..<1_000 { _ = machine.apply(store("k\(number)", "v")) }
        func pass(_ machine: inout StateMachine, moves: Bool = false) -> Set<UnsafeRawPointer?> {
            var seen: Set<UnsafeRawPointer?> = []
            for start in stride(from: 0, to: machine.keyspace.records.slots, by: 64) {
                _ = machine.relocate(start..<start + 64) {
                    seen.insert($0.baseAddress)
                    return moves
                }
            }
            return seen
        }
        // The original keeps the old memory, so no copy can have one of its addresses.
        var moved = machine
        _ = pass(&moved, moves: true)
        let (old, new) = (pass(&machine), pass(&moved))
        #expect(old.count >= machine.keyspace.records.count + 2 * 1_000 / 16)
        #expect(old.intersection(new).count == 0)
        #expect(moved.checkInvariants() == [] && moved.digest == machine.digest)
    }
}
