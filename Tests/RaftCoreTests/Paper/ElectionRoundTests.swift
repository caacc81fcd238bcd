// Tests that a failed round of an election does not cost another election timeout.

import RaftCore
import Testing

@Suite("The rounds of an election")
struct ElectionRoundTests {
    /// Returns a group whose leader, node 1, is gone, and in which `ids` ask for pre-votes.
    private func leaderless(seed: UInt64, asking ids: [UInt64]) -> Cluster {
        var cluster = Cluster(size: 3, seed: seed)
        cluster.campaign(NodeID(1))
        cluster.crash(NodeID(1))
        for id in ids {
            while cluster[id].role != .preCandidate { cluster.tick(NodeID(id)) }
        }
        return cluster
    }

    @Test(
        "a voter that still had its leader is asked again",
        arguments: 1...5 as ClosedRange<UInt64>
    )
    func refused(seed: UInt64) {
        var cluster = leaderless(seed: seed, asking: [2])
        cluster.settle()
        #expect(cluster[2].role == .preCandidate)
        cluster.tick(NodeID(3), count: 10)
        cluster.network = []
        cluster.tick(NodeID(2), count: 2)
        cluster.settle()
        #expect(cluster[2].isLeader)
    }

    @Test("a voter that keeps its leader is asked only once in each timeout")
    func refusedForever() {
        var cluster = leaderless(seed: 1, asking: [2])
        func requests(in ticks: Int) -> Int {
            (0..<ticks).reduce(0) { count, _ in
                cluster.settle()
                cluster.tick(NodeID(2), count: 1)
                return count + cluster.network.count { $0.to == NodeID(3) }
            }
        }
        #expect(requests(in: 30) > 10)
        #expect(5...10 ~= requests(in: 100))
    }

    @Test("of two nodes that ask at once, one gives way")
    func simultaneous() {
        var cluster = leaderless(seed: 1, asking: [2, 3])
        cluster.settle()
        #expect(cluster[2].isLeader && cluster[2].term == Term(2))
    }

    @Test("split votes are repeated soon", arguments: 1...5 as ClosedRange<UInt64>)
    func split(seed: UInt64) {
        var cluster = leaderless(seed: seed, asking: [2, 3])
        cluster.network = []
        let grant = PreVoteResponse(proposedTerm: Term(2), granted: true)
        for id in [2, 3] as [UInt64] {
            let response = message(from: 5 - id, to: id, term: 1, .preVoteResponse(grant))
            cluster.step(NodeID(id), .received(response))
        }
        cluster.settle()
        #expect(cluster[2].role == .candidate && cluster[3].role == .candidate)
        cluster.run(ticks: 4)
        #expect(cluster[2].isLeader || cluster[3].isLeader)
    }
}
