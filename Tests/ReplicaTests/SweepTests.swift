// Tests the pace at which an idle leader applies a change of policy to all records.

import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite("The sweep of an idle group")
struct SweepTests {
    @Test("each step follows the commit of the previous one, and waits for no tick")
    func withoutTicks() {
        var group = Group()
        let leader = group.elect()
        for part in 0..<3 {
            let names = (0..<2_048).map { Request.write(store("\(part) \($0)")) }
            _ = group.submit(names, at: leader)
            group.settle()
        }
        let start = group[leader].raft.log.last.index
        var policy = SessionPolicy(name: bytes("default"), revision: 1)
        policy.binding.agent = .exact
        group.write(.setPolicy(policy), at: leader)
        #expect(group[leader].raft.log.last.index.distance(from: start) >= 3)
        #expect(group[leader].machine.nextDeadline != .zero)
    }
}
