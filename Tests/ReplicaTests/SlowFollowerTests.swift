// Tests a follower that receives a snapshot so slowly that the leader's next one is due before the
// end.

import RaftCore
import StateMachine
import TestKit
import Testing

@testable import Replica

@Suite
struct SlowFollowerTests {
    /// Returns a leader with a state of about 40 KB, which takes a hundred chunks; a new snapshot
    /// is due after about fifty writes. The follower lacks entries that the leader has compacted.
    private static func group() -> (group: Group, leader: NodeID, away: NodeID) {
        var group = SnapshotTests.group(chunkBytes: 400)
        let leader = group.elect()
        let away = group.followers(of: leader)[0]
        group.crash(away)
        for number in 0..<40 {
            // Digits that do not compress well.
            var value = ""
            while value.utf8.count < 1_000 { value += String(group.random.next(), radix: 36) }
            group.write(store("state-\(number)", value), at: leader)
        }
        group.restart(away)
        return (group, leader, away)
    }

    /// Runs a write and a tick, in which this many snapshot chunks arrive.
    private static func round(at leader: NodeID, pieces: Int, _ group: inout Group) {
        group.submit(.write(store("again")), at: leader)
        group.advance(by: Group.tick)
        for id in group.ids { group.tick(id) }
        var left = pieces
        while group.broken == nil {
            let isBusy = group.members.contains { $0.writing != nil || !$0.work.isEmpty }
            for id in group.ids {
                group.sync(id)
                group.work(id)
            }
            if let place = group.network.firstIndex(where: { !$0.isChunk }) {
                group.deliver(at: place)
            } else if left > 0, !group.network.isEmpty {
                left -= 1
                group.deliver(at: 0)
            } else if !isBusy {
                return
            }
        }
    }

    @Test("a follower that receives a snapshot slowly finds the log after it")
    func catchesUp() {
        var (group, leader, away) = Self.group()
        var (rounds, backlog) = (0, 0)
        while group[away].applied != group[leader].applied, rounds < 400 {
            Self.round(at: leader, pieces: 1, &group)
            backlog = group[leader].memoryUse.backlog
            rounds += 1
        }
        #expect(group.counts.installs == 1)
        #expect(rounds > 60, "another snapshot was due meanwhile")
        #expect(group[away].applied == group[leader].applied)
        #expect(backlog > 0, "its log counts as memory that waits for a snapshot")
        let cuts = group.counts.cuts
        for _ in 0..<20 { Self.round(at: leader, pieces: 1, &group) }
        #expect(group.counts.cuts > cuts, "the postponed snapshot is created")
        group.settle()
        #expect(group[leader].memoryUse.backlog < backlog)
        expectEqualMachines(&group)
    }

    @Test("no snapshot is postponed once the log has no room")
    func noRoom() {
        var (group, leader, _) = Self.group()
        for _ in 0..<80 { Self.round(at: leader, pieces: 1, &group) }
        let before = group[leader].raft.snapshot
        group.setLogRoom(0, at: leader)
        Self.round(at: leader, pieces: 0, &group)
        #expect(group[leader].raft.snapshot != before)
    }

    @Test("a follower without its state applies and serves nothing, until the snapshot is loaded")
    func released() {
        var group = Group()
        let leader = group.elect()
        let follower = group.followers(of: leader)[0]
        group.write(store("a"), at: leader)
        group.rest()
        group.isolate(follower)
        group.write(store("b"), at: leader)
        let state = group[leader].machine
        let mark = SnapshotMark(
            position: group[leader].raft.log.last,
            membership: group[leader].raft.membership
        )
        let before = group[follower]
        group.turn(follower) { replica, effects in
            _ = replica.releaseState(for: mark, into: &effects)
        }
        #expect(!group[follower].machine.has("a"))
        #expect(group[follower].memoryUse.data == before.memoryUse.data)
        // The log overtakes the snapshot.
        group.heal()
        group.write(store("c"), at: leader)
        group.tickAll(count: 5)
        #expect(group[follower].raft.commit > mark.position.index)
        #expect(group[follower].applied == before.applied)
        #expect(!group[follower].readsAtFollower)
        group.turn(follower) { replica, _ in replica.snapshotReceived(mark, state) }
        #expect(["a", "b", "c"].allSatisfy(group[follower].machine.has))
        expectEqualMachines(&group)
    }

    @Test("for a stalled follower, the log grows to the size of the state at most")
    func bounded() {
        var (group, leader, _) = Self.group()
        Self.round(at: leader, pieces: 1, &group)
        let first = group[leader].raft.snapshot
        var longest = 0
        for _ in 0..<1_000 {
            Self.round(at: leader, pieces: 0, &group)
            longest = max(longest, group[leader].raft.log.count)
        }
        #expect(group[leader].raft.snapshot != first)
        let size = group[leader].machine.gauges.payloadBytes
        #expect(longest > 100)
        #expect(longest < size / Limits.entryOverheadBytes)
    }
}
