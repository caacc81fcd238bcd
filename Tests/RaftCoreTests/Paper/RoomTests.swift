// Tests what a leader knows of its followers' memory.

import RaftCore
import Testing

@Suite("The room of followers")
struct RoomTests {
    @Test("the best follower that answers decides, and proposals use its room up")
    func room() {
        var cluster = Cluster(size: 3)
        cluster.campaign(NodeID(1))
        #expect(cluster[1].followersRoom == .max)
        cluster.report(1_000, from: 2)
        cluster.report(400, from: 3)
        #expect(cluster[1].followersRoom == 1_000)
        for _ in 0..<20 {
            cluster.tick(NodeID(1))
            cluster.report(400, from: 3)
        }
        #expect(cluster[1].followersRoom == 400)
        cluster.propose(7, at: NodeID(1))
        #expect(cluster[1].followersRoom < 400)
    }

    @Test("a follower that lacks committed entries has no room for new ones")
    func behind() {
        var cluster = Cluster(size: 3)
        cluster.campaign(NodeID(1))
        cluster.isolate(NodeID(2))
        cluster.propose(7, at: NodeID(1))
        cluster.settle()
        cluster.report(1_000, from: 2)
        cluster.report(400, from: 3)
        #expect(cluster[1].followersRoom == 400)
    }
}

extension Cluster {
    fileprivate mutating func report(_ room: Int, from id: UInt64) {
        let body = Message.Body.heartbeatResponse(HeartbeatResponse(round: .none, logRoom: room))
        step(NodeID(1), .received(message(from: id, to: 1, term: 1, body)))
    }
}
