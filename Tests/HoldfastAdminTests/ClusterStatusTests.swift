// Tests the status that operators see, from the INFO replies of nodes.

import ClusterConfig
import HoldfastWire
import RaftCore
import Testing

@testable import ClusterStatus
@testable import HoldfastAdmin

@Suite("The status of a cluster")
struct ClusterStatusTests {
    /// Returns the report of node `id` with two groups, and `more` lines.
    private func node(
        _ id: UInt64,
        _ groups: [String],
        _ more: [String] = [],
        problem: String? = nil
    ) -> NodeReport {
        // If two lines have the same name, the first one counts.
        var lines = more + ["# Memory", "used_memory:90", "maxmemory:0", "", "# Holdfast"]
        lines += ["node:\(id)", "disk:ok", "groups_repairing:0"]
        for (number, group) in groups.enumerated() {
            // Unless a group names its voters, all members vote.
            let fields = InfoReply.fields(group[...])
            let voters = fields["voters"] ?? fields["members"] ?? ""
            lines.append("group\(number):\(group),voters=\(voters)")
        }
        var status = NodeReport(of: address(id), InfoReply(lines.joined(separator: "\r\n")))
        status.problem = problem.map { ProbeError(ErrorReply($0)) }
        return status
    }

    private func address(_ id: UInt64) -> NodeConfiguration {
        NodeConfiguration(
            name: "n\(id)",
            id: NodeID(id),
            host: "h",
            clusterPort: 1,
            standalonePort: 2,
            peerPort: 3
        )
    }

    @Test("a group with two of three voters in a zone depends on that zone")
    func zones() {
        let groups = ["1/2/3", "1/3/4"].map {
            "role=leader,term=1,leader=1,members=\($0),voters=\($0)"
        }
        let status = ClusterStatus(nodes: [node(1, groups)], groupCount: 2)
        var nodes = (1...4).map(address)
        #expect(status.groupsThatDependOnAZone(nodes).isEmpty)
        for (index, zone) in ["a", "b", "c", "c"].enumerated() { nodes[index].zone = zone }
        #expect(status.groupsThatDependOnAZone(nodes) == ["c": [1]])
    }

    /// Returns the view of one group with three voters that answer and are up to date.
    private func membership(leader: UInt64) -> MembershipView {
        let ids: [UInt64] = [1, 2, 3]
        var view = MembershipView(groups: [nil])
        for id in ids {
            let group = GroupMembers(
                group: 0,
                role: id == leader ? "leader" : "follower",
                term: 4,
                leader: leader,
                commit: 90,
                last: 95,
                highestID: 3,
                members: ids.map { ListedMember(id: NodeID($0), role: .voter, isCaughtUp: true) }
            )
            view.nodes.append(address(id))
            view.reports[NodeID(id)] = [group]
            if id == leader { view.groups[0] = group }
        }
        return view
    }

    private let leading =
        "role=leader,term=4,leader=1,commit=90,applied=90,last=95,last-term=4"
        + ",members=1/2/3,match=1=95/2=40/3=0"

    private func following(applied: Int) -> String {
        "role=follower,term=4,leader=1,commit=90,applied=\(applied),last=95,members=1/2/3"
    }

    @Test(
        "entries that are not durable count as missing, unless a new leader does not know them yet"
    )
    func lag() {
        let nodes = [
            node(1, [leading, leading]), node(2, [following(applied: 90), following(applied: 30)]),
            node(3, [following(applied: 90), following(applied: 88)]),
        ]
        let status = ClusterStatus(nodes: nodes, groupCount: 2)
        #expect(nodes.map(status.lag) == [0, 50 + 60, 2])
        #expect(status.isReady)
        #expect(nodes.map(\.condition) == ["up", "up", "up"])
    }

    @Test("a node of another cluster has a problem, leads no group, and counts for no majority")
    func otherCluster() {
        let own = String(repeating: "0", count: 31) + "7"
        let other = String(repeating: "f", count: 32)
        let nodes = [
            node(1, [leading], ["cluster_id:\(other)"]),
            node(2, [following(applied: 90)], ["cluster_id:\(own)"]),
            node(3, [following(applied: 90)]),
        ]
        let unchecked = ClusterStatus(nodes: nodes, groupCount: 1)
        #expect(unchecked.checkingClusterID(nil).leader(of: 0)?.name == "n1")
        let status = unchecked.checkingClusterID(ClusterID(high: 0, low: 7))
        #expect(status.leader(of: 0) == nil)
        #expect(status.nodes[0].condition.hasPrefix("belongs to cluster \(other), not to \(own)"))
        #expect(status.nodes[1].condition == "up" && status.nodes[2].condition == "up")

        // The check of `holdfast can-stop n3`.
        func obstacles(leader: UInt64, _ status: ClusterStatus) -> [String] {
            let view = membership(leader: leader).ignoringNodes(withProblemsIn: status)
            return StopCheck.obstacles(to: [NodeID(3)], view)
        }
        #expect(obstacles(leader: 2, unchecked).isEmpty)
        #expect(obstacles(leader: 2, status).first?.contains("no majority: n1 is down") == true)
        #expect(obstacles(leader: 1, status) == ["no leader answers (groups 0)"])
    }

    @Test("a node that no group lists is not shown as up")
    func notMembers() {
        let joining = "role=follower,term=0,leader=0,commit=0,applied=0,members="
        // Node 4 has not learned of its removal.
        let nodes = [
            node(1, [leading]), node(2, [], problem: "not reachable"),
            node(4, [following(applied: 50) + "/4"]), node(5, [joining]),
            node(6, [], problem: "not reachable"),
        ]
        #expect(
            ClusterStatus(nodes: nodes, groupCount: 1).nodes.map(\.condition)
                == [
                    "up", "not reachable", "removed", "not added yet",
                    "not a member (not reachable)",
                ]
        )
        let leaderless = [node(4, [following(applied: 50)]), nodes[4]]
        #expect(
            ClusterStatus(nodes: leaderless, groupCount: 1).nodes.map(\.condition)
                == ["removed", "not reachable"]
        )
    }

    @Test("a change of users waits for the nodes that answer, and names the others")
    func userChange() {
        func status(_ nodes: NodeReport...) -> ClusterStatus {
            ClusterStatus(nodes: nodes, groupCount: 1)
        }
        func leader(_ index: Int) -> NodeReport {
            node(1, ["role=leader,commit=\(index),applied=\(index),last=\(index),members=1/2/3/4"])
        }
        func follower(_ applied: Int) -> NodeReport { node(2, [following(applied: applied)]) }
        let down = node(3, [], problem: "not reachable")
        let removed = node(9, [following(applied: 5)])
        let before = status(leader(90), follower(90), down, removed)
        var watch = UserChangeWatch(before: before)
        // The leader does not report the change yet.
        watch.record(before)
        #expect(watch.finished == [3, 9])
        watch.record(status(leader(91), node(2, [], problem: "no reply in time")))
        watch.record(status(follower(90)))
        #expect(watch.finished == [1, 3, 9])
        #expect(watch.unconfirmed.first == "n2: has not applied it yet")
        watch.record(status(follower(91)))
        #expect(watch.unconfirmed == ["n3: not reachable", "node 4: not in the configuration"])

        // An operator has changed their own password.
        watch = UserChangeWatch(before: before)
        watch.record(status(node(1, [], problem: "WRONGPASS invalid"), follower(90)))
        #expect(watch.unconfirmed == ["n2: has not applied it yet"])
    }

    @Test("a cluster that is not ready has reasons")
    func notReadyReasons() {
        let alone = "role=candidate,term=5,leader=0,commit=90,applied=90,last=95,members=1/2/3"
        let lost = [
            node(1, [alone, alone]), node(2, [], problem: "not reachable"),
            node(3, [], problem: "no reply in time"),
        ]
        #expect(
            ClusterStatus(nodes: lost, groupCount: 2).notReadyReasons
                == ["no group has a leader", "n2: not reachable", "n3: no reply in time"]
        )
        let partly = [
            node(1, [leading, alone]), node(2, [alone, alone]),
            node(3, [following(applied: 90), alone]),
        ]
        #expect(
            ClusterStatus(nodes: partly, groupCount: 2).notReadyReasons
                == ["no leader in groups 1", "n2 does not know the leader of 1 groups"]
        )
    }

    @Test("the status of a node names the nodes that it waits for, and what is full")
    func words() {
        #expect(node(1, [], ["waits_for:n2,n3"]).condition == "new: waits for n2, n3")
        let lines = ["used_memory:100", "maxmemory:100", "disk:full", "groups_repairing:2"]
        let words = node(1, [], lines).condition
        #expect(words.contains("does not vote in 2 groups"))
        #expect(words.contains("its memory is full"))
        #expect(words.contains("its disk is full"))
    }

    @Test("nodes whose restored backup differs from that of the majority are listed")
    func restored() {
        let nodes = [
            node(1, [], ["restored:state=ab,cluster=11,ended=0"]), node(2, []),
            node(3, [], ["restored:state=ab,cluster=11,ended=0"]),
        ]
        let status = ClusterStatus(nodes: nodes, groupCount: 2)
        #expect(status.restoredDifferently.map(\.name) == ["n2"])
        #expect(ClusterStatus(nodes: [nodes[1]], groupCount: 2).restoredDifferently.isEmpty)
    }
}
