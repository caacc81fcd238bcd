// Tests the batches in which uses of sessions are logged before a touch is due.

import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite
struct UsesTests {
    private var group = Group()
    private let leader: NodeID
    private let login: MachineTime

    /// With an idle timeout of 160 s, a use is noted after 2.5 s, and a touch is due after 10 s.
    init() {
        leader = group.electAtLatestLevel()
        for number in 1...2 {
            group.write(ReplicaTests.login(number, idle: .seconds(160)), at: leader)
        }
        login = group.now
    }

    private func lastUse(_ number: Int) -> MachineTime? {
        group[leader].machine.session(handle(number))?.lastTouch
    }

    private mutating func note(_ number: Int, at time: MachineTime, by node: NodeID) {
        group.turn(node) { replica, _ in replica.noteUse(of: handle(number), at: time) }
    }

    @Test(
        "only a use between a quarter of the interval and its end is noted",
        arguments: [(2_499, false), (2_500, true), (9_999, true), (10_000, false)]
    )
    func age(milliseconds: UInt64, isNoted: Bool) {
        let (machine, now) = (group[leader].machine, login.advanced(by: Milliseconds(milliseconds)))
        #expect(machine.validate(proof(1), now: now).unloggedUse == (isNoted ? now : nil))
        #expect(machine.validate(proof(1).withoutCountingUse, now: now).unloggedUse == nil)
    }

    @Test("a batch is one entry, with the time of its earliest use", arguments: [false, true])
    mutating func batch(isAtFollower: Bool) {
        let node = isAtFollower ? group.followers(of: leader)[0] : leader
        let (first, start) = (login.advanced(by: .seconds(3)), group[leader].raft.log.last.index)
        group.advance(by: .seconds(5))
        note(1, at: first, by: node)
        note(2, at: group.now, by: node)
        note(2, at: group.now, by: node)
        group.tickAll(count: 40)
        #expect(group[leader].raft.log.last.index == start.next)
        #expect(lastUse(1) == first && lastUse(2) == first)
        expectEqualMachines(&group)
    }

    @Test("a late or repeated batch shortens nothing, and revives nothing")
    mutating func late() {
        let batch = Command.used(Uses(time: login.advanced(by: .seconds(3)), handles: [handle(1)]))
        group.advance(by: .seconds(11))
        #expect(group.validate(1, at: leader) == .valid)
        let touch = lastUse(1)
        group.write(batch, at: leader)
        #expect(lastUse(1) == touch)

        group.advance(by: .seconds(160))
        group.write(.used(Uses(time: group.now, handles: [handle(2)])), at: leader)
        #expect(group.validate(2, at: leader) == .expired)
    }

    @Test("a batch from a clock that was ahead counts as now")
    mutating func ahead() {
        group.advance(by: .seconds(3))
        group.write(.used(Uses(time: .latest, handles: [handle(1)])), at: leader)
        #expect(lastUse(1) == group.now)
    }

    @Test("uses are dropped, and counted, if the batch or the disk is full")
    mutating func dropped() {
        group.advance(by: .seconds(3))
        let now = group.now
        group.turn(leader) { replica, _ in
            for number in 0...ReplicaLimits.followUpsPerEntryMax {
                replica.noteUse(of: handle(number), at: now)
            }
            replica.space = .exhausted
        }
        #expect(group[leader].droppedUseCount == 1)
        group.tickAll(count: 20)
        #expect(group[leader].droppedUseCount == ReplicaLimits.followUpsPerEntryMax + 1)
        #expect(lastUse(1) == login)
    }
}
