// Implements `holdfast status`: nodes, groups, leaders and lag.

import ArgumentParser
import ClusterStatus
import HoldfastAdmin

struct Status: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Says whether the cluster is healthy, and shows its nodes.",
        discussion: "Exit code 0 if every group has a leader and no node is too old, else 1."
    )

    @OptionGroup var options: ClusterWideOptions

    @Flag(help: "Show the shard groups even if each has a leader.")
    var groups = false

    func run() async throws {
        let known = await options.cluster.discover()
        let status = await poll(
            { await ClusterStatus.fetchAllMembers(known) },
            until: \.hasAllLeaders
        )
        options.show(status.json, or: status.lines(withGroups: groups || !status.hasAllLeaders))
        for (zone, groups) in status.groupsThatDependOnAZone(known.nodes).sorted(by: {
            $0.key < $1.key
        }) {
            reportError(
                "warning: without zone \(zone), \(groups.count) of \(status.groupCount) groups "
                    + "have no majority; with 'replicas', 'holdfast rebalance' spreads them"
            )
        }
        for text in status.warnings where !options.json { reportError("warning: \(text)") }
        if !status.hasAllLeaders || !status.outdatedNodes.isEmpty { throw CommandFailure.negative }
    }
}

extension ClusterStatus {
    fileprivate func lines(withGroups: Bool) -> [String] {
        let rows = nodes.map { node in
            let isNamesake = nodes.count { $0.name == node.name } > 1
            return [
                node.name, node.address, node.problem == nil ? "\(leaderCount(of: node))" : "?",
                node.problem == nil && hasAnyLeader ? "\(lag(of: node))" : "?",
                node.condition + (isNamesake ? " (id \(node.id))" : ""),
            ]
        }
        let verdict = nodes.contains { $0.problem == nil } ? [ClusterVerdict(self).text, ""] : []
        var lines = verdict + columns([["node", "address", "leads", "behind", "state"]] + rows)
        for node in restoredDifferently {
            lines.append(
                "\(node.name) and most other nodes were restored from different backups, "
                    + "or have skipped different commands, or it has lost its disk, so they "
                    + "refuse it: its log says what to do"
            )
        }
        lines += outdatedNodes + unfinishedChanges + notes
        lines += [accessAdvice ?? silence].compactMap(\.self)
        guard withGroups else { return lines }
        let absent = silence != nil || accessAdvice != nil ? "?" : "none"
        let groups = (0..<groupCount).map { group in
            let led = leader(of: group).map {
                [$0.name, "\($0.groups[group].term)", "\($0.groups[group].commit)"]
            }
            let voters = holders(of: group).voters.map(\.name).joined(separator: " ")
            return ["\(group)"]
                + (isPlaced ? (led ?? [absent, "", ""]) + [voters] : led ?? [absent])
        }
        let headers = ["group", "leader", "term", "committed"] + (isPlaced ? ["voters"] : [])
        return lines + [""] + columns([headers] + groups)
    }
}
