// Tests the limit on the memory of all logs of a node.

import RaftCore
import Replica
import Testing

@Suite
struct LogBudgetTests {
    @Test("the largest log that is worth a snapshot goes once all exceed the floor and their share")
    func choice() {
        func largest(_ groups: (log: Int, state: Int)...) -> Int? {
            LogUse.largestOverBudget(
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

    @Test(
        "a small limit on memory lowers the floor, in MiB",
        arguments: [(64, 0, 64), (64, 4_096, 64), (64, 512, 32), (64, 32, 16), (1, 32, 1)]
    )
    func floor(snapshot: Int, memory: Int, expected: Int) {
        let floor = LogUse.floor(snapshotBytes: snapshot << 20, memoryBytesMax: memory << 20)
        #expect(floor == expected << 20)
    }
}
