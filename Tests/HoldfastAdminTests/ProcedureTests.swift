// Runs `members` and `rebalance` on a model, with interruptions, other commands and dead nodes.

import ClusterConfig
import ClusterStatus
import HoldfastWire
import Routing
import TestKit
import Testing

@testable import HoldfastAdmin
@testable import RaftCore

/// One run of the tool. The cluster moves on between its view and its commands.
private final class Tool {
    private let goal: Procedure.Goal
    private let cluster: ModelCluster
    private var procedure: Procedure
    private var round: (view: MembershipView, commands: [Procedure.Command], isTrue: Bool)?
    private(set) var ending: Procedure.Ending?

    init(_ goal: Procedure.Goal, _ cluster: ModelCluster) {
        self.goal = goal
        self.cluster = cluster
        procedure = Procedure(
            goal,
            cluster.configuration,
            limit: .untilIdle(.seconds(60)),
            at: cluster.now
        )
    }

    func step() {
        if let (view, commands, isTrue) = round.take() {
            let replies = commands.compactMap { command in
                cluster.execute(command).map { (command, $0) }
            }
            ending = procedure.end(
                view,
                replies: replies.filter { _ in cluster.random.chance(95) },
                at: cluster.now
            )
            #expect(ending != .done || isTrue, "\(goal) is not done")
        }
        guard ending == nil else { return }
        let view = cluster.view
        round = (view, procedure.begin(view, at: cluster.now), isReached)
    }

    /// Whether the committed members are as the command would say.
    private var isReached: Bool {
        let all = cluster.groups.map(\.committed)
        switch goal {
        case .members(let change, _):
            return change.new.map { all[0][$0.id] != nil } != false
                && change.old.map { id in all.allSatisfy { $0[id] == nil } } != false
        case .rebalance(let draining):
            return all.enumerated().allSatisfy { number, group in
                let zones = group.voters.map { cluster.configuration.node($0)?.zone ?? "\($0)" }
                return Set(zones).count == 3
                    && (number == 0 ? group.voters.count : group.members.count) == 3
                    && group.voters.allSatisfy { !draining.contains($0) && all[0][$0] != nil }
            }
        }
    }
}

extension ModelCluster {
    /// Runs commands side by side; `nil` for one that does not end.
    fileprivate func run(_ goals: Procedure.Goal...) -> [Procedure.Ending?] {
        let tools = goals.map { Tool($0, self) }
        for _ in 0..<1_000 where tools.contains(where: { $0.ending == nil }) {
            advance()
            for tool in tools { tool.step() }
        }
        return tools.map(\.ending)
    }

    fileprivate var anyNode: NodeID { NodeID(UInt64(1 + random.below(6))) }

    /// Only nodes 1 and 2 ever leave, so that three zones remain.
    fileprivate var anyGoal: Procedure.Goal {
        let (old, new) = (
            NodeID(UInt64(1 + random.below(2))), configuration.nodes[6 + random.below(2)]
        )
        return switch random.below(view.isPlaced ? 6 : 3) {
        case 3: .members(.absent(old), isForced: false)
        case 4: .members(.voter(new), isForced: false)
        case 5: .members(.replaced(old, by: new), isForced: false)
        case let count: .rebalance(draining: Set((0..<count).map { _ in anyNode }))
        }
    }

    /// Starts and interrupts commands, and stops and starts nodes. All nodes run afterwards.
    fileprivate func disturb() {
        var tools: [Tool] = []
        for _ in 0..<random.below(80) {
            tools.removeAll { $0.ending != nil || random.chance(4) }
            if tools.count < 2, random.chance(30) { tools.append(Tool(anyGoal, self)) }
            if random.chance(10) { down = random.chance(50) ? [] : down.union([anyNode]) }
            advance()
            for tool in tools where random.chance(80) { tool.step() }
        }
        settle(down: [])
    }

    fileprivate func settle(down: Set<NodeID>) {
        self.down = down
        for _ in 0..<20 { advance() }
    }
}

@Suite("Changes of members, and rebalancing")
struct ProcedureTests {
    private static let seeds = 0..<UInt64(150)

    private func disturbed(_ seed: UInt64) throws -> ModelCluster {
        let cluster = try ModelCluster(
            seed: seed,
            zones: seed % 2 == 0 ? "" : "abcabcab",
            isPlaced: seed % 5 > 0
        )
        cluster.disturb()
        return cluster
    }

    @Test("a name of two members is refused, even if the first view shows only one")
    func lateNamesake() throws {
        let cluster = try ModelCluster(seed: 0, zones: "", isPlaced: false)
        let (named, now) = (cluster.configuration.nodes[2], cluster.now)
        var procedure = Procedure(
            .members(.absent(named.id), isForced: false),
            cluster.configuration,
            limit: .untilIdle(.seconds(60)),
            at: now
        )
        procedure.oldName = named.name
        var view = cluster.view
        view.nodes[0].name = named.name
        cluster.down = Set(view.nodes.map(\.id))
        let silent = cluster.view
        #expect(procedure.begin(silent, at: now).isEmpty)
        #expect(procedure.end(silent, replies: [], at: now) == nil)
        #expect(procedure.begin(view, at: now).isEmpty)
        let ending = procedure.end(view, replies: [], at: now)
        #expect(String(describing: ending).contains("id:1 for the older"))
    }

    private func removal(_ id: UInt64) -> Procedure.Goal {
        .members(.absent(NodeID(id)), isForced: false)
    }

    @Test("one rebalance finishes, whatever was left, and a second changes nothing")
    func converges() throws {
        for seed in Self.seeds {
            let cluster = try disturbed(seed)
            let draining: Set = seed % 3 == 0 ? [] : [NodeID(3)]
            if seed % 3 == 1 { cluster.settle(down: draining) }
            #expect(cluster.run(.rebalance(draining: draining)) == [.done], "seed \(seed)")
            let before = cluster.groups.map(\.last)
            #expect(cluster.run(.rebalance(draining: draining)) == [.done], "seed \(seed)")
            #expect(cluster.groups.map(\.last) == before, "seed \(seed)")
        }
    }

    @Test("two commands with different plans both end")
    func rivals() throws {
        for seed in Self.seeds {
            let cluster = try ModelCluster(seed: seed)
            #expect(!cluster.run(cluster.anyGoal, cluster.anyGoal).contains(nil), "seed \(seed)")
        }
    }

    @Test("a node that has left only group 0 is taken out of the others")
    func repairs() throws {
        for seed in Self.seeds.prefix(40) {
            let cluster = try ModelCluster(seed: seed)
            let id = cluster.groups[1].members.voters[0]
            cluster.groups[0].members = cluster.groups[0].members.without(id)
            cluster.groups[0].committed = cluster.groups[0].members
            cluster.settle(down: seed % 2 == 0 ? [id] : [])
            let goal = seed % 4 < 2 ? removal(id.rawValue) : .rebalance(draining: [])
            #expect(cluster.run(goal) == [.done], "seed \(seed)")
        }
    }

    @Test("after a zone is lost, the suggested command works, and then the refused one")
    func advice() throws {
        let cluster = try ModelCluster(seed: 1, zones: "abccdacc")
        #expect(cluster.run(.rebalance(draining: [])) == [.done])
        cluster.settle(down: [NodeID(3), NodeID(4)])
        let said = "\(cluster.run(removal(3)))"
        let ids = said.matches(of: /--drain id:(\d)/).compactMap { UInt64($0.1) }
        #expect(ids == [3, 4])
        #expect(cluster.run(.rebalance(draining: Set(ids.map { NodeID($0) }))) == [.done])
        #expect(cluster.run(removal(3)) == [.done])
    }

    @Test("if too few zones are up, the refusal names the nodes, and suggests no drain")
    func tooFewZones() throws {
        let cluster = try ModelCluster(seed: 1, zones: "abcabccc")
        #expect(cluster.run(.rebalance(draining: [])) == [.done])
        cluster.settle(down: [NodeID(3), NodeID(6)])
        let said = "\(cluster.run(removal(3)))"
        #expect(said.contains("n6 does not answer"))
        #expect(!said.contains("--drain"))
    }
}
