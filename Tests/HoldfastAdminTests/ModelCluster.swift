// A cluster's members, as `Procedure` sees them. Changes take time, and are lost if their
// leader dies before the commit. It does not guard the removal from group 0, as 0.2.0 does not.

import ClusterConfig
import HoldfastWire
import TestKit

@testable import ClusterStatus
@testable import HoldfastAdmin
@testable import RaftCore

final class ModelCluster {
    struct Group {
        var members: Membership
        var committed: Membership
        var leader: NodeID?
        var term: UInt64 = 1
        var last: UInt64 = 1
        var caughtUp: Set<NodeID> = []
    }

    /// Six members, and two nodes that wait to be added.
    let configuration: ClusterConfiguration
    var groups: [Group] = []
    var down: Set<NodeID> = []
    var random: SeededRandom
    private(set) var now = ContinuousClock.now

    /// `zones` has a letter for each node, or none. Unless placed, every node has every group.
    init(seed: UInt64, zones: String = "", isPlaced: Bool = true) throws {
        random = SeededRandom(seed)
        let nodes = (1...8).map { id in
            "  - {name: n\(id), id: \(id), host: 127.0.0.1, cluster-port: \(id)1, "
                + (zones.isEmpty ? "" : "zone: \(Array(zones)[id - 1]), ")
                + "standalone-port: \(id)2, peer-port: \(id)3}"
        }
        let lines = [
            "cluster-id: 11111111222233334444555555555555", "groups: 5", "replicas: 3",
            "at-rest: {encryption: off}", "nodes:",
        ]
        configuration = try ClusterConfiguration(
            yaml: (lines + nodes).joined(separator: "\n"),
            file: "c.yaml"
        )
        let ids = configuration.nodes.prefix(6).map(\.id)
        groups = (0..<5).map { number in
            let voters = isPlaced ? ids.shuffled(using: &random).prefix(3).sorted() : ids
            let members = Membership(
                members: (number == 0 ? ids : voters).map {
                    Member(id: $0, role: voters.contains($0) ? .voter : .learner)
                },
                placedLeader: isPlaced ? voters[0] : nil
            )
            return Group(members: members, committed: members, leader: voters[0])
        }
    }

    private func hasMajority(_ members: Membership) -> Bool {
        Quorum(members).isReached(by: members.members.map { !down.contains($0.id) })
    }

    /// Lets a quarter of a second pass.
    func advance() {
        now += .milliseconds(250)
        for number in groups.indices where random.chance(70) { advance(&groups[number]) }
    }

    private func advance(_ group: inout Group) {
        let up = group.members.members.map(\.id).filter { !down.contains($0) }
        group.caughtUp = Set(up.filter { group.caughtUp.contains($0) || random.chance(50) })
        guard let leader = group.leader, up.contains(leader), hasMajority(group.members) else {
            if random.chance(50) { group.members = group.committed }
            group.leader =
                hasMajority(group.members)
                ? up.filter(group.members.isVoter).randomElement(using: &random) : nil
            return group.term += 1
        }
        group.committed = group.members
        if group.members.isJoint {
            group.members = group.members.leavingJoint
            group.last += 1
        } else if let preferred = group.members.placedLeader, preferred != leader,
            up.contains(preferred)
        {
            group.leader = preferred
            group.term += 1
        }
    }

    var view: MembershipView {
        let reports = groups.enumerated().map { number, group in
            GroupMembers(
                group: number,
                role: "leader",
                term: group.term,
                leader: group.leader?.rawValue ?? 0,
                commit: group.last - (group.members == group.committed ? 0 : 1),
                last: group.last,
                highestID: group.members.highestID.rawValue,
                members: group.members.members.map {
                    ListedMember(
                        id: $0.id,
                        role: $0.role,
                        isCaughtUp: group.caughtUp.contains($0.id)
                    )
                },
                placedLeader: group.members.placedLeader
            )
        }
        var view = MembershipView(
            groups: reports.map { $0.leader == 0 || down.contains(NodeID($0.leader)) ? nil : $0 }
        )
        view.nodes = configuration.nodes
        for node in view.nodes {
            if down.contains(node.id) {
                view.problems[node.id] = ProbeError("down")
            } else {
                view.reports[node.id] = reports
            }
        }
        return view
    }

    /// Returns `nil` if the node is down.
    func execute(_ command: Procedure.Command) -> RESPValue? {
        guard !down.contains(command.leader.id) else { return nil }
        let group = groups[command.group]
        guard group.leader == command.leader.id else { return .error("NOTLEADER") }
        guard group.members == group.committed, !group.members.isJoint else {
            return .error("INPROGRESS")
        }
        do {
            let next = try members(after: command, group)
            guard hasMajority(next) else { return .error("NOQUORUM") }
            groups[command.group].members = next
            groups[command.group].last += 1
            return .integer(1)
        } catch {
            return RESPValue(error)
        }
    }

    private func members(after command: Procedure.Command, _ group: Group) throws(ErrorReply)
        -> Membership
    {
        let lists = command.arguments[4...].split(separator: "LEARNERS").map {
            $0.compactMap { UInt64($0).map { NodeID($0) } }
        }
        let (id, old) = (lists[0][0], group.members)
        switch command.arguments[2] {
        case "ADD":
            guard id > old.highestID else { throw ErrorReply("IDUSED") }
            return old.adding(Member(id: id, role: .learner))
        case "REMOVE":
            return old.isVoter(id) ? old.settingRole(of: id, to: .outgoing) : old.without(id)
        default: break
        }
        let (voters, named) = (lists[0].dropFirst(), Set(lists.joined()))
        guard command.group > 0 || named == Set(old.members.map(\.id)) else {
            throw ErrorReply("INPROGRESS")
        }
        var members: [Member] = []
        for id in named.union(old.voters).sorted() {
            let role: MemberRole =
                switch (old.isVoter(id), voters.contains(id)) {
                case (true, true): .voter
                case (true, false): named.contains(id) ? .demoted : .outgoing
                case (false, false): .learner
                case (false, true): .incoming
                }
            // A leader that has left group 0 may not know any other node.
            if role == .incoming || old[id] == nil,
                [id, command.leader.id].contains(where: { groups[0].members[$0] == nil })
            {
                throw ErrorReply("UNKNOWNMEMBER")
            }
            if role == .incoming, old[id] == nil || !group.caughtUp.contains(id) {
                throw ErrorReply("NOTCAUGHTUP")
            }
            members.append(Member(id: id, role: role))
        }
        return Membership(members: members, highestID: old.highestID, placedLeader: id)
    }
}
