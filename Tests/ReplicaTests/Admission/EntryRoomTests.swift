// Tests that a committed entry waits while its copies would outgrow the host.

import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite("Room for long commands")
struct EntryRoomTests {
    enum Relief: CaseIterable, Sendable { case snapshots, host, timeLimit }

    private static let length = 100_000
    private var group: Group
    private let leader: NodeID
    private let follower: NodeID

    /// Snapshots could free much, and there is room for a third of the copies of `appends`.
    private static var short: MemoryLimit {
        var limit = MemoryLimit(bytes: 1 << 30)
        limit.permissions.copiedBytes = 1_000_000
        limit.permissions.isFreeing = true
        return limit
    }

    init() {
        var tuning = Tuning(parkingTicks: 30, pendingTicks: 60)
        tuning.stepsPerCommandMax = 4_000_000
        group = Group(tuning: tuning)
        leader = group.electAtLatestLevel()
        follower = group.followers(of: leader)[0]
        group.write(store("a", String(repeating: "v", count: Self.length)), at: leader)
        group.rest()
    }

    private func appends(_ count: Int = 30, padding: Int = 0) throws -> Command {
        var transaction = Transaction()
        let commands =
            Array(repeating: redis("DEL", "b"), count: padding)
            + Array(repeating: redis("APPEND", "a", "x"), count: count)
        for call in commands.flatMap(\.calls) { try transaction.add(call) }
        return .transaction(transaction)
    }

    private mutating func set(_ limit: MemoryLimit, at id: NodeID) {
        group.turn(id) { replica, _ in replica.memoryLimit = limit }
    }

    private mutating func pass(ticks: Int) {
        for _ in 0..<ticks {
            group.tickAll()
            group.settle()
        }
    }

    private func appended(at id: NodeID) -> Int {
        (group[id].machine.get(key("a"))?.count ?? 0) - Self.length
    }

    @Test("a follower waits, takes a snapshot meanwhile, and goes on", arguments: Relief.allCases)
    mutating func waits(until relief: Relief) throws {
        var limit = Self.short
        set(limit, at: follower)
        let before = group[follower].applied
        _ = group.submit(.write(try appends()), at: leader)
        group.settle()
        // The follower learns of the commit with the next heartbeat.
        for _ in 0..<10 where !group[follower].isSlowed { pass(ticks: 1) }
        #expect(group[follower].memoryUse.wanted > 30 * Self.length)
        group.turn(follower) { replica, _ in replica.shrinkLog() }
        pass(ticks: 20)
        #expect(appended(at: leader) == 30 && appended(at: follower) == 0)
        #expect(group[follower].isSlowed && group[follower].raft.snapshot.position.index == before)

        switch relief {
        case .snapshots: limit.permissions.isFreeing = false
        case .host: limit.permissions.copiedBytes = 10_000_000
        case .timeLimit: pass(ticks: 600)
        }
        set(limit, at: follower)
        if relief == .snapshots {
            pass(ticks: 5)
            #expect(appended(at: follower) == 0, "the process has had no time to shrink")
        }
        pass(ticks: 6)
        group.rest()
        #expect(appended(at: follower) == 30 && !group[follower].isSlowed)
        #expect(group[follower].memoryUse.wanted == 0)
        expectEqualMachines(&group)
    }

    @Test("an entry that does not fit first frees its own group's log")
    mutating func ownLog() throws {
        var limit = Self.short
        (limit.permissions.isFreeing, limit.permissions.followingBytes) = (false, Self.length / 2)
        set(limit, at: leader)
        let before = group[leader].applied
        _ = group.submit(.write(try appends()), at: leader)
        pass(ticks: 20)
        #expect(appended(at: leader) == 30 && group[leader].raft.snapshot.position.index == before)
    }

    @Test("a follower takes only a few entries behind one that waits")
    mutating func following() throws {
        var limit = Self.short
        limit.permissions.followingBytes = 2_500
        set(limit, at: follower)
        _ = group.submit(.write(try appends()), at: leader)
        for _ in 0..<10 where !group[follower].isSlowed { pass(ticks: 1) }
        let waiting = group[follower].raft.log.last.index
        for number in 0..<8 {
            group.write(store("\(number)", String(repeating: "v", count: 1_000)), at: leader)
        }
        #expect(group[follower].raft.log.last.index.distance(from: waiting) == 3)
        set(MemoryLimit(bytes: 1 << 30), at: follower)
        group.rest()
        expectEqualMachines(&group)
    }

    @Test("a leader answers once it has room, also if the price takes several turns")
    mutating func leaderWaits() throws {
        set(Self.short, at: leader)
        let token = group.submit(.write(try appends(padding: 10_000)), at: leader)
        group.settle()
        #expect(group[leader].isSlowed && group.answers.words([token]) == [nil])
        set(MemoryLimit(bytes: 1 << 30), at: leader)
        group.settle()
        #expect(group.answers.words([token]) == [.applied] && appended(at: leader) == 30)
    }

    @Test("short commands, and long ones that fit, do not wait")
    mutating func ordinary() throws {
        set(Self.short, at: leader)
        group.write(try appends(8), at: leader)
        var limit = Self.short
        limit.permissions.copiedBytes = -1
        set(limit, at: leader)
        group.write(redis("APPEND", "a", "x"), at: leader)
        #expect(appended(at: leader) == 9)
    }
}
