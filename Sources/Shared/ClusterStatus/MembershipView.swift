// Asks all nodes for the members of each group, and combines their reports: for each group, the
// leader's report is authoritative. Nodes are found through the configuration and the members'
// addresses, so the configuration may lack nodes or have obsolete ones. A node of another cluster
// gives no report.

package import ClusterConfig
package import RaftCore
import Transport

package struct MembershipView: Sendable {
    package var reports: [NodeID: [GroupMembers]] = [:]
    /// All known nodes, sorted by id.
    package var nodes: [NodeConfiguration] = []
    /// For each group, the leader's report; `nil` if no node claims to lead it.
    package var groups: [GroupMembers?]
    /// The error for each node without a report.
    package var problems: [NodeID: ProbeError] = [:]
    /// The memory and the disk of each node that answered.
    package var resources: [NodeID: NodeReport] = [:]

    /// Asks the nodes of `cluster`, then those in `known`, and then, if `following`, any other
    /// members that they have reported. Those in `skipping` are not asked, and keep that problem.
    package static func fetch(
        _ cluster: KnownCluster,
        known: [NodeConfiguration] = [],
        following: Bool = true,
        skipping: [NodeID: ProbeError] = [:]
    ) async -> MembershipView {
        var view = MembershipView(groups: Array(repeating: nil, count: cluster.groupCount))
        view.problems = skipping
        await view.collectReports(cluster.nodes, cluster)
        await view.collectReports(known, cluster)
        guard following else { return view }
        await view.collectReports(view.members.compactMap(\.node), cluster)
        return view
    }

    /// The members of each group: by its leader, or else by all nodes.
    package var members: [ListedMember] {
        groups.indices.flatMap { number in
            groups[number]?.members ?? nodes.flatMap { reports[$0.id]?[number].members ?? [] }
        }
    }

    /// Returns a member that has joined since the configuration was written.
    package func member(missingFrom file: ClusterConfiguration) -> NodeConfiguration? {
        members.compactMap(\.node).first { $0.number > file.node(named: $0.name)?.number ?? 0 }
    }

    /// Asks all nodes that were not asked before.
    private mutating func collectReports(
        _ candidates: [NodeConfiguration],
        _ cluster: KnownCluster
    ) async {
        var nodes: [NodeConfiguration] = []
        for node in candidates where !(self.nodes + nodes).contains(where: { $0.id == node.id }) {
            nodes.append(node)
        }
        let answers = await nodes.filter { problems[$0.id] == nil }.askEach {
            await Self.fetchReport(of: $0, in: cluster)
        }
        for (node, answer) in answers {
            switch answer {
            case .success(let (list, report)):
                add(list, from: node)
                resources[node.id] = report
            case .failure(let error): problems[node.id] = error
            }
        }
        self.nodes = (self.nodes + nodes).sorted { $0.id < $1.id }
    }

    private static func fetchReport(
        of node: NodeConfiguration,
        in cluster: KnownCluster
    ) async -> Result<([GroupMembers], NodeReport), ProbeError> {
        do {
            let report = try await cluster.identify(node)
            return .success((try await list(of: node, using: cluster.encryption), report))
        } catch {
            return .failure(error)
        }
    }

    static func list(
        of node: NodeConfiguration,
        using encryption: Encryption
    ) async throws(ProbeError) -> [GroupMembers] {
        let arguments = ["HOLDFAST", "MEMBERS", "LIST"]
        let reply = try await NodeProbe.send(node, arguments, using: encryption)
        guard let list = GroupMembers.all(try reply.unlessError()) else { throw .unexpectedReply }
        return list
    }

    package mutating func add(_ list: [GroupMembers], from node: NodeConfiguration) {
        guard list.count == groups.count else {
            problems[node.id] = ProbeError(
                "has \(list.count) groups; the configuration says \(groups.count)"
            )
            return
        }
        reports[node.id] = list
        for (index, group) in list.enumerated() where group.isLedHere {
            // If two nodes claim to lead a group, the higher term wins.
            if let other = groups[index], other.term >= group.term { continue }
            groups[index] = group
        }
    }

    package func ignoringNodes(withProblemsIn status: ClusterStatus) -> MembershipView {
        var view = self
        view.reports = [:]
        view.groups = Array(repeating: nil, count: groups.count)
        for node in nodes {
            if let problem = status.nodes.first(where: { $0.id == node.number })?.problem {
                view.problems[node.id] = problem
            } else if let list = reports[node.id] {
                view.add(list, from: node)
            }
        }
        return view
    }

    /// Whether groups are on chosen nodes, instead of on all.
    package var isPlaced: Bool { reports.values.joined().contains { $0.placedLeader != nil } }

    /// Why nodes gave no report.
    package var namedProblems: [String] {
        nodes.compactMap { node in problems[node.id].map { "\(node.name): \($0)" } }
    }

    /// The same as text to append to a message.
    package var causes: String { namedProblems.map { "; " + $0 }.joined() }

    package func isAnswering(_ id: NodeID) -> Bool { reports[id] != nil }

    package func node(_ id: NodeID) -> NodeConfiguration? { nodes.first { $0.id == id } }

    package func name(of id: NodeID) -> String { node(id)?.name ?? "node \(id.rawValue)" }

    /// The groups of which no leader has answered.
    package var leaderless: [Int] { groups.indices.filter { groups[$0] == nil } }

    /// Whether the leader of group 0 does not list the node.
    package func hasLeft(_ id: NodeID) -> Bool { groups[0].map { $0[id] == nil } == true }

    /// Returns the placed groups that must move away before a node may leave the cluster.
    package func groups(needing id: NodeID) -> [Int] {
        groups.indices.filter { number in
            groups[number]?[id].map { number > 0 || $0.role != .learner } == true
        }
    }

    package func roles(of id: NodeID) -> [MemberRole] {
        groups.compactMap { $0?[id]?.role }
    }

    /// Returns whether the node counts as removed: no leader lists it as a member, and some group
    /// has had an id at least as high. Ids must increase, so the node cannot join that group.
    ///
    /// Returns `false` if a group has no leader, because the node may still be a member of it.
    package func isRemoved(_ id: NodeID) -> Bool {
        guard !groups.contains(where: { $0 == nil }) else { return false }
        return roles(of: id).isEmpty && groups.contains { ($0?.highestID ?? 0) >= id.rawValue }
    }

    /// The highest node id that any group has ever had, according to all nodes that answered.
    package var highestID: UInt64 {
        reports.values.lazy.flatMap(\.self).map(\.highestID).max() ?? 0
    }

    /// Returns how many entries of a leader the node may lack.
    package func lag(of id: NodeID, in group: GroupMembers) -> UInt64 {
        guard var present = group[id]?.match else { return 0 }
        // A new leader reports 0 until the member has responded.
        if present == 0 { present = reports[id]?.first { $0.group == group.group }?.commit ?? 0 }
        return group.last - min(present, group.last)
    }
}

extension [Int] {
    /// These numbers of groups, for a message.
    package var asGroups: String {
        "group\(count == 1 ? "" : "s") " + map { "\($0)" }.joined(separator: ", ")
    }
}
