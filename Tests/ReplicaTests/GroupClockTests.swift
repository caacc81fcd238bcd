import Bytes
import Keyspace
import RaftCore
import StateMachine
import TestKit
import Testing

@testable import Replica

@Suite("A group's clock")
struct GroupClockTests {
    private static let start = 1_700_000_000_000
    private var clock = GroupClock()
    /// True milliseconds since `start`.
    private var elapsed = 0

    private var now: Instant { Instant(UInt64(elapsed) * 1_000_000) }
    private var offset: Int { Int(clock.time(at: now)?.earliest ?? 0) - Self.start - elapsed }

    /// Leads for a time, with a turn each millisecond, while the hosts are `ahead`.
    private mutating func lead(
        term: UInt64 = 1,
        for milliseconds: Int = 0,
        ahead: Int = 0,
        _ agreement: HostsTime.Agreement = .agreed
    ) {
        for step in 0...milliseconds {
            elapsed += min(step, 1)
            let time = HostTime(millisecondsSince1970: UInt64(Self.start + elapsed + ahead))
            let hosts = HostsTime(agreement, time...time, at: now)
            if clock.term == nil { clock.start(in: Term(term), hosts, logged: .zero, at: now) }
            clock.lead(in: Term(term), hosts, logged: .zero, at: now)
        }
    }

    private mutating func receive(offset: Int, term: UInt64 = 1, isFromLeader: Bool = true) {
        let time = UInt64(Self.start + elapsed + offset)
        let new = GroupTime(term: Term(term), earliest: time, latest: time)
        clock.receive(new, isFromLeader: isFromLeader, at: now)
    }

    @Test(
        "the hosts steer it as the table says",
        arguments: [
            (0, 0), (-3_600_000, -1_000), (-300, -300), (1_500, 16), (3_600_000, 16_000),
            (10_000, 8_008),
        ]
    )
    mutating func steering(ahead: Int, gain: Int) {
        lead()
        lead(for: 16_000, ahead: ahead)
        #expect(abs(offset - gain) <= 1)
    }

    @Test("a minority of the hosts does not steer it", arguments: [-55_000, 55_000])
    mutating func minority(ahead: Int) {
        lead()
        lead(for: 5_000, ahead: ahead, .tooFew)
        #expect(offset == 0)
    }

    @Test("after an outage, a minority of the hosts does not step it")
    func startByMinority() throws {
        var group = Group()
        group.write(store("a", "b"), at: group.elect())
        let stopped = group.now
        for id in group.ids { group.crash(id) }
        group.advance(by: .seconds(7_200))
        group.agreement = .tooFew
        for id in group.ids { group.restart(id) }
        group.tickAll(count: 90)
        let time = group[try #require(group.leader)].time
        #expect(time >= stopped && time < stopped.advanced(by: .seconds(9)))
    }

    @Test("a new leader continues the last one's time", arguments: [-3_600_000, 0, 3_600_000])
    mutating func handover(ahead: Int) {
        receive(offset: ahead)
        elapsed += 1_600
        lead(term: 2)
        #expect(offset == (ahead > 0 ? ahead - 200 : ahead))
    }

    @Test("old messages after a pause do not set it back")
    mutating func oldMessages() {
        receive(offset: 0)
        elapsed += 30_000
        for age in [29_000, 25_000, 20_000] { receive(offset: -age) }
        lead(term: 2)
        #expect(offset == 0)
    }

    @Test("a leader that has fallen behind is followed")
    mutating func slowLeader() {
        receive(offset: 0)
        for _ in 0..<100 {
            elapsed += 100
            receive(offset: -1_000)
        }
        lead(term: 2)
        #expect(offset == -1_000)
    }

    @Test("of the voters' times, that of the latest leader counts")
    mutating func voters() {
        for (offset, term) in [(0, 3), (-60_000, 4), (0, 2), (-61_000, 4)] as [(Int, UInt64)] {
            receive(offset: offset, term: term, isFromLeader: false)
        }
        lead(term: 5)
        #expect(offset == -60_000)
    }

    @Test("a node that is elected just after its start gets the time from its voter")
    func restartedCandidate() {
        var group = Group()
        let leader = group.elect()
        let (next, voter) = (group.followers(of: leader)[0], group.followers(of: leader)[1])
        for id in [leader, next] { group.crash(id) }
        group.members[group.index(of: next)].ahead = .seconds(3_600)
        group.restart(next)
        group.tick(voter, count: 25)
        group.network = []
        for _ in 0..<40 {
            group.tick(next)
            group.settle()
        }
        #expect(group.leader == next && group[next].time == group.now)
    }

    @Test("no time in a message traps", arguments: [1, UInt64.max])
    mutating func extremes(time: UInt64) {
        for _ in 0..<2 {
            let new = GroupTime(term: Term(1), earliest: time, latest: .max)
            clock.receive(new, isFromLeader: true, at: now)
            elapsed += 1 << 40
        }
        lead(term: 2, for: 2)
        #expect(clock.term == Term(2))
    }

    @Test("while the hosts disagree, a group that has no time waits five seconds, and no other")
    func disputed() throws {
        var group = Group()
        group.agreement = .disputed
        group.tickAll(count: 55)
        #expect(group.leader == nil)
        group.tickAll(count: 30)
        group.crash(try #require(group.leader))
        group.tickAll(count: 45)
        #expect(group.leader != nil)
    }

    @Test("a node with a fast clock publishes new entries, and none that it replays")
    func publications() {
        var group = Group()
        let leader = group.electAtLatestLevel()
        let node = group.followers(of: leader)[0]
        group.write(redis("PUBLISH", "logouts", "stored"), at: leader)
        group.crash(node)
        group.write(redis("PUBLISH", "logouts", "missed"), at: leader)
        group.tickAll(count: 30)
        group.members[group.index(of: node)].ahead = .seconds(3_600)
        group.restart(node)
        group.members[group.index(of: node)].replica.publishes = true
        group.tickAll(count: 5)
        #expect(group[node].applied == group[leader].applied && group.publications[node] == 0)
        group.write(redis("PUBLISH", "logouts", "new"), at: leader)
        group.tickAll(count: 3)
        #expect(group.publications[node] == 1)
    }
}
