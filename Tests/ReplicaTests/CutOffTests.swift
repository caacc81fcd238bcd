// Tests requests at a node that reaches no majority: their clients learn it soon enough to turn to
// another node.

import RaftCore
import Replica
import Testing

@Suite
struct CutOffTests {
    /// Both longer than a cut-off node may take.
    private static let tuning = Tuning(parkingTicks: 200, pendingTicks: 400)
    /// A leader's quorum check, and the longest time without a vote.
    private static let soon = 40

    @Test
    func aLeaderThatIsCutOffAnswersSoon() {
        var group = Group(tuning: Self.tuning)
        let leader = group.elect()
        group.isolate(leader)
        let tokens = group.submit([.read, .write(store("a"))], at: leader)
        group.tick(leader, count: Self.soon)
        #expect(group.answers.words(tokens) == [.noLeader, .unknown])
        #expect(group.broken == nil)
    }

    @Test
    func aFollowerThatIsCutOffAnswersSoon() {
        var group = Group(tuning: Self.tuning)
        let follower = group.followers(of: group.elect())[0]
        group.isolate(follower)
        group.tick(follower, count: Self.soon)
        let tokens = group.submit([.read, .write(store("a"))], at: follower)
        #expect(group.answers.words(tokens) == [nil, nil])
        group.tick(follower, count: Self.soon)
        #expect(group.answers.words(tokens) == [.noLeader, .noLeader])
        // The leader's first message ends this.
        group.heal()
        group.tickAll(count: 3)
        let next = group.submit(.read, at: follower)
        #expect(group.answers[next]?.answer.target == group.leader)
    }

    @Test
    func aParkedWriteThatIsGivenUpDoesNotRunAfterTheElection() {
        var group = Group(tuning: Self.tuning)
        let node = NodeID(1)
        let tokens = group.submit([.write(store("a")), .write(store("b"))], at: node)
        var effects = ReplicaEffects()
        group.members[group.index(of: node)].replica.dropParked(into: &effects) { $0 == tokens[0] }
        #expect(effects.answers.map(\.token) == [tokens[0]])
        group.elect()
        #expect(group.answers.words(tokens).map { $0 != nil } == [false, true])
    }

    /// Two nodes of which neither can win yet: they answer each other, so a leader is near.
    @Test
    func requestsWaitForALeaderWhileAMajorityAnswers() {
        var group = Group(tuning: Self.tuning)
        let old = group.elect()
        let other = group.followers(of: old)[0]
        group.crash(old)
        group.turn(other) { replica, _ in replica.lostContact(with: old) }
        let tokens = group.submit([.read, .write(store("a"))], at: other)
        for _ in 0..<Self.soon {
            group.tickAll(count: 1)
            guard group.leader == nil else { break }
            #expect(group.answers.words(tokens) == [nil, nil])
        }
        group.tickAll(count: 3)
        #expect(!group.answers.words(tokens).contains(.noLeader))
    }
}
