// Tests the steps of applying that a replica reports to its driver.

import Bytes
import RaftCore
import Replica
import StateMachine
import Synchronization
import Testing

@Suite
struct ApplyStepTests {
    @Test
    func eachEntryAndCommandIsReportedInOrder() {
        var group = Group(size: 3)
        let leader = group.elect()
        group.rest()
        let steps = Mutex<[ApplyStep]>([])
        group.turn(leader) { replica, _ in
            replica.onApply = { step in steps.withLock { $0.append(step) } }
        }
        _ = group.submit([.write(login(1)), .write(logout(1))], at: leader)
        group.settle()
        let entry = group[leader].raft.log.last
        #expect(
            steps.withLock { $0 } == [
                .entry(entry), .command(offset: 0), .command(offset: 1), .finished,
            ]
        )

        var (replica, effects) = (group[group.followers(of: leader)[0]], ReplicaEffects())
        replica.onApply = { _ in }
        _ = replica.drop(for: replica.machine, seed: 1, into: &effects)
        #expect(replica.onApply != nil)
    }

    @Test
    func anEntryNamesNoCommandBetweenItsTurns() {
        var tuning = Tuning(parkingTicks: 30, pendingTicks: 60)
        tuning.stepsPerTurnMax = 1
        var group = Group(tuning: tuning)
        let leader = group.elect()
        group.rest()
        let steps = Mutex<[ApplyStep]>([])
        group.turn(leader) { replica, _ in
            replica.onApply = { step in steps.withLock { $0.append(step) } }
        }
        _ = group.submit([.write(login(1)), .write(logout(1))], at: leader)
        group.settle()
        let reported = steps.withLock { Array($0.dropFirst()) }
        #expect(reported == [.command(offset: 0), .paused, .command(offset: 1), .finished])
    }

    @Test
    func onlyASuspectedEntryRunsItsLongCommandsInTheTurn() {
        var tuning = Tuning(parkingTicks: 30, pendingTicks: 60)
        tuning.stepsPerCommandMax = 1
        var group = Group(tuning: tuning)
        let leader = group.elect()
        group.rest()
        let last = group[leader].raft.log.last
        group.turn(leader) { replica, _ in
            replica.suspectedEntry = LogPosition(term: last.term, index: last.index.next.next)
        }
        group.write(login(1), at: leader)
        #expect(group.stepsPerTurnMax == 0)
        group.write(login(2), at: leader)
        #expect(group.stepsPerTurnMax > 0)
    }
}
