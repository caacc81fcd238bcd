// Tests a group's part of the backlog: its log, and the values that its snapshot pins.

import Bytes
import Keyspace
import RaftCore
import Replica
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
}
