// Implements `holdfast members list`: each node with the number of groups in which it is a voter or
// a learner, and each group whose members are being changed.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import NodeBasics
import RaftCore

struct MembersList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the nodes with their roles in the groups, and changes in progress.",
        discussion: "Exit code 0 if every group has a leader, else 1."
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        let known = await options.cluster.connect()
        let view = await poll({ await MembershipView.fetch(known) }, until: \.leaderless.isEmpty)
        options.show(view.json, or: view.lines)
        if !view.leaderless.isEmpty { throw CommandFailure.negative }
    }
}

extension MembershipView {
    /// Returns the node that an argument names, or exits with a usage error.
    func requireNode(_ text: String) -> NodeConfiguration {
        let argument = NodeArgument(text, among: nodes, highestID: 0)
        if case .ambiguous(let message) = argument { fail(.usage(message)) }
        guard case .node(let id) = argument, let node = node(id) else {
            fail(.usage("no node '\(text)'; 'holdfast members list' lists the nodes"))
        }
        return node
    }

    fileprivate var lines: [String] {
        let headers = ["id", "node", "address", "votes", "learns", "leads", "lacks", "state"]
        let rows = nodes.map { node in
            let roles = roles(of: node.id)
            return [
                "\(node.number)", node.name, "\(node.host):\(node.clusterPort)",
                "\(roles.count { !$0.isLearner })", "\(roles.count(where: \.isLearner))",
                "\(groups.count { $0?.leader == node.number })",
                knownLag(of: node.id, in: groups)?.description ?? "?", state(of: node.id),
            ]
        }
        var lines = columns([headers] + rows)
        for (number, group) in groups.enumerated() {
            guard let group else {
                lines.append("group \(number): no leader answers")
                continue
            }
            let changingMembers = group.members.filter {
                // In a placed cluster, every node has group 0.
                $0.role != .voter
                    && !(isPlaced && number == 0 && $0.role == .learner && $0.isCaughtUp)
            }
            guard !changingMembers.isEmpty else { continue }
            let descriptions = changingMembers.map {
                "\(name(of: $0.id)) is \(describe($0, group))"
            }
            lines.append("group \(number): \(descriptions.joined(separator: ", "))")
        }
        return lines
    }

    /// Returns `nil` if the node has answered neither this tool nor one of these leaders.
    private func knownLag(of id: NodeID, in groups: [GroupMembers?]) -> UInt64? {
        let led = groups.compactMap(\.self)
        guard isAnswering(id) || !led.contains(where: { $0[id]?.match == 0 }) else { return nil }
        return led.reduce(0) { $0 &+ lag(of: id, in: $1) }
    }

    private func state(of id: NodeID) -> String {
        let reachability = isAnswering(id) ? "up" : problems[id]?.description ?? "not asked"
        if isRemoved(id) {
            return "removed (\(reachability)), or skipped: it needs a higher id to join"
        }
        guard roles(of: id).isEmpty else { return reachability }
        // Only a leader knows the current members.
        return leaderless.isEmpty
            ? "not added (\(reachability))"
            : "\(reachability); membership unknown: no leader answers"
    }

    private func describe(_ member: ListedMember, _ group: GroupMembers) -> String {
        var text = "\(member.role)"
        let lacks = knownLag(of: member.id, in: [group])?.description ?? "?"
        if lacks != "0" { text += ", lacks \(lacks)" }
        if let bytes = member.snapshotBytes { text += ", has \(bytes) bytes of a snapshot" }
        return text
    }

    fileprivate var json: JSON {
        let nodes = nodes.map { node -> JSON in
            [
                "id": .number(node.number), "name": .text(node.name),
                "up": .flag(isAnswering(node.id)), "removed": .flag(isRemoved(node.id)),
                "lacks": .number(knownLag(of: node.id, in: self.groups)),
            ]
        }
        let groups = groups.enumerated().map { number, group -> JSON in
            guard let group else { return ["group": .number(number), "leader": .null] }
            let members = group.members.map { member -> JSON in
                [
                    "id": .number(member.id.rawValue), "role": .text("\(member.role)"),
                    "lacks": .number(knownLag(of: member.id, in: [group])),
                ]
            }
            return [
                "group": .number(number), "leader": .number(group.leader),
                "term": .number(group.term), "members": .list(members),
            ]
        }
        return ["nodes": .list(nodes), "groups": .list(groups)]
    }
}
