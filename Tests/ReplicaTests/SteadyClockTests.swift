// Tests the clock that ends sessions, while the host's clock is changed.

import Bytes
import Keyspace
import RaftCore
import StateMachine
import Testing

@testable import Replica

@Suite("The logged time")
struct SteadyClockTests {
    private static let start: UInt64 = 1_700_000_000_000
    private static let month: UInt64 = 30 * 86_400_000

    private var clock = SteadyClock(startingAt: time(0), Instant(5))

    /// Most tests use a clock that leaders have logged.
    init() { clock.markSteady() }

    private static func time(_ offset: UInt64) -> MachineTime {
        MachineTime(millisecondsSince1970: start + offset)
    }

    /// Reads the clock after `passed` milliseconds, when the host's clock is `wall` after the
    /// start.
    private mutating func read(_ passed: UInt64, wall: UInt64) -> UInt64 {
        clock.read(wall: Self.time(wall), at: Instant(5 + passed * 1_000_000))
        return clock.time.millisecondsSince1970 - Self.start
    }

    @Test("a fast monotonic clock does not carry it ahead of the host's")
    mutating func fastMonotonicClock() {
        for step in 1...100 as ClosedRange<UInt64> {
            #expect(read(550 * step, wall: 500 * step) == 500 * step)
        }
    }

    @Test("it equals the host's clock while that is not changed, however often it is read")
    mutating func usual() {
        for passed in 1...5_000 as ClosedRange<UInt64> {
            #expect(read(passed, wall: passed) == passed)
        }
        #expect(read(3_600_000, wall: 3_600_000) == 3_600_000, "after an idle hour")
    }

    @Test("if the host's clock is a month ahead for a second, this one advances by a second more")
    mutating func ahead() {
        #expect(read(1_000, wall: 1_000) == 1_000)
        #expect(read(1_050, wall: Self.month) == 1_100)
        #expect(read(2_000, wall: Self.month) == 3_000)
        #expect(read(2_050, wall: 2_050) == 3_046, "it runs at 15/16")
        for passed in 2_051..<10_000 as Range<UInt64> { _ = read(passed, wall: passed) }
        #expect(10_500 - read(10_000, wall: 10_000) < 8, "rounding costs under 1 ms a second")
        #expect(read(20_000, wall: 20_000) == 20_000)
    }

    @Test("a corrected time is reached at twice the speed, and a logged one at once")
    mutating func correction() {
        #expect(read(60_000, wall: 180_000) == 120_000)
        clock.catchUp(to: Self.time(150_000))
        #expect(read(60_000, wall: 180_000) == 150_000)
        #expect(read(90_000, wall: 210_000) == 210_000)
    }

    @Test("a wrong time in one log does not spread to others")
    mutating func poisoned() {
        clock.catchUp(to: Self.time(Self.month))
        #expect(read(1_000, wall: 1_000) == 1_000)
    }

    @Test("before the first logged time it equals the host's clock, whatever happens to that")
    mutating func unused() {
        clock = SteadyClock(startingAt: Self.time(0), Instant(5))
        #expect(read(1, wall: Self.month) == Self.month)
        #expect(read(2, wall: 2) == 2)
    }

    @Test("it follows the nodes' time if the host's is wrong, until that is corrected")
    mutating func wrongHost() {
        report(2_000, from: 2, wall: Self.month, at: 1_000)
        report(2_000, from: 3, wall: Self.month, at: 1_000)
        #expect(read(1_000, wall: Self.month) == 2_000)
        #expect(read(3_000, wall: Self.month) == 4_000, "twice the speed would be 6,000")
        #expect(clock.isFollowingNodes)
        #expect(read(5_000, wall: 6_500) == 6_500)
        #expect(!clock.isFollowingNodes)
        #expect(read(20_000, wall: Self.month) == 21_000, "and again at its next fault")
    }

    @Test("it does not jump to the nodes' time after its own was logged")
    mutating func wrongHostLate() {
        report(Self.month, from: 2, wall: 0, at: 0)
        report(Self.month, from: 3, wall: 0, at: 0)
        #expect(read(1_000, wall: 1_000) == 2_000)
    }

    @Test("a follower's clock is as steady once its host has agreed with most others")
    mutating func agreed() {
        clock = SteadyClock(startingAt: Self.time(0), Instant(5))
        report(1_000, from: 2, wall: 0, at: 0)
        #expect(read(500, wall: 500) == 500)
        #expect(read(1_000, wall: Self.month) == 1_000)
        #expect(read(2_000, wall: 2_000) == 2_000)
    }

    @Test("a host's clock that is set back counts only once most hosts have that time")
    mutating func setBack() {
        clock = SteadyClock(startingAt: Self.time(Self.month), Instant(5))
        report(Self.month, from: 2, wall: Self.month, at: 0)
        report(Self.month + 1_000, from: 2, wall: 1_000, at: 1_000)
        #expect(read(16_000, wall: 16_000) == Self.month + 16_000)
        report(16_000, from: 3, wall: 16_000, at: 16_000)
        #expect(read(32_000, wall: 32_000) == Self.month + 31_000)
    }

    @Test("what a fast monotonic clock has gained is not spent when the reference jumps")
    func noSavedGain() {
        var slow = SlowClock()
        slow.advance(to: .zero, beside: Self.time(0))
        slow.raise(to: Self.time(Self.month))
        for second in 1...101 as ClosedRange<UInt64> {
            let reference = second <= 100 ? second * 1_000 : 500_000
            slow.advance(to: Instant(second * 1_600_000_000), beside: Self.time(reference))
        }
        #expect(slow.time == Self.time(Self.month + 101_500))
    }

    @Test("a follower keeps no time that was never logged, when its node's clock steps back")
    func unlogged() {
        var group = Group()
        let leader = group.elect()
        group.write(store("a"), at: leader)
        group.rest()
        let follower = group.followers(of: leader)[0]
        var (replica, effects) = (group[follower], ReplicaEffects())
        let later = group.clock(of: follower).advanced(by: 16_000_000_000)
        for seconds in [16, 10] as [UInt64] {
            let wall = group.now.advanced(by: .seconds(seconds))
            replica.endTurn(wallTime: wall, monotonicTime: later, into: &effects)
            #expect(replica.time == wall)
        }
    }

    @Test("in a group whose log is a month ahead, timeouts elapse, and none early")
    func logAhead() {
        var group = Group()
        let leader = group.elect()
        let wrong = group.now.advanced(by: Milliseconds(Self.month))
        var ahead = SlowClock()
        ahead.advance(to: group.clock(of: leader), beside: group.now)
        ahead.raise(to: wrong)
        group.members[group.index(of: leader)].replica.loggedTime = ahead
        group.write(store("a"), at: leader)
        group.members[group.index(of: leader)].replica.loggedTime = SlowClock()
        group.write(login(1, life: .seconds(15)), at: leader)
        for (seconds, isValid) in [(15, true), (2, false)] as [(UInt64, Bool)] {
            group.advance(by: .seconds(seconds))
            group.tickAll(count: 2)
            #expect((group[leader].machine.status(1) == .valid) == isValid)
        }
    }

    @Test("until most nodes agree it uses the earliest time, even if the host's clock jumps")
    mutating func disagreed() {
        clock = SteadyClock(startingAt: Self.time(Self.month), Instant(5))
        report(0, from: 2, wall: Self.month, at: 0)
        #expect(read(1_000, wall: 1_000) == 1_000)
        #expect(read(2_000, wall: Self.month) == 2_000)
    }

    @Test("a clock that was corrected after its first report is accepted after the next one")
    mutating func corrected() {
        clock = SteadyClock(startingAt: Self.time(Self.month), Instant(5))
        report(0, from: 2, wall: Self.month, at: 0)
        report(Self.month + 5_000, from: 2, wall: Self.month + 5_000, at: 5_000)
        #expect(read(6_000, wall: Self.month + 6_000) == Self.month + 6_000)
    }

    /// Adds a report of one of two peers that its host has `time` after the start.
    private mutating func report(
        _ time: UInt64,
        from peer: UInt64,
        wall: UInt64,
        at passed: UInt64
    ) {
        clock.receive(
            Self.time(time),
            from: NodeID(peer),
            wall: Self.time(wall),
            at: Instant(5 + passed * 1_000_000),
            nodes: 3
        )
    }
}
