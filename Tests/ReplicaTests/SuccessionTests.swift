// Tests the election that starts when a leader's process dies, and that false evidence does no
// harm.

import Keyspace
import RaftCore
import Replica
import Testing

@Suite
struct SuccessionTests {
    /// Returns a group whose nodes no longer withhold their votes because they have just started.
    private static func group(size: Int = 3) -> (Group, NodeID) {
        var group = Group(size: size) { $0.votesWithheldFor = 1_000_000_000 }
        let leader = group.elect()
        group.tickAll(count: 5)
        return (group, leader)
    }

    @Test(
        "a successor leads without a tick, in any order of the evidence",
        arguments: [3, 5],
        0..<4
    )
    func atOnce(size: Int, shift: Int) throws {
        var (group, old) = Self.group(size: size)
        let term = group[old].raft.term
        group.crash(old)
        let others = group.followers(of: old)
        for index in others.indices {
            group.reportDeath(of: old, to: others[(index + shift) % others.count])
            group.settle()
        }
        let new = try #require(group.leader)
        #expect(group[new].raft.term.rawValue == term.rawValue + 1)
        #expect(group.write(store("a"), at: new) != nil)
        #expect(group.broken == nil)
    }

    @Test("the only node with an acknowledged write leads without a tick", arguments: 0..<2, 0..<2)
    func behind(lagging: Int, first: Int) {
        var (group, old) = Self.group()
        let others = group.followers(of: old)
        group.cuts.insert([old, others[lagging]])
        #expect(group.write(store("a"), at: old) != nil)
        group.crash(old)
        for index in [first, 1 - first] {
            group.reportDeath(of: old, to: others[index])
            group.settle()
        }
        #expect(group.leader == others[1 - lagging])
    }

    @Test("if the first successor is down too, the second waits two ticks")
    func second() {
        var (group, old) = Self.group(size: 5)
        let others = group.followers(of: old)
        // Group 3 starts with the second of four.
        for id in [old, others[1]] { group.crash(id) }
        for id in others { group.reportDeath(of: old, to: id) }
        group.tickAll(count: 2)
        #expect(group.leader == others[2])
    }

    @Test("false evidence at a minority does not disturb the leader", arguments: 0..<2)
    func falseEvidence(at misled: Int) {
        var (group, leader) = Self.group()
        let (term, others) = (group[leader].raft.term, group.followers(of: leader))
        for _ in 0..<30 {
            group.turn(others[1 - misled]) { replica, _ in replica.lostContact(with: leader) }
            group.reportDeath(of: leader, to: others[misled])
            group.settle()
            group.tickAll()
        }
        #expect(group.leader == leader && group.ids.allSatisfy { group[$0].raft.term == term })
    }

    @Test("a message from the leader undoes the evidence")
    func undone() {
        var (group, leader) = Self.group()
        for id in group.followers(of: leader) {
            group.reportDeath(of: leader, to: id)
            group.settle()
            #expect(group.write(store("a"), at: leader) != nil)
        }
        #expect(group.leader == leader)
    }

    @Test("a promise for a lease is kept, also by nodes that use no lease themselves")
    func lease() {
        var group = Group {
            $0.votesWithheldFor = 1_000_000_000
            $0.reads = $0.id == NodeID(1) ? .lease(driftPermille: 10) : .quorum
        }
        group.advance(by: .seconds(2))
        group.campaign(NodeID(1))
        group.tickAll(count: 5)
        group.isolate(NodeID(1))
        for id in group.followers(of: NodeID(1)) { group.reportDeath(of: NodeID(1), to: id) }
        group.tickAll(count: 5)
        #expect(group.leader == NodeID(1))
        group.tickAll(count: 20)
        #expect(group.leader != nil && group.leader != NodeID(1))
    }

    @Test("reads do not wait for a heartbeat if the follower that confirms them dies")
    func readQuorum() throws {
        var (group, leader) = Self.group()
        group.submit(.read, at: leader)
        group.settle()
        let token = group.submit(.read, at: leader)
        #expect(group.network.count == 1)
        let dead = try #require(group.network.first).to
        group.crash(dead)
        group.turn(leader) { replica, _ in replica.lostContact(with: dead) }
        group.settle()
        #expect(group.answers[token]?.answer.word == .readable)
    }
}

extension Group {
    fileprivate mutating func reportDeath(of dead: NodeID, to id: NodeID) {
        let clock = clock(of: id)
        turn(id) { replica, _ in
            replica.lostContact(with: dead)
            replica.peerDied(dead, at: clock)
        }
    }
}
