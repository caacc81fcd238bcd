// Tests the limit on the memory of all logs of a node.

import Bytes
import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite
struct LogBudgetTests {
    @Test("the largest log that is worth a snapshot goes once all exceed the floor and their share")
    func choice() {
        func largest(_ groups: (log: Int, state: Int)...) -> Int? {
            LogBudget().largestOverBudget(
                groups.map { LogUse(log: $0.log, state: $0.state) },
                floor: 100
            )
        }
        #expect(largest((40, 0), (60, 0)) == nil)
        #expect(largest((41, 0), (60, 0)) == 1)
        #expect(largest((100, 1_000), (140, 1_000)) == nil)
        #expect(largest((100, 1_000), (150, 1_000)) == 1)
        #expect(largest((120, 1_000), (110, 100)) == 1)
    }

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

    @Test("a quarter of the spare memory makes a snapshot due, whatever it costs")
    func urgent() {
        var budget = LogBudget()
        budget.update(limit: 256 << 20, data: 256 << 20, backlog: 0, unwritten: 0)
        for (log, expected) in [(12, nil), (13, 0)] as [(Int, Int?)] {
            let use = LogUse(log: log << 20, state: 256 << 20)
            #expect(budget.largestOverBudget([use], floor: 64 << 20) == expected)
        }
    }

    @Test(
        "greedy writers follow the disk, in KiB a tick, and never stop",
        arguments: [256, 4_096, 32_768]
    )
    func pace(disk: Int) {
        let data = 435 << 20
        var budget = LogBudget()
        var replaced = 70 << 20
        for round in 0..<8 {
            var written = 0
            for unwritten in stride(from: data, to: 0, by: -disk << 10) {
                // Each write also pins an old value.
                let backlog = replaced + 2 * written
                budget.update(limit: 512 << 20, data: data, backlog: backlog, unwritten: unwritten)
                let bytes = budget.room(backlog: backlog).bytes / 2
                #expect(bytes > (disk << 10) / 8)
                written += bytes
            }
            #expect((data + replaced + 2 * written) / 4 * 5 <= 896 << 20)
            if round > 2 { #expect(written > data / 5) }
            replaced = written
        }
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
