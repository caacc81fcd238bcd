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
    private var clock = GroupClock(gapMilliseconds: 2_000)
    /// True milliseconds since `start`.
    private var elapsed = 0

    private var now: Instant { Instant(UInt64(elapsed) * 1_000_000) }
    private var offset: Int { Int(clock.time(at: now)?.earliest ?? 0) - Self.start - elapsed }

    /// Leads for a time, with a turn each millisecond, while the hosts are `ahead`.
    private mutating func lead(term: UInt64 = 1, for milliseconds: Int = 0, ahead: Int = 0) {
        for step in 0...milliseconds {
            elapsed += min(step, 1)
            let time = MachineTime(millisecondsSince1970: UInt64(Self.start + elapsed + ahead))
            clock.lead(in: Term(term), byHosts: time, logged: .zero, at: now)
        }
    }

    private mutating func receive(
        offset: Int,
        term: UInt64 = 1,
        from sender: GroupClock.Sender = .leader
    ) {
        let time = UInt64(Self.start + elapsed + offset)
        let new = GroupTime(term: Term(term), earliest: time, latest: time)
        clock.receive(new, from: sender, at: now)
    }

    @Test(
        "the hosts' clocks never change its speed",
        arguments: [-3_600_000, -300, 1_500, 3_600_000]
    )
    mutating func speed(ahead: Int) {
        lead()
        lead(for: 16_000, ahead: ahead)
        #expect(offset == 0)
    }

    @Test("the queued messages of a later leader that has died lose no time")
    mutating func queuedMessages() {
        receive(offset: 0)
        elapsed += 5_000
        for offset in [-4_000, -3_000] { receive(offset: offset, term: 2) }
        lead(term: 3)
        #expect(offset == 0)
    }

    @Test("after an outage it steps by the clocks of its voters, even if most hosts are down")
    func startByMinority() throws {
        var group = Group()
        group.write(store("a", "b"), at: group.elect())
        for id in group.ids { group.crash(id) }
        group.advance(by: .seconds(7_200))
        group.agreement = .tooFew
        for id in group.ids { group.restart(id) }
        group.tickAll(count: 90)
        #expect(group[try #require(group.leader)].time == group.now)
    }

    @Test("corrected clocks change the offset on all nodes, and it outlasts an outage")
    func correction() throws {
        var group = Group()
        _ = group.electAtLatestLevel()
        for index in group.members.indices { group.members[index].ahead = .seconds(3_600) }
        for _ in 0..<2 {
            group.tickAll(count: 45)
            #expect(group[try #require(group.leader)].time == group.now)
            for id in group.ids {
                let date = group[id].machine.dateOffset.date(of: group.now)
                #expect(date == group.now.advanced(by: .seconds(3_600)))
                group.crash(id)
            }
            group.advance(by: .seconds(600))
            for id in group.ids { group.restart(id) }
        }
    }

    @Test("no offset is logged while the previous release may return")
    func floor() {
        var group = Group()
        let leader = group.elect()
        for index in group.members.indices { group.members[index].ahead = .seconds(3_600) }
        group.write(store("a", "b"), at: leader)
        group.write(store("a", "c"), at: leader)
        #expect(group[leader].dateOffset == .zero && group[leader].time == group.now)
        #expect(group[leader].secondsAhead(of: group.hostsTime(at: leader)) == -3_600)
    }

    @Test("a leader whose uptime leaps steps down, and the group's time does not follow")
    func leap() throws {
        var group = Group(noticesGaps: true)
        let leader = group.elect()
        group.members[group.index(of: leader)].extra = .seconds(3_600)
        group.tick(leader)
        #expect(!group[leader].isLeader)
        group.tickAll(count: 45)
        #expect(
            group[try #require(group.leader)].time.difference(from: group.now) <= Milliseconds(100)
        )
    }

    @Test("a pause counts if all voters had it, or if a node is alone", arguments: [1, 3])
    func pause(size: Int) throws {
        var group = Group(size: size, noticesGaps: true)
        let leader = group.elect()
        group.advance(by: .seconds(3_600))
        group.tick(leader)
        #expect(group[leader].isLeader == (size == 1))
        group.tickAll(count: 45)
        #expect(group[try #require(group.leader)].time == group.now)
    }

    @Test("a voter without a gap limits a candidate that had one")
    mutating func voterLimits() {
        receive(offset: 0)
        elapsed += 30_000
        receive(offset: -30_000, from: .voter)
        lead(term: 2)
        #expect(offset == -29_900)
    }

    @Test("a new leader continues the last one's time", arguments: [-3_600_000, 0, 3_600_000])
    mutating func handover(ahead: Int) {
        receive(offset: ahead)
        elapsed += 1_600
        lead(term: 2)
        #expect(offset == ahead + (ahead > 0 ? -200 : ahead < 0 ? 100 : 0))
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
        #expect(offset == -900)
    }

    @Test("of the voters' times, that of the latest leader counts")
    mutating func voters() {
        for (offset, term) in [(0, 3), (-60_000, 4), (0, 2), (-61_000, 4)] as [(Int, UInt64)] {
            receive(offset: offset, term: term, from: offset == -61_000 ? .other : .voter)
        }
        lead(term: 5)
        #expect(offset == -59_900)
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
        #expect(group.leader == next && group[next].time >= group.now)
        #expect(group[next].time.duration(since: group.now).count <= HostClocks.delayMilliseconds)
    }

    @Test("no time in a message traps", arguments: [1, UInt64.max])
    mutating func extremes(time: UInt64) {
        for _ in 0..<2 {
            let new = GroupTime(term: Term(1), earliest: time, latest: .max)
            clock.receive(new, from: .leader, at: now)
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
