// Tests the limit on the memory of all logs of a node.

import Replica
import Testing

@testable import NodeCore

@Suite
struct LogBudgetTests {
    @Test(
        "the largest log that is worth a snapshot goes once all exceed the floor, and are worth it"
    )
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

    @Test(
        "a snapshot is due, whatever it costs, at a quarter to three fifths of the budget",
        arguments: [(256, 12), (60, 21), (32, 30)]
    )
    func urgent(data: Int, limit: Int) {
        var budget = LogBudget()
        budget.update(bytes: 51 << 20, reserve: data << 19, backlog: 0, unwritten: 0)
        for (log, expected) in [(limit, nil), (limit + 1, 0)] as [(Int, Int?)] {
            let use = LogUse(log: log << 20, state: data << 20)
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
                budget.update(
                    bytes: (896 << 20) / 5 * 4 - data,
                    reserve: data / 2,
                    backlog: backlog,
                    unwritten: unwritten
                )
                let bytes = budget.room(backlog: backlog) / 2
                #expect(bytes > (disk << 10) / 8)
                written += bytes
            }
            #expect((data + replaced + 2 * written) / 4 * 5 <= 896 << 20)
            if round > 2 { #expect(written > data / 5) }
            // Without a snapshot, the writers continue until the next one is due.
            replaced = max(written, budget.urgentBytes)
        }
    }
}
