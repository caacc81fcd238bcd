// Collects the status of the whole cluster from its nodes, for `holdfast status`, `ready`, `leader`
// and the dashboard. Each node is asked separately; a node that does not answer is listed with the
// error.

package import ClusterConfig
import Fitness
import HoldfastWire
import RaftCore
import Transport

/// The reports of all nodes, and the cluster state derived from them.
package struct ClusterStatus: Sendable {
    package private(set) var nodes: [NodeReport]
    package let groupCount: Int

    /// The status for a bug report.
    package var withoutClientAddresses: ClusterStatus {
        var status = self
        status.nodes = nodes.map(\.withoutClientAddresses)
        return status
    }

    package init(nodes: [NodeReport], groupCount: Int) {
        self.nodes = nodes.sorted { $0.id < $1.id }
        self.groupCount = groupCount
        for (index, node) in self.nodes.enumerated() {
            let isMember = mayBeMember(node)
            self.nodes[index].isMember = isMember
            let refusers = self.nodes.filter { $0.refuses.contains(node.id) }.map(\.name)
            self.nodes[index].refusedBy = refusers
            self.nodes[index].cloneHost = nodes.compactMap { $0.clones[node.id] }.min()
            self.nodes[index].isOutdated =
                runsRetiredRelease(node) || nodes.contains { $0.outdatedPeers.contains(node.id) }
        }
    }

    /// Returns `false` if the node is known to be a member of no group. For a group without a
    /// leader, the node's own list of members counts.
    private func mayBeMember(_ node: NodeReport) -> Bool {
        (0..<groupCount).contains { group in
            let witness = leader(of: group) ?? node
            return group >= witness.groups.count || witness.groups[group].members.contains(node.id)
        }
    }

    /// Queries the nodes. If the caller is a node, `localReport` is its report. `timeout` applies
    /// separately to connecting and to waiting for the reply. A node of another cluster is
    /// listed with a problem instead of its report.
    package static func fetch(
        _ cluster: KnownCluster,
        localReport: NodeReport? = nil,
        timeout: Duration = .seconds(1)
    ) async -> ClusterStatus {
        let others = await cluster.nodes.filter { $0.number != localReport?.id }.askEach {
            await report(of: $0, using: cluster.encryption, timeout)
        }
        let nodes = others.map(\.answer) + [localReport].compactMap(\.self)
        return ClusterStatus(nodes: nodes, groupCount: cluster.groupCount)
            .checkingClusterID(cluster.admitsOtherClusters ? nil : cluster.id)
    }

    /// Also asks the members that the configuration lacks, or has at another address: one may lead,
    /// or be a dead voter.
    package static func fetchAllMembers(_ cluster: KnownCluster) async -> ClusterStatus {
        let status = await fetch(cluster)
        var current = await cluster.locatingSilentNodes(of: status)
        if !status.unaskedMembers.isEmpty { current = await current.withAllMembers() }
        return current.nodes == cluster.nodes ? status : await fetch(current)
    }

    private static func report(
        of node: NodeConfiguration,
        using encryption: Encryption,
        _ timeout: Duration
    ) async -> NodeReport {
        do {
            let info = try await InfoReply.fetch(node, using: encryption, timeout: timeout)
            return NodeReport(of: node, info)
        } catch {
            var report = NodeReport(of: node, InfoReply(""))
            report.problem = error
            return report
        }
    }

    /// Returns the status with a problem instead of the report of each node whose cluster id is not
    /// `id`.
    func checkingClusterID(_ id: ClusterID?) -> ClusterStatus {
        let checked = nodes.map { node -> NodeReport in
            guard let error = ProbeError(about: node, in: id) else { return node }
            var report = NodeReport()
            (report.name, report.id, report.address) = (node.name, node.id, node.address)
            report.problem = error
            return report
        }
        return ClusterStatus(nodes: checked, groupCount: groupCount)
    }

    /// Returns the node that claims to lead a group; if two do, the one with the higher term.
    package func leader(of group: Int) -> NodeReport? {
        nodes
            .filter { group < $0.groups.count && $0.groups[group].isLeader }
            .max { $0.groups[group].term < $1.groups[group].term }
    }

    /// Returns a group as its leader sees it or, without one, the node with the newest log.
    package func view(of group: Int) -> NodeReport.Group? {
        leader(of: group)?.groups[group]
            ?? nodes.filter { $0.problem == nil && group < $0.groups.count }.map {
                $0.groups[group]
            }
            .filter { !$0.members.isEmpty }.max { ($0.lastTerm, $0.last) < ($1.lastTerm, $1.last) }
    }

    private var memberIDs: [UInt64] {
        Set((0..<groupCount).flatMap { view(of: $0)?.members ?? [] }).sorted()
    }

    package var unaskedMembers: [UInt64] {
        memberIDs.filter { id in !nodes.contains { $0.id == id } }
    }

    /// The changes of members that have reached only some groups.
    package var unfinishedChanges: [String] {
        guard !isPlaced else { return unfinishedRemovals }
        let lists = (0..<groupCount).compactMap { leader(of: $0)?.groups[$0].members }
        return memberIDs.filter { id in Set(lists.map { $0.contains(id) }).count > 1 }.map {
            "node \($0): is a member of only some groups; if its 'members' command has ended, "
                + "run it again"
        }
    }

    /// The members of other groups that group 0 does not list. No command causes that, but stored
    /// data can have it.
    package var halfRemoved: [UInt64] {
        guard let listed = leader(of: 0)?.groups[0].members else { return [] }
        return memberIDs.filter { !listed.contains($0) }
    }

    private var unfinishedRemovals: [String] {
        guard isPlaced else { return [] }
        return halfRemoved.map {
            "node \($0): was removed only from group 0. Finish that with: "
                + "holdfast members remove --node id:\($0)"
        }
    }

    package var isPlaced: Bool { nodes.contains(where: \.isPlaced) }

    /// Returns the groups that would lose their majority with one zone, by that zone. The nodes do
    /// not know their zones, so these come from `configured`.
    package func groupsThatDependOnAZone(_ configured: [NodeConfiguration]) -> [String: [Int]] {
        var found: [String: [Int]] = [:]
        for zone in Set(configured.compactMap(\.zone)) {
            let lost = configured.filter { $0.zone == zone }.map(\.number)
            let groups = (0..<groupCount).filter { group in
                view(of: group)?.voterSets.contains { voters in
                    2 * voters.count(where: lost.contains) >= voters.count
                } == true
            }
            if !groups.isEmpty { found[zone] = groups }
        }
        return found
    }

    /// Returns one end of each bad link between the nodes that remain: a majority cannot rely on
    /// both.
    package func endsOfBadLinks(without gone: [UInt64] = []) -> [UInt64] {
        let rest = nodes.filter { !gone.contains($0.id) }
        return rest.flatMap { node in
            rest.filter { node.badLinks.contains($0.name) }.map { max($0.id, node.id) }
        }
    }

    /// Whether every group has a leader, and all of its known members answer and know the leader.
    package var isReady: Bool { notReadyReasons.isEmpty }

    /// The reasons why the cluster is not ready, the most important first.
    package var notReadyReasons: [String] {
        let groups = Array(0..<groupCount)
        let leaderless = groups.filter { leader(of: $0) == nil }
        var reasons = outdatedNodes
        if let silence {
            reasons.append(silence)
        } else if !leaderless.isEmpty {
            let numbers = leaderless.map { "\($0)" }.joined(separator: ", ")
            reasons.append(
                leaderless == groups ? "no group has a leader" : "no leader in groups \(numbers)"
            )
        }
        for node in nodes {
            // Without a leader the members are unknown, so every node counts as one.
            let memberGroups = groups.filter { group in
                leader(of: group)?.groups[group].members.contains(node.id) ?? true
            }
            if let problem = node.problem {
                if !memberGroups.isEmpty { reasons.append("\(node.name): \(problem)") }
            } else if node.hasCopiedFiles, !leaderless.isEmpty {
                reasons.append("\(node.name) \(node.condition)")
            } else if !node.waitsFor.isEmpty
                || ((node.isStopping || !node.refusedBy.isEmpty) && !memberGroups.isEmpty)
            {
                reasons.append("\(node.name) is \(node.condition)")
            } else {
                // A node passes on the requests for groups that it does not hold.
                let stale = (node.isPlaced && node.isMember ? groups : memberGroups).filter {
                    group in
                    leader(of: group).map { leader in
                        group >= node.groups.count || node.groups[group].leader != leader.id
                    } ?? false
                }
                if !stale.isEmpty {
                    reasons.append("\(node.name) does not know the leader of \(stale.count) groups")
                } else if node.isAwaitingUsers, leaderless.isEmpty, !memberGroups.isEmpty {
                    reasons.append("\(node.name) does not know the users yet")
                }
            }
        }
        return reasons + unfinishedRemovals
    }

    /// Returns how many committed entries a node lacks. Entries that it has applied but not stored
    /// durably count as missing.
    package func lag(of node: NodeReport) -> UInt64 {
        (0..<min(groupCount, node.groups.count)).reduce(0) { sum, group in
            guard let leader = leader(of: group)?.groups[group], leader.members.contains(node.id)
            else { return sum }
            let applied = node.groups[group].applied
            // Ignore a match of 0: a new leader reports it until the member has responded.
            let match = leader.matches.first { $0.id == node.id && $0.match > 0 }?.match
            let present = min(applied, match ?? applied)
            return sum &+ (leader.commit > present ? leader.commit - present : 0)
        }
    }

    /// Nodes whose source backup differs from that of most nodes. The two sets of nodes refuse each
    /// other's connections.
    package var restoredDifferently: [NodeReport] {
        let responding = nodes.filter { $0.problem == nil }
        guard responding.contains(where: { $0.origin != nil }) else { return [] }
        let counts = Dictionary(grouping: responding, by: \.origin).mapValues(\.count)
        let mostCommon = counts.max { ($0.value, $0.key ?? "") < ($1.value, $1.key ?? "") }?.key
        return responding.filter { $0.origin != mostCommon }
    }

    package func group(of key: String) -> Int {
        HashSlot.group(of: HashSlot.of(Array(key.utf8)), groupCount: groupCount)
    }
}

// MARK: Output

extension NodeReport {
    /// Identifies the contents of the backup that the node was restored from; `nil` if the node was
    /// not restored.
    package var origin: String? {
        restored.flatMap { InfoReply.fields($0[...])["state"].map(String.init) }
    }

    package var isMemoryFull: Bool { memoryBytesMax > 0 && memoryBytes >= memoryBytesMax }

    /// Whether the cluster can rely on what the node stores.
    package var isCopy: Bool {
        repairing == 0 && [.ok, .low].contains(disk)
            && !storageFaults.contains(where: \.spoilsCopy)
    }

    /// A short description of the node's state for operators.
    package var condition: String {
        if let problem { return isMember ? "\(problem)" : "not a member (\(problem))" }
        guard isMember else {
            // Only a node that was a member has applied entries.
            return groups.contains { $0.applied > 0 } ? "removed" : "not added yet"
        }
        var parts = isStopping ? ["stopping"] : []
        if isOutdated { parts.append("too old for this release") }
        if !refusedBy.isEmpty {
            let names = refusedBy.joined(separator: ", ")
            parts.append("refused by \(names): put its previous disk back, or replace it")
        }
        if !waitsFor.isEmpty {
            parts.append("new: waits for \(waitsFor.joined(separator: ", "))")
        }
        if let cloneHost { parts.append("has a clone at \(cloneHost), which is refused: stop it") }
        if hasCopiedFiles {
            parts.append(
                "runs on copied or older files, and votes only after a leader has repaired them; "
                    + "without a leader, see docs/operations/copies.md"
            )
        } else if repairing > 0 {
            parts.append("repairs its log: does not vote in \(repairing) groups")
        }
        if isMemoryFull { parts.append("its memory is full: it accepts no new data") }
        if let problem = disk.problem { parts.append(problem) }
        if !storageFaults.isEmpty {
            let texts = storageFaults.map(\.text).joined(separator: ", and ")
            parts.append("\(texts): see its log, and docs/operations/storage-faults.md")
        }
        if let ailment {
            parts.append(
                isOnProbation
                    ? "serves, but does not lead for a while after a fault (\(ailment.name))"
                    : "unfit to lead, because \(ailment.text)"
            )
        }
        if !badLinks.isEmpty {
            parts.append("has a bad link to \(badLinks.joined(separator: ", "))")
        }
        return parts.isEmpty ? "up" : parts.joined(separator: "; ")
    }
}

extension DiskCondition {
    /// A description of the disk's problem; `nil` if there is none.
    fileprivate var problem: String? {
        switch self {
        // `storageFaults` has the details.
        case .ok, .failing: nil
        case .stalled: "its disk does not respond"
        case .low: "its disk is nearly full: free some space"
        case .full: "its disk is full: free some space"
        case .unknown: "its disk is in a state that this version does not know"
        }
    }
}
