// Plans where the groups should be, and derives their next steps from the nodes' reports.

package import ClusterConfig
package import ClusterStatus
package import RaftCore
package import Routing

package struct Rebalance {
    /// Where the groups were at the start.
    package let before: [GroupPlan]
    package let plans: [GroupPlan]
    /// The memory of each group at the start.
    package let bytes: [Int]
    /// What the operator should know besides the plan.
    package private(set) var notes: [String] = []
    /// The members of all groups at the start.
    package let nodes: [NodeConfiguration]

    /// Plans for the members of group 0, except those to drain. `options` are appended to a command
    /// that an error suggests.
    init(
        _ configuration: ClusterConfiguration,
        draining: Set<NodeID>,
        _ view: MembershipView,
        options: String
    ) throws(AdminFailure) {
        guard view.leaderless.isEmpty else {
            throw .refused("no leader answers in \(view.leaderless.asGroups)\(view.causes)")
        }
        guard configuration.replicas != nil else {
            throw .refused(
                "the configuration has no 'replicas', the number of nodes for each group"
            )
        }
        let wanted = view.groups[0]?.members.map(\.id).filter { !draining.contains($0) } ?? []
        let down = wanted.filter { !view.isAnswering($0) }
        func silence(_ ids: [NodeID]) -> String {
            ids.map {
                let problem = view.problems[$0]?.description ?? "no address"
                return "\(view.name(of: $0)) does not answer (\(problem))"
            }
            .joined(separator: ", ")
        }
        do {
            try self.init(configuration, on: wanted.filter(view.isAnswering), view)
        } catch {
            guard !down.isEmpty else { throw error }
            throw .refused(
                "\(silence(down)). Start what is down; with the others "
                    + "alone, \(error)"
            )
        }
        let voting = down.filter { view.roles(of: $0).contains { !$0.isLearner } }
        guard voting.isEmpty else {
            // This is the plan that was just made, so the command is not refused in turn.
            let drains = draining.union(voting).sorted().map { " --drain id:\($0.rawValue)" }
            throw .refused(
                "\(silence(voting)). Start what is down, or first move its groups away with: "
                    + "holdfast rebalance\(drains.joined())\(options)"
            )
        }
        notes = down.map {
            "\(view.name(of: $0)) does not answer, and gets no groups: start it and rebalance "
                + "again, or remove it (id:\($0.rawValue))"
        }
        if !view.isPlaced {
            notes.append(
                "the first rebalance cannot be undone. After it, key events exist only for the "
                    + "databases in group 0"
            )
        }
    }

    private init(_ configuration: ClusterConfiguration, on ids: [NodeID], _ view: MembershipView)
        throws(AdminFailure)
    {
        if let unlisted = ids.first(where: { configuration.node($0) == nil }),
            configuration.nodes.contains(where: { $0.zone != nil })
        {
            throw .refused(
                "the zone of \(view.name(of: unlisted)) is unknown: add that member to the "
                    + "configuration"
            )
        }
        let groups = view.groups.compactMap(\.self)
        before = groups.map { group in
            GroupPlan(
                voters: group.members.filter { $0.role.votes(in: .new) }.map(\.id),
                leader: group.placedLeader ?? NodeID(group.leader)
            )
        }
        do {
            plans =
                try configuration.planner(for: ids.compactMap(view.node))?.plan(from: before)
                ?? before
        } catch {
            let zones = Set(ids.map { configuration.node($0)?.zone ?? "\($0)" })
            let isShort = zones.count < configuration.replicas ?? 0
            throw .refused(
                "\(error)" + (isShort ? "; add a node first (docs/operations/members.md)" : "")
            )
        }
        bytes = groups.map(\.bytes)
        nodes = view.nodes.filter { !view.roles(of: $0.id).isEmpty }
        for report in ids.compactMap({ view.resources[$0] }) { try checkRoom(of: report) }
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

    private func checkRoom(of node: NodeReport) throws(AdminFailure) {
        let arriving = arriving(at: NodeID(node.id))
        guard !arriving.isEmpty else { return }
        let memory = held(by: NodeID(node.id)).reduce(0) { $0 + bytes[$1] }
        guard node.memoryBytesMax == 0 || memory < node.memoryBytesMax else {
            throw .refused(
                "\(node.name) would hold \(memory) bytes, but its 'limits.max-memory' is "
                    + "\(node.memoryBytesMax): raise it, or add a node"
            )
        }
        // Two snapshots, and a third while it is written.
        let disk = 3 * arriving.reduce(0) { $0 + bytes[$1] }
        guard node.disk == .ok, node.diskFreeBytes.map({ $0 >= disk }) ?? true else {
            throw .refused(
                "\(node.name) needs \(disk) more bytes on its disk, beyond 'disk.low', but has "
                    + "\(node.diskFreeBytes ?? 0) free: free some space, or add a node"
            )
        }
    }

    /// The nodes that the plan gives a vote.
    var voters: Set<NodeID> { Set(plans.flatMap(\.voters)) }

    /// Returns the next action of each group. A node gets one group at a time.
    func actions(_ view: MembershipView) -> [GroupAction?] {
        var busy = Set(
            view.groups.dropFirst().flatMap { $0?.members ?? [] }.filter(\.role.isLearner).map(\.id)
        )
        return view.groups.enumerated().map { number, group in
            guard let group else { return nil }
            // The nodes learn from group 0 that the cluster is placed.
            guard number == 0 || view.groups[0]?.placedLeader != nil else { return .waiting(nil) }
            let members = group.members.map { Member(id: $0.id, role: $0.role) }
            let move = Move(
                Membership(members: members, placedLeader: group.placedLeader),
                leader: NodeID(group.leader),
                isOnEveryNode: number == 0
            ) { [busy] in node($0, in: group, view, isBusy: busy.contains($0)) }
            switch move.next(toward: plans[number]) {
            case .done: return .settled
            case .wait:
                let learner = group.members.first {
                    $0.role.isLearner && !$0.isCaughtUp && plans[number].voters.contains($0.id)
                }
                return .waiting(learner.flatMap { CatchingUp($0, in: group) })
            case .place(let voters, let learners, let leader):
                if number > 0 { busy.formUnion(learners) }
                let text = { (id: NodeID) in "\(id.rawValue)" }
                return .command(
                    ["PLACE", "\(number)", text(leader)] + voters.map(text)
                        + (learners.isEmpty ? [] : ["LEARNERS"] + learners.map(text))
                )
            }
        }
    }

    /// Returns why nodes that answer cannot take their next groups.
    func obstacles(_ view: MembershipView) -> [String] {
        voters.sorted().compactMap { id in
            let awaited = view.groups.compactMap(\.self).filter {
                plans[$0.group].voters.contains(id) && $0[id]?.role != .voter
            }
            guard !awaited.isEmpty, let report = view.resources[id] else { return nil }
            guard awaited.contains(where: { fits($0, on: id, view) }) else {
                return "\(report.name): its 'limits.max-memory' leaves no room for "
                    + awaited.map(\.group).asGroups
            }
            return report.condition == "up" ? nil : "\(report.name): \(report.condition)"
        }
    }

    /// A node may have to wait until another of its groups has moved away.
    private func fits(_ group: GroupMembers, on id: NodeID, _ view: MembershipView) -> Bool {
        let limit = view.resources[id]?.memoryBytesMax ?? 0
        let others = view.reports[id]?.filter { $0.group != group.group } ?? []
        return limit == 0 || others.reduce(group.bytes) { $0 + $1.bytes } < limit
    }

    private func node(
        _ id: NodeID,
        in group: GroupMembers,
        _ view: MembershipView,
        isBusy: Bool
    ) -> Move.Node {
        var node = Move.Node()
        let own = view.reports[id] ?? []
        node.zone = view.node(id)?.zone
        node.isUp = view.isAnswering(id)
        node.leadsLast = view.resources[id]?.leadsLast == true
        node.hasLeft = view.hasLeft(id)
        node.isCaughtUp = group[id]?.isCaughtUp == true
        node.isRepairing = own.dropFirst(group.group).first?.isRepairing == true
        node.hasRoom = node.isUp && !isBusy && fits(group, on: id, view)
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
