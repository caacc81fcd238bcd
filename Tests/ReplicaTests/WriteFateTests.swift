// Tests the results of writes whose leader was deposed: certainly lost, unknown, or done. "Nothing
// was done" must be true, because the client may then retry elsewhere.

import HoldfastWire
import RaftCore
import Replica
import StateMachine
import Testing

@Suite
struct WriteFateTests {
    /// Returns an isolated leader with `count` writes in its log, each in its own entry, and a
    /// group that has elected another leader meanwhile.
    private static func deposed(
        writes count: Int,
        _ group: inout Group
    ) -> (old: NodeID, new: NodeID, tokens: [RequestToken]) {
        let old = group.elect()
        group.isolate(old)
        let tokens = (0..<count).map { group.submit(.write(store("lost-\($0)")), at: old) }
        group.settle()
        let new = group.followers(of: old)[0]
        group.campaign(new)
        return (old, new, tokens)
    }

    @Test
    func anOverwrittenWriteIsCertainlyLost() {
        var group = Group()
        let (old, new, tokens) = Self.deposed(writes: 1, &group)
        #expect(group.write(store("kept"), at: new) == .reply(.ok))
        #expect(group.answers[tokens[0]] == nil)
        group.heal()
        group.tickAll(count: 3)
        #expect(group.answers.words(tokens) == [.noLeader])
        for id in [old, new] {
            #expect(!group[id].machine.has("lost-0"))
            #expect(group[id].machine.has("kept"))
        }
        expectEqualMachines(&group)
    }

    @Test
    func aWriteThatWaitsTooLongIsUnknown() {
        var group = Group(tuning: Tuning(parkingTicks: 30, pendingTicks: 20))
        let leader = group.elect()
        group.isolate(leader)
        let tokens = group.submit([.write(store("a")), .write(store("b"))], at: leader)
        group.tick(leader, count: 20)
        #expect(group.answers.order.isEmpty)
        group.tick(leader)
        #expect(group.answers.words(tokens) == [.unknown, .unknown])
        // It may still take effect, but then it is not answered again.
        group.heal()
        group.elect()
        group.tickAll(count: 5)
        #expect(group.answers.order == tokens)
        expectEqualMachines(&group)
    }

    @Test
    func aWriteThatADeposedLeaderReplicatedIsStillAnsweredAsDone() {
        var group = Group()
        let old = group.elect()
        let new = group.followers(of: old)[0]
        let token = group.submit(.write(store("a")), at: old)
        // The new leader has the entry on its disk, but the old one receives no response.
        while let index = group.network.firstIndex(where: { $0.to == new }) {
            group.deliver(at: index)
        }
        group.network = []
        group.sync(new)
        group.isolate(old)
        group.sync(old)
        group.campaign(new)
        #expect(group.answers[token] == nil)
        group.heal()
        group.tickAll(count: 3)
        #expect(group.answers[token]?.answer.outcome == .reply(.ok))
        #expect(group[old].isLeader == false)
        expectEqualMachines(&group)
    }

    /// The new leader's log is shorter than the proposals for which the old one still waits.
    /// Elected again, the old one proposes at the indexes of its own lost writes.
    @Test
    func aReelectedLeaderDistinguishesNewWritesFromLostOnes() {
        var group = Group()
        let (old, new, lost) = Self.deposed(writes: 6, &group)
        group.heal()
        group.tickAll(count: 3)
        #expect(group.answers.words([lost[0]]) == [.noLeader])
        #expect(group.answers[lost[5]] == nil)
        group.crash(new)
        group.campaign(old)
        let kept = (0..<8).map { number in
            let token = group.submit(.write(store("kept-\(number)")), at: old)
            group.settle()
            #expect(group.answers[token]?.answer.word == .applied, "write \(number)")
            return token
        }
        #expect(group.answers.words(kept) == Array(repeating: .applied, count: 8))
        #expect(group.answers.words(lost) == Array(repeating: .noLeader, count: 6))
        #expect(!group[old].machine.has("lost-5"))
        group.restart(new)
        expectEqualMachines(&group)
    }

    @Test
    func writesOfTheTurnOfATransferWaitForTheNewLeader() {
        var group = Group()
        let leader = group.elect()
        let target = group.followers(of: leader)[0]
        let token = group.answers.ask(.write(store("a")), at: leader)
        group.turn(leader) { replica, effects in
            replica.submit(.write(store("a")), token, into: &effects)
            replica.transferLeadership(to: target)
        }
        #expect(group.answers[token] == nil)
        group.settle()
        group.tickAll(count: 3)
        #expect(group.answers[token]?.answer.target == target)
        for id in group.ids { #expect(!group[id].machine.has("a")) }
        expectEqualMachines(&group)
    }

    @Test
    func aWriteDuringATransferIsRedirectedToItsTarget() {
        var group = Group()
        let leader = group.elect()
        let target = group.followers(of: leader)[1]
        group.turn(leader) { replica, _ in replica.transferLeadership(to: target) }
        let tokens = group.submit([.write(store("a")), .read], at: leader)
        #expect(group.answers.order.isEmpty)
        group.settle()
        group.tickAll(count: 3)
        #expect(group.leader == target)
        #expect(tokens.map { group.answers[$0]?.answer.target } == [target, target])
        #expect(!group[target].machine.has("a"))
        expectEqualMachines(&group)
    }

    @Test
    func requestsThatWaitedForACancelledTransferAreServed() {
        var group = Group()
        let leader = group.elect()
        let target = group.followers(of: leader)[1]
        group.crash(target)
        group.turn(leader) { replica, _ in replica.transferLeadership(to: target) }
        let tokens = group.submit([.write(store("a")), .read], at: leader)
        group.settle()
        #expect(group.answers.order.isEmpty)
        group.tickAll(count: 11)
        #expect(group.leader == leader)
        #expect(group.answers.words(tokens) == [.applied, .readable])
        group.restart(target)
        expectEqualMachines(&group)
    }

    /// Two writes of one client: the first waits for the election, the second arrives in the turn
    /// in which it is won.
    @Test
    func parkedWritesGoBeforeThoseOfTheTurnOfTheElection() throws {
        var group = Group()
        let first = NodeID(1)
        let parked = group.submit(.write(store("a", "first")), at: first)
        let fresh = group.answers.ask(.write(store("a", "second")), at: first)
        // Ticks until the deciding vote is in flight to the candidate.
        var vote: Message?
        for _ in 0..<10_000 where vote == nil {
            if let index = group.network.firstIndex(where: { $0.isGrantedVote(to: first) }) {
                vote = group.network.remove(at: index)
            } else if !group.network.isEmpty {
                group.deliver(at: 0)
            } else if let writing = group.members.first(where: { $0.writing != nil }) {
                group.sync(writing.replica.raft.id)
            } else {
                group.tick(first)
            }
        }
        let winning = try #require(vote)
        group.sync(first)
        group.turn(first) { replica, effects in
            replica.receive(winning, at: .zero)
            replica.submit(.write(store("a", "second")), fresh, into: &effects)
        }
        #expect(group[first].isLeader)
        group.settle()
        #expect(group.answers.order == [parked, fresh])
        #expect(group[first].machine.get(key("a")) == bytes("second"))
        expectEqualMachines(&group)
    }

    @Test
    func aCrashedLeaderAnswersNoEarlierRequestAfterItsRestart() {
        var group = Group()
        let leader = group.elect()
        let token = group.submit(.write(store("a")), at: leader)
        group.crash(leader)
        group.settle()
        group.restart(leader)
        group.elect()
        group.tickAll(count: 5)
        #expect(group.answers[token] == nil)
        #expect(group.answers.open.isEmpty)
        expectEqualMachines(&group)
    }
}

extension Message {
    fileprivate func isGrantedVote(to candidate: NodeID) -> Bool {
        guard to == candidate, case .voteResponse(let vote) = body else { return false }
        return vote.granted
    }
}
