// Tests how a group moves to other nodes, and what remains of a replica that is dropped.

import RaftCore
import Testing

@Suite("Placed groups")
struct PlacementTests {
    private var cluster = Cluster(size: 3, outsiders: 2)

    init() {
        cluster.campaign(NodeID(1))
        place("1 2 3 ~4")
    }

    private mutating func place(_ words: String) {
        cluster.change(.place(Membership(words, placedAt: 1)), at: NodeID(1))
        cluster.commit(1)
    }

    @Test("one joint change swaps a voter, which can return as a learner")
    mutating func swap() {
        place("1 2 4")
        place("1 2 ~3 4")
        place("1 ~2 3 4")
        #expect(
            cluster.committedMemberships == [
                "1 2 3 ~4", "1 2 -3 +4", "1 2 4", "1 2 ~3 4", "1 _2 +3 4", "1 ~2 3 4",
            ]
        )
        #expect(cluster[3].membership.placedLeader == NodeID(1))
        #expect(cluster.failure == nil)
    }

    @Test("only a learner that has caught up becomes a voter")
    mutating func refusals() {
        place("1 2 5")
        #expect(cluster.lastRefusal == .unknownMember(NodeID(5)))
        place("~1 ~2 ~3")
        #expect(cluster.lastRefusal == .lastVoter)
        cluster.isolate(NodeID(5))
        place("1 2 3 ~5")
        place("1 2 5")
        guard case .notCaughtUp? = cluster.lastRefusal else {
            Issue.record("\(cluster[1].membership.words)")
            return
        }
    }

    @Test("a leader excludes a node only once the membership is committed")
    mutating func exclusion() {
        #expect(cluster[1].settledAt == cluster[1].log.last && cluster[2].settledAt == nil)
        cluster.isolate(NodeID(1))
        place("1 2 3")
        #expect(cluster[1].membership.words == "1 2 3" && cluster[1].settledAt == nil)
    }

    @Test("news from before a return drops nothing")
    mutating func lateNotice() throws {
        place("1 2 4")
        let position = try #require(cluster[1].settledAt)
        #expect(
            cluster[3].mayDrop(excludedAt: position) && !cluster[5].mayDrop(excludedAt: position)
        )
        place("1 2 ~3 4")
        #expect(!cluster[3].mayDrop(excludedAt: position))
    }

    @Test("a dropped replica keeps its term and vote, and grants none in a later term")
    func dropped() {
        var (node, batch) = cluster[3].dropped(seed: 7)
        #expect(batch.dropsLog && node.log.last == .origin && node.membership == .none)
        #expect(batch.hardState.term == cluster[3].term && batch.hardState.vote == NodeID(1))
        var effects = Effects()
        node.setClock(Instant(3_600_000_000_000))
        node.step(.received(voteRequest(from: 2, to: 3, term: 9)), into: &effects)
        #expect(node.term == Term(9) && node.vote == nil)
    }
}
