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
}
