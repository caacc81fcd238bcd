// Moves the groups to the nodes that the planner chooses, while the cluster serves. It keeps no
// state but its plan: `Move` derives each step from the nodes' reports, so it can be interrupted
// and run again. It has no clock and no connections; the caller passes the reports, and sends the
// steps.

package import ClusterConfig
package import ClusterStatus
package import RaftCore
package import Routing

/// Why the groups cannot be moved now.
package struct RebalanceError: Error, Hashable {
    package let text: String

    init(_ text: String) { self.text = text }
}

package struct Rebalance {
    /// Where the groups were at the start.
    package let before: [GroupPlan]
    package let plans: [GroupPlan]
    /// The memory of each group at the start.
    package let bytes: [Int]
    /// What the operator should know besides the plan.
    package let notes: [String]
    private let zones: [NodeID: String]
    /// `limits.max-memory` of each node; 0 for no limit.
    private let limits: [NodeID: Int]
    /// The members that each group had at the start, or should get.
    private let expected: [Set<NodeID>]

    /// Plans for the members of group 0, except those to drain.
    package init(
        _ configuration: ClusterConfiguration,
        draining: Set<NodeID>,
        _ view: MembershipView,
        _ status: ClusterStatus
    ) throws(RebalanceError) {
        let groups = view.groups.compactMap(\.self)
        guard groups.count == view.groups.count else {
            let numbers = view.groups.indices.filter { view.groups[$0] == nil }.map { "\($0)" }
            throw RebalanceError(
                "no leader answers in groups \(numbers.joined(separator: ", "))\(view.causes)"
            )
        }
        var nodes: [NodeConfiguration] = []
        var notes: [String] = []
        for member in groups[0].members where !draining.contains(member.id) {
            guard let node = view.node(member.id) else {
                throw RebalanceError("node \(member.id.rawValue) has no address")
            }
            if view.isAnswering(node.id) {
                nodes.append(node)
            } else if view.roles(of: node.id).contains(where: { !$0.isLearner }) {
                throw RebalanceError(
                    "\(node.name) does not answer (\(view.problems[node.id] ?? "not asked")): "
                        + "start it, or "
                        + "move its groups away with: holdfast rebalance --drain id:\(node.number)"
                )
            } else {
                notes.append(
                    "\(node.name) does not answer, and gets no groups: start it and rebalance "
                        + "again, or remove it"
                )
            }
        }
        if groups[0].placedLeader == nil {
            notes.append(
                "the first rebalance cannot be undone. After it, key events exist only for the "
                    + "databases in group 0"
            )
        }
        self.notes = notes
        let planner: Planner?
        do {
            planner = try configuration.planner(for: nodes)
        } catch {
            throw RebalanceError("\(error)")
        }
        guard let planner else {
            throw RebalanceError(
                "the configuration has no 'replicas', the number of nodes for each group"
            )
        }
        before = groups.map { group in
            GroupPlan(
                voters: group.members.filter { $0.role.votes(in: .new) }.map(\.id),
                leader: group.placedLeader ?? NodeID(group.leader)
            )
        }
        plans = planner.plan(from: before)
        bytes = groups.map(\.bytes)
        zones = Dictionary(view.nodes.compactMap { node in node.zone.map { (node.id, $0) } }) { $1 }
        limits = Dictionary(status.nodes.map { (NodeID($0.id), $0.memoryBytesMax) }) { $1 }
        expected = zip(groups, plans).map { Set($0.members.map(\.id) + $1.voters) }
        for report in status.nodes { try checkRoom(of: report) }
    }

    /// Returns the groups that a node does not hold yet, but will.
    package func arriving(at id: NodeID) -> [Int] {
        plans.indices.dropFirst().filter {
            plans[$0].voters.contains(id) && !before[$0].voters.contains(id)
        }
    }

    /// Returns the groups that a node will hold.
    package func held(by id: NodeID) -> [Int] {
        plans.indices.filter { $0 == 0 || plans[$0].voters.contains(id) }
    }

    private func checkRoom(of node: NodeReport) throws(RebalanceError) {
        let arriving = arriving(at: NodeID(node.id))
        guard !arriving.isEmpty else { return }
        let memory = held(by: NodeID(node.id)).reduce(0) { $0 + bytes[$1] }
        guard node.memoryBytesMax == 0 || memory < node.memoryBytesMax else {
            throw RebalanceError(
                "\(node.name) would hold \(memory) bytes, but its 'limits.max-memory' is "
                    + "\(node.memoryBytesMax): raise it, or add a node"
            )
        }
        // Two snapshots, and a third while it is written.
        let disk = 3 * arriving.reduce(0) { $0 + bytes[$1] }
        guard node.disk == .ok, node.diskFreeBytes.map({ $0 >= disk }) ?? true else {
            throw RebalanceError(
                "\(node.name) needs \(disk) more bytes on its disk, beyond 'disk.low', but has "
                    + "\(node.diskFreeBytes ?? 0) free: free some space, or add a node"
            )
        }
    }

    /// Returns the next step of each group. A node gets one group at a time.
    package func steps(_ view: MembershipView) throws(RebalanceError) -> [Move.Step] {
        var busy = Set(
            view.groups.dropFirst().flatMap { $0?.members ?? [] }.filter(\.role.isLearner).map(\.id)
        )
        var steps: [Move.Step] = []
        for (number, group) in view.groups.enumerated() {
            // The nodes learn from group 0 that the cluster is placed.
            guard let group, number == 0 || view.groups[0]?.placedLeader != nil else {
                steps.append(.wait)
                continue
            }
            guard number == 0 || expected[number].isSuperset(of: group.members.map(\.id)) else {
                throw RebalanceError("another command is moving group \(number) elsewhere")
            }
            let members = group.members.map { Member(id: $0.id, role: $0.role) }
            let move = Move(
                Membership(members: members, placedLeader: group.placedLeader),
                leader: NodeID(group.leader),
                isOnEveryNode: number == 0
            ) { [busy] in node($0, in: group, view, isBusy: busy.contains($0)) }
            let step = move.next(toward: plans[number])
            if number > 0, case .place(_, let learners, _) = step { busy.formUnion(learners) }
            steps.append(step)
        }
        return steps
    }

    private func node(
        _ id: NodeID,
        in group: GroupMembers,
        _ view: MembershipView,
        isBusy: Bool
    ) -> Move.Node {
        var node = Move.Node()
        let own = view.reports[id] ?? []
        node.zone = zones[id]
        node.isUp = view.isAnswering(id)
        node.isCaughtUp = group[id]?.isCaughtUp == true
        node.isRepairing = own.dropFirst(group.group).first?.isRepairing == true
        // It may have to wait until another of its groups has moved away.
        let memory = own.reduce(group.bytes) { $1.group == group.group ? $0 : $0 + $1.bytes }
        node.hasRoom = node.isUp && !isBusy && (limits[id] ?? 0 == 0 || memory < limits[id] ?? 0)
        return node
    }

    /// Returns the number of replicas that are not in place yet.
    package func remaining(_ view: MembershipView) -> Int {
        zip(view.groups, zip(before, plans)).reduce(0) { sum, each in
            let voters = each.0?.members.filter { $0.role == .voter }.map(\.id) ?? each.1.0.voters
            return sum + each.1.1.voters.count { !voters.contains($0) }
        }
    }
}

extension Move.Step {
    /// Returns the command for the group's leader; `nil` if the step is none.
    package func command(for group: Int) -> [String]? {
        guard case .place(let voters, let learners, let leader) = self else { return nil }
        let text = { (id: NodeID) in "\(id.rawValue)" }
        return ["HOLDFAST", "MEMBERS", "PLACE", "\(group)", text(leader)] + voters.map(text)
            + (learners.isEmpty ? [] : ["LEARNERS"] + learners.map(text))
    }
}
