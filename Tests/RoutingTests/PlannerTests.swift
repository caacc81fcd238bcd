// Tests the planner's properties on random lists of nodes, and the steps of a move.

import RaftCore
import Routing
import TestKit
import Testing

@Suite("The planner")
struct PlannerTests {
    private typealias Nodes = [NodeID: String?]

    private func nodes(_ count: Int, zones: Int) -> Nodes {
        Dictionary(
            uniqueKeysWithValues: (1...count).map {
                (NodeID(UInt64($0)), zones == 0 ? nil : "z\($0 % zones)")
            }
        )
    }

    private func plan(_ nodes: Nodes, groups: Int) throws -> [GroupPlan] {
        try Planner(nodes, replicas: 3).plan(from: Array(repeating: GroupPlan(), count: groups))
    }

    private func copies(from old: [GroupPlan], to new: [GroupPlan]) -> Int {
        zip(old, new).dropFirst().reduce(0) { $0 + Set($1.1.voters).subtracting($1.0.voters).count }
    }

    private func load(_ id: NodeID, _ plans: [GroupPlan]) -> Int {
        plans.count { $0.voters.contains(id) }
    }

    @Test(
        "plans keep zones apart, are even within a zone, and stay as they are",
        arguments: 1...40 as ClosedRange<UInt64>
    )
    func properties(seed: UInt64) throws {
        var random = SeededRandom(seed)
        let replicas = random.chance(20) ? 5 : 3
        let zoneCount = random.chance(25) ? 0 : replicas + random.below(3)
        var nodes = nodes(max(replicas, zoneCount), zones: zoneCount)
        let fixed = nodes.count
        var plans = Array(repeating: GroupPlan(), count: 1 + random.below(60))
        for _ in 0..<3 {
            nodes = nodes.filter { $0.key.rawValue <= fixed || $0.key.rawValue % 7 != seed % 7 }
            for _ in 0..<random.below(33) {
                nodes[NodeID(UInt64(fixed + 1 + random.below(500)))] = .some(
                    zoneCount == 0 ? nil : "z\(random.below(zoneCount))"
                )
            }
            let planner = try Planner(nodes, replicas: replicas)
            plans = planner.plan(from: plans)
            #expect(planner.plan(from: plans) == plans)
            for plan in plans {
                let zones = plan.voters.compactMap { id in nodes[id].map { $0 ?? "\(id)" } }
                #expect(Set(zones).count == replicas && plan.voters.count == replicas)
                #expect(plan.voters.contains { $0 == plan.leader })
            }
            for zone in Dictionary(grouping: nodes.keys, by: { nodes[$0] }).values {
                let loads = zone.map { load($0, plans) }
                #expect((loads.max() ?? 0) - (loads.min() ?? 0) <= 1)
            }
        }
    }

    @Test(
        "growth copies only what the new nodes hold, and keeps groups on few sets of nodes",
        arguments: [0, 3]
    )
    func growth(zones: Int) throws {
        var plans = try plan(nodes(3, zones: zones), groups: 48)
        for count in [6, 9, 30] {
            let nodes = nodes(count, zones: zones)
            let grown = try Planner(nodes, replicas: 3).plan(from: plans)
            let new = nodes.keys.filter { load($0, plans) == 0 }
            #expect(copies(from: plans, to: grown) == new.reduce(0) { $0 + load($1, grown) })
            #expect(Set(grown.map(\.voters)).count <= count, "\(count) nodes")
            let leads = nodes.keys.map { id in grown.count { $0.leader == id } }
            #expect((leads.max() ?? 0) - (leads.min() ?? 0) <= 1, "\(leads)")
            plans = grown
        }
    }

    @Test("a new node of the same zone takes exactly the groups of the one that it replaces")
    func replacement() throws {
        var nodes = nodes(9, zones: 3)
        let before = try plan(nodes, groups: 36)
        nodes[NodeID(10)] = nodes.removeValue(forKey: NodeID(4))
        let after = try Planner(nodes, replicas: 3).plan(from: before)
        #expect(copies(from: before, to: after) == load(NodeID(4), before))
    }

    @Test("too few nodes or zones, or a node without a zone, are refused with the cause")
    func refusals() {
        var mixed = nodes(4, zones: 3)
        mixed[NodeID(2)] = .some(nil)
        for (nodes, cause) in [
            (nodes(2, zones: 0), "need 3 nodes, not 2"),
            (nodes(6, zones: 2), "need 3 zones, not 2"),
            (mixed, "node 2 has no zone"),
        ] {
            let error = #expect(throws: PlanError.self) { try Planner(nodes, replicas: 3) }
            #expect(error?.description.contains(cause) == true)
        }
    }

    // MARK: Moves

    private func step(
        _ voters: [UInt64],
        learners: [UInt64] = [],
        leader: UInt64 = 1,
        preferred: UInt64? = 1,
        to wanted: [UInt64],
        adjust: @escaping (UInt64, inout Move.Node) -> Void = { _, _ in }
    ) -> String {
        let members = (voters + learners).sorted().map {
            Member(id: NodeID($0), role: voters.contains($0) ? .voter : .learner)
        }
        let membership = Membership(members: members, placedLeader: preferred.map { NodeID($0) })
        let move = Move(membership, leader: NodeID(leader), isOnEveryNode: false) { id in
            var node = Move.Node()
            (node.zone, node.isCaughtUp) = ("z\(id.rawValue % 3)", true)
            adjust(id.rawValue, &node)
            return node
        }
        let next = move.next(
            toward: GroupPlan(voters: wanted.map { NodeID($0) }, leader: NodeID(wanted[0]))
        )
        guard case .place(let voters, let learners, let leader) = next else { return "\(next)" }
        return "\(voters.map(\.rawValue)) \(learners.map(\.rawValue)) \(leader.rawValue)"
    }

    @Test("a new node learns first, and a leader hands over before it leaves")
    func steps() {
        #expect(step([1, 2, 3], preferred: nil, to: [1, 2, 3]) == "[1, 2, 3] [] 1")
        #expect(step([1, 2, 3], to: [2, 3, 4]) == "[1, 2, 3] [4] 2")
        #expect(step([1, 2, 3], learners: [4], to: [2, 3, 4]) == "[1, 2, 3] [4] 2")
        #expect(step([1, 2, 3], learners: [4], preferred: 2, to: [2, 3, 4]) == "wait")
        #expect(
            step([1, 2, 3], learners: [4], leader: 2, preferred: 2, to: [2, 3, 4])
                == "[2, 3, 4] [] 2"
        )
        #expect(step([2, 3, 4], leader: 2, preferred: 2, to: [2, 3, 4]) == "done")
        #expect(step([1, 2, 3, 4, 5], learners: [6], to: [1, 2, 3]) == "[1, 2, 3] [] 1")
    }

    @Test("a move does not wait for a transfer to a node that leads last")
    func unfitSuccessor() {
        #expect(
            step([1, 2, 3], learners: [4], to: [2, 3, 4]) { $1.leadsLast = $0 == 2 }
                == "[1, 2, 3] [4] 3"
        )
        #expect(
            step([1, 2, 3], learners: [4], to: [2, 3, 4]) { $1.leadsLast = $0 > 1 }
                == "[2, 3, 4] [] 2"
        )
    }

    @Test("a node that is down leaves first, and otherwise the one of the new node's zone")
    func leaving() {
        #expect(step([1, 2, 3], learners: [5], to: [1, 5, 6]) == "[1, 3, 5] [] 1")
        #expect(
            step([1, 2, 3], learners: [5], to: [1, 5, 6]) { $1.isUp = $0 != 3 } == "[1, 2, 5] [] 1"
        )
    }

    @Test("a node that is behind, repairs its log or has no room is waited for")
    func waiting() {
        #expect(step([1, 2, 3], learners: [6], to: [1, 2, 6]) { $1.isCaughtUp = false } == "wait")
        #expect(step([1, 2, 3], learners: [6], to: [1, 2, 6]) { $1.isRepairing = true } == "wait")
        #expect(step([1, 2, 3], to: [1, 2, 6]) { $1.hasRoom = false } == "wait")
    }
}
