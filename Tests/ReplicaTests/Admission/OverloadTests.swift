// Tests more writes than the group can commit: accepted ones are answered in time, the others are
// refused at once.

import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite
struct OverloadTests {
    /// Creates a group whose followers receive one entry at a time.
    private static func group() -> Group {
        Group(tuning: Tuning(parkingTicks: 30, pendingTicks: 60)) { configuration in
            configuration.limits.appendEntriesMax = 1
            configuration.limits.inflightMessagesMax = 1
        }
    }

    /// Runs a tick in which each disk syncs once and each message in flight arrives.
    private static func round(_ group: inout Group) {
        for id in group.ids {
            group.tick(id)
            group.sync(id)
        }
        for _ in group.network.indices { group.deliver(at: 0) }
    }

    @Test("no accepted write times out, however many writes arrive")
    func isAnsweredInTime() {
        var group = Self.group()
        let leader = group.elect()
        var tokens: [RequestToken] = []
        // An entry takes two or three rounds. Clients that were refused or timed out retry.
        for number in 0..<1_000 {
            tokens.append(group.submit(.write(store("\(number)")), at: leader))
            Self.round(&group)
        }
        group.settle()
        let words = group.answers.words(tokens)
        let applied = words.count { $0 == .applied }
        #expect(applied >= 300)
        #expect(applied + words.count { $0 == .overloaded } == 1_000)
        expectEqualMachines(&group)
    }

    @Test("writes are accepted again after the oldest one is committed")
    func endsWithTheBacklog() {
        var group = Self.group()
        let leader = group.elect()
        let first = group.submit(.write(store("a")), at: leader)
        // The followers' disks stall.
        func wait(_ ticks: Int) {
            for _ in 0..<ticks {
                for id in group.ids { group.tick(id) }
                while !group.network.isEmpty { group.deliver(at: 0) }
            }
        }
        wait(15)
        let second = group.submit(.write(store("b")), at: leader)
        wait(1)
        let third = group.submit([.write(store("c")), .read], at: leader)
        #expect(group.answers.words([first, second] + third) == [nil, nil, .overloaded, nil])
        // Everything is committed, and the next tick finds no waiting proposal.
        group.tickAll(count: 2)
        let fourth = group.submit(.write(store("d")), at: leader)
        group.settle()
        let words = group.answers.words([first, second] + third + [fourth])
        #expect(words == [.applied, .applied, .overloaded, .readable, .applied])
        expectEqualMachines(&group)
    }

    @Test("uses of sessions that are logged all the time do not keep writes refused")
    func usesMakeRoom() {
        var group = Group()
        let leader = group.elect()
        let idle = Milliseconds.seconds(160)
        group.submit((0..<200).map { .write(login($0, idle: idle)) }, at: leader)
        group.settle()
        group.advance(by: .seconds(11))
        var uses: [RequestToken] = []
        var writes: [RequestToken] = []
        for tick in 0..<200 {
            for id in group.ids { group.tick(id) }
            uses.append(group.submit(.validate(proof(tick)), at: leader))
            writes.append(group.submit(.write(store("\(tick)")), at: leader))
            group.sync(leader)
            // The followers' disks take 20 ticks for a sync, and writes are refused after 15.
            if tick % 20 == 0 { for id in group.followers(of: leader) { group.sync(id) } }
            while !group.network.isEmpty { group.deliver(at: 0) }
        }
        group.settle()
        for tokens in [uses, writes] {
            let words = group.answers.words(tokens)
            #expect(words.count { $0 == .overloaded || $0 == .noLeader } < 160)
            #expect(Set(words).isSubset(of: [.applied, .validated, .overloaded]))
        }
        expectEqualMachines(&group)
    }

    @Test("proposals that a leader could not commit do not affect requests after the next election")
    func nextLeadership() throws {
        var group = Group()
        let leader = group.elect()
        let first = group.submit(.write(store("a")), at: leader)
        let lost = group.followers(of: leader)
        for id in lost { group.crash(id) }
        while group[leader].isLeader { group.tickAll() }
        group.tickAll(count: 10)
        let second = group.submit(.write(store("b")), at: leader)
        // Only the old leader campaigns.
        for id in lost { group.restart(id) }
        for _ in 0..<20 where !group[leader].isLeader {
            group.tick(leader)
            group.settle()
        }
        try #require(group[leader].isLeader)
        #expect(group.answers.words([first, second]) == [.unknown, .applied])
        expectEqualMachines(&group)
    }
}
