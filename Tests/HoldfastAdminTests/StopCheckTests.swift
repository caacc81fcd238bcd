// Tests which nodes may be stopped without a group losing its majority.

import ClusterConfig
import HoldfastAdmin
import RaftCore
import Testing

@testable import ClusterStatus

@Suite("Whether a node can be stopped")
struct StopCheckTests {
    private func view(_ members: [ListedMember], answering: [UInt64]) -> MembershipView {
        var view = MembershipView(groups: [
            GroupMembers(
                group: 0,
                role: "leader",
                term: 1,
                leader: 1,
                commit: 9,
                last: 9,
                highestID: 3,
                members: members
            )
        ])
        for id in answering { view.reports[NodeID(id)] = [] }
        return view
    }

    private func member(
        _ id: UInt64,
        _ role: MemberRole = .voter,
        isCaughtUp: Bool = true
    ) -> ListedMember {
        ListedMember(id: NodeID(id), role: role, isCaughtUp: isCaughtUp)
    }

    @Test("yes, if the others are a majority and up to date")
    func others() {
        let members = [member(1), member(2), member(3)]
        let all = view(members, answering: [1, 2, 3])
        for id: UInt64 in 1...4 { #expect(StopCheck.obstacles(to: [NodeID(id)], all).isEmpty) }
        // If one node is down, no other one can be stopped.
        let two = view(members, answering: [1, 2])
        #expect(StopCheck.obstacles(to: [NodeID(3)], two).isEmpty)
        #expect(StopCheck.obstacles(to: [NodeID(2)], two).first?.contains("node 3 is down") == true)
        let behind = [member(1), member(2), member(3, isCaughtUp: false)]
        let late = view(behind, answering: [1, 2, 3])
        #expect(!StopCheck.obstacles(to: [NodeID(1)], late).isEmpty)
        #expect(!StopCheck.obstacles(to: [NodeID(1)], all, unfit: [NodeID(2)]).isEmpty)
    }

    @Test("a node does not count as removed while a group has no leader")
    func removal() {
        var remaining = view([member(1), member(2)], answering: [1, 2])
        #expect(remaining.isRemoved(NodeID(3)))
        remaining.groups.append(nil)
        #expect(!remaining.isRemoved(NodeID(3)))
    }

    @Test("no, if it is the only node, members are changing, or there is no leader")
    func never() {
        let alone = view([member(1)], answering: [1])
        #expect(StopCheck.obstacles(to: [NodeID(1)], alone).count == 1)
        let joint = view([member(1), member(2), member(3, .incoming)], answering: [1, 2, 3])
        #expect(StopCheck.obstacles(to: [NodeID(1)], joint).first?.contains("changed") == true)
        let leaderless = MembershipView(groups: [nil, nil])
        #expect(
            StopCheck.obstacles(to: [NodeID(1)], leaderless) == ["no leader answers (groups 0, 1)"]
        )
    }
}
