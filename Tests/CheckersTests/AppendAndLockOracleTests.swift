import Checkers
import Testing

private func done<Call, Reply>(
    _ called: UInt64,
    _ returned: UInt64,
    _ call: Call,
    _ reply: Reply
) -> Operation<Call, Reply> {
    Operation(process: 0, called: called, returned: returned, call: call, reply: reply)
}

struct AppendOracleTests {
    private typealias Attempt = AppendOracle.Attempt

    private let history: [Attempt] = [
        done(0, 1, .append(1), .appended),
        done(2, 5, .append(2), .appended),
        done(3, 6, .append(3), .appended),
        Attempt(process: 1, called: 7, call: .append(4)),
        done(7, 8, .append(5), .refused),
    ]

    private func verdict(_ lists: [UInt64]...) -> Verdict {
        let reads = lists.enumerated().map { index, list in
            let called = 10 + 2 * UInt64(index)
            return done(called, called + 1, AppendCall.read, AppendReply.list(list))
        }
        return AppendOracle.check(history + reads)
    }

    @Test(
        "Overlapping appends may have either order, and unanswered ones may be late or missing"
    )
    func sound() {
        #expect(verdict([1, 2, 3]) == .valid)
        #expect(verdict([1, 3, 2], [1, 3, 2, 4]) == .valid)
        #expect(AppendOracle.check(history + [done(0, 4, .read, .list([]))]) == .valid)
    }

    @Test(
        "A wrong list is found",
        arguments: [
            ("lost", [1, 2]), ("lost in the middle", [1, 3]), ("duplicated", [1, 2, 3, 2]),
            ("reordered", [2, 1, 3]), ("refused", [1, 2, 3, 5]), ("never appended", [1, 2, 3, 9]),
        ] as [(String, [UInt64])]
    )
    func wrong(what: String, list: [UInt64]) {
        #expect(verdict(list).isBroken, "\(what)")
    }

    @Test("Reads that disagree, or that return less than an earlier one, are found")
    func reads() {
        #expect(verdict([1, 2, 3], [1, 3, 2, 4]).isBroken)
        #expect(verdict([1, 2, 3, 4], [1, 2, 3]).isBroken)
    }
}

struct LockOracleTests {
    private let oracle = LockOracle(clocks: ClockBounds(spread: 5))

    private func grant(_ called: UInt64, _ fence: UInt64) -> LockOracle.Attempt {
        done(called, called + 1, .lock(lease: 100), .granted(fence: fence))
    }

    @Test("A lock may be granted again after its lease, or after an unlock")
    func sound() {
        let unlock = done(20, 21, LockCall.unlock(fence: 1), LockReply.unlocked(true))
        #expect(oracle.check([grant(0, 1), unlock, grant(30, 2)]) == .valid)
        #expect(oracle.check([grant(0, 1), grant(94, 2), grant(200, 7)]) == .valid)
    }

    @Test("A second holder, a reused fencing number, and a decreasing one are found")
    func wrong() {
        #expect(oracle.check([grant(0, 1), grant(30, 2)]).isBroken)
        #expect(oracle.check([grant(0, 1), grant(200, 1)]).isBroken)
        #expect(oracle.check([grant(0, 2), grant(200, 1)]).isBroken)
        #expect(oracle.check([grant(0, 3), grant(200, 4), grant(400, 1)]).isBroken)
    }
}
