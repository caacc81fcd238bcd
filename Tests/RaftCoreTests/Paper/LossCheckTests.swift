// Tests a node that lost acknowledged entries without knowing it, because an outdated copy of its
// disk was restored. The previous leader remembers, and the node asks it.

import RaftCore
import TestKit
import Testing

extension Cluster {
    /// Ends the node's process, and replaces its disk with an earlier copy.
    fileprivate mutating func putBack(_ image: MemoryDisk, of id: UInt64) {
        crash(NodeID(id))
        members[index(of: NodeID(id))].disk = image
        restart(NodeID(id))
    }

    fileprivate mutating func transfer(to id: NodeID) {
        guard let leader else { return }
        step(leader, .transferLeadership(to: id))
        run(ticks: 5)
    }

    fileprivate func disk(of id: UInt64) -> MemoryDisk { members[index(of: NodeID(id))].disk }
}

@Suite("A node with an outdated disk copy")
struct LossCheckTests {
    private let one = NodeID(1)
    private let two = NodeID(2)
    private let three = NodeID(3)

    /// Node 1 leads; entries up to 9 are only on nodes 1 and 3, and committed. Also returns a copy
    /// of node 3's disk with 5 of them.
    private func group() -> (Cluster, MemoryDisk) {
        var cluster = Cluster(size: 3)
        cluster.mayLose = true
        cluster.campaign(one)
        cluster.isolate(two)
        cluster.commit(4)
        let image = cluster.disk(of: 3)
        cluster.commit(4)
        #expect(cluster[1].commit == LogIndex(9))
        #expect(cluster[3].log.durable == LogIndex(9))
        return (cluster, image)
    }

    @Test(
        "a known copy does not count toward the majority that proves its leader",
        arguments: [(1, true), (UInt64.max, false)]
    )
    func proof(id: UInt64, isAnswered: Bool) {
        var (cluster, _) = group()
        let term = cluster[1].term.rawValue
        cluster.step(
            one,
            .received(message(from: 3, to: 1, term: term, .readRequest(.init(id: id))))
        )
        let answers = cluster.sent { if case .readResponse = $0.body { true } else { false } }
        #expect(answers.isEmpty != isAnswered)
    }

    @Test("it detects the loss, and gets the missing entries from the previous leader")
    func found() {
        var (cluster, image) = group()
        let term = cluster[1].term
        cluster.losing = { $0.isRepairResponse }
        cluster.putBack(image, of: 3)
        #expect(!cluster[3].isRepairing)
        cluster.run(ticks: 15)
        #expect(cluster.losses.map(\.acknowledged) == [LogIndex(9)])
        #expect(cluster.losses.map(\.durable) == [LogIndex(5)])
        #expect(cluster[3].isRepairing)
        #expect(cluster.disk(of: 3).hardState.isRepairing)
        cluster.losing = nil
        cluster.run(ticks: 25)
        #expect(cluster[1].term == term && cluster[1].isLeader)
        #expect(cluster[3].log.last == cluster[1].log.last)
        #expect(!cluster[3].isRepairing)
        #expect(!cluster.disk(of: 3).hardState.isRepairing)
        #expect(cluster.losses.count == 1)
        #expect(cluster.failure == nil)
    }

    @Test("it also detects the loss with a copy from before its first term")
    func beforeTheFirstTerm() {
        var cluster = Cluster(size: 3)
        cluster.mayLose = true
        let image = cluster.disk(of: 3)
        cluster.campaign(one)
        cluster.commit(4)
        cluster.putBack(image, of: 3)
        cluster.run(ticks: 40)
        #expect(cluster.losses.map(\.acknowledged) == [LogIndex(5)])
        #expect(cluster[3].log.last == cluster[1].log.last)
        #expect(!cluster[3].isRepairing)
        #expect(cluster.failure == nil)
    }

    @Test("after the loss is detected, a node that lacks acknowledged entries is not elected")
    func noVote() {
        var (cluster, image) = group()
        cluster.losing = { $0.isRepairResponse }
        cluster.putBack(image, of: 3)
        cluster.run(ticks: 15)
        #expect(cluster[3].isRepairing)
        cluster.crash(one)
        cluster.cuts = []
        cluster.run(ticks: 200)
        #expect(cluster.leader == nil)
        cluster.restart(one)
        cluster.losing = nil
        cluster.run(ticks: 60)
        #expect(cluster.leader == one)
        #expect(cluster[2].log.last == cluster[3].log.last)
        #expect(!cluster[3].isRepairing)
        #expect(cluster.failure == nil)
    }

    @Test("if the response is lost, the node asks again and gets the same response")
    func lostAnswer() {
        var (cluster, image) = group()
        cluster.losing = { $0.isLossCheckResponse }
        cluster.putBack(image, of: 3)
        // The leader must not resend entries endlessly that the node has to reject.
        cluster.propose(7, at: one)
        cluster.run(ticks: 40)
        #expect(!cluster[3].isRepairing)
        #expect(cluster.losses.isEmpty)
        cluster.losing = nil
        cluster.run(ticks: 40)
        #expect(cluster.losses.map(\.acknowledged) == [LogIndex(9)])
        #expect(cluster[3].log.last == cluster[1].log.last)
        #expect(!cluster[3].isRepairing)
    }

    @Test("entries that this process acknowledged after its request do not count as lost")
    func overtaken() {
        var (cluster, _) = group()
        cluster.mayLose = false
        cluster.losing = { $0.isLossCheckRequest }
        cluster.crash(three)
        cluster.restart(three)
        cluster.run(ticks: 12)
        cluster.losing = nil
        cluster.tick(three, count: 20)
        let asked = cluster.network.filter(\.isLossCheckRequest)
        #expect(asked.count >= 1)
        cluster.network = []
        cluster.commit(4)
        #expect(cluster[3].log.durable == LogIndex(13))
        cluster.network = asked
        cluster.run(ticks: 3)
        #expect(!cluster[3].isRepairing)
        #expect(cluster.failure == nil)
    }

    @Test("a response to another process, or from a node that does not lead, is ignored")
    func foreignAnswer() {
        var (cluster, _) = group()
        cluster.losing = { $0.isLossCheckResponse || $0.isLossCheckRequest }
        cluster.crash(three)
        cluster.restart(three)
        cluster.run(ticks: 12)
        let term = cluster[1].term.rawValue
        let token = cluster[3].configuration.seed
        cluster.losing = nil
        func answer(_ token: UInt64, from sender: UInt64) {
            let more = LossCheckResponse(token: token, acknowledged: position(term, 90))
            cluster.network = [message(from: sender, to: 3, term: term, .lossCheckResponse(more))]
            cluster.deliver(at: 0)
        }
        answer(token + 1, from: 1)
        answer(token, from: 2)
        #expect(!cluster[3].isRepairing)
        answer(token, from: 1)
        #expect(cluster[3].isRepairing)
        #expect(cluster.failure == nil)
    }

    /// Returns a group and a copy of node 3's disk with entries 5 to 9 of a leader that never
    /// committed them. Since then, other entries were committed at these indexes.
    private func groupWithAnotherTail() -> (Cluster, MemoryDisk) {
        var cluster = Cluster(size: 3)
        cluster.mayLose = true
        cluster.campaign(three)
        cluster.commit(2, at: 3)
        cluster.isolate(three)
        for byte in 1...6 as ClosedRange<UInt8> { cluster.propose(byte, at: three) }
        cluster.settle()
        let image = cluster.disk(of: 3)
        #expect(cluster[3].log.durable == LogIndex(9))
        cluster.run(ticks: 60)
        #expect(cluster[3].role != .leader)
        cluster.cuts = []
        cluster.run(ticks: 20)
        for _ in 0..<5 where cluster.leader != one { cluster.transfer(to: one) }
        cluster.isolate(two)
        for _ in 0..<9 where cluster[1].commit < LogIndex(9) { cluster.commit(1) }
        #expect(cluster[1].commit == LogIndex(9))
        #expect(cluster.failure == nil)
        #expect(cluster[3].log.last == cluster[1].log.last)
        return (cluster, image)
    }

    @Test("a copy with other entries commits none of them, and is detected by their term")
    func anotherTail() {
        var (cluster, image) = groupWithAnotherTail()
        let commit = image.hardState.commit
        #expect(image.entries.last?.index == cluster[1].log.last.index)
        cluster.losing = { $0.isLossCheckResponse }
        cluster.putBack(image, of: 3)
        cluster.run(ticks: 15)
        #expect(cluster[3].commit == commit, "a heartbeat does not confirm this log")
        cluster.losing = nil
        cluster.run(ticks: 40)
        #expect(cluster.losses.count == 1)
        #expect(cluster[3].log.last == cluster[1].log.last)
        #expect(!cluster[3].isRepairing)
        #expect(cluster.failure == nil)
    }

    @Test("the leader is only notified after the node's own disk has stored the loss")
    func hungDisk() {
        var (cluster, image) = group()
        cluster.putBack(image, of: 3)
        cluster.hung = [three]
        cluster.run(ticks: 25)
        #expect(cluster.losses.count == 1)
        #expect(!cluster.disk(of: 3).hardState.isRepairing)
        // The batch that was being written is lost.
        cluster.members[2].writing = nil
        cluster.crash(three)
        cluster.hung = []
        cluster.restart(three)
        cluster.run(ticks: 15)
        #expect(cluster.losses.map(\.acknowledged) == [LogIndex(9), LogIndex(9)])
        cluster.run(ticks: 40)
        #expect(!cluster[3].isRepairing)
        #expect(cluster[3].log.last == cluster[1].log.last)
        #expect(cluster.failure == nil)
    }

    @Test("each new leader is asked, because the previous one may not have known")
    func eachLeader() {
        var (cluster, _) = group()
        cluster.mayLose = false
        cluster.cuts = []
        cluster.run(ticks: 20)
        var asked: Set<NodeID> = []
        for leader in [one, two, three] {
            cluster.record = []
            for _ in 0..<5 where cluster.leader != leader { cluster.transfer(to: leader) }
            #expect(cluster.leader == leader)
            cluster.run(ticks: 3)
            let sent = cluster.record?.flatMap(\.effects.send) ?? []
            asked.formUnion(sent.filter(\.isLossCheckRequest).map(\.to))
        }
        #expect(asked.isSuperset(of: [two, three]))
        #expect(cluster.failure == nil)
    }
}
