// Serves `HOLDFAST MEMBERS`. The list comes from the state that the reactors publish; changes go to
// the group's replica. A change is answered when it is in the leader's log or was refused; the list
// shows its progress.

import ClusterConfig
import Commands
import HoldfastWire
import RaftCore
import Requests
import StateMachine

extension NodeCommands {
    /// Returns the list or an error; `nil` if a change was started.
    func start(_ command: MembersCommand) throws(ErrorReply) -> RESPValue? {
        switch command {
        case .list: return Self.members(at: reactor.node)
        case .add(let group, let id, let contact, let entry):
            guard let node = NodeConfiguration(NodeID(id), contact: contact) else {
                return .error(
                    "ERR the contact must be 'NAME HOST CLUSTER-PORT STANDALONE-PORT PEER-PORT'"
                )
            }
            let promotion: MembershipChange.Promotion =
                switch entry {
                case .learner: .onRequest
                case .voter(let replaced): .whenCaughtUp(replacing: replaced.map { NodeID($0) })
                }
            let bytes = Array(node.contact.utf8)
            return try begin(.add(node.id, contact: bytes, promotion: promotion), of: group)
        case .promote(let group, let id):
            return try begin(.promote(NodeID(id)), of: group)
        case .remove(let group, let id):
            return try begin(.remove(NodeID(id)), of: group)
        case .place(let group, let leader, let voters, let learners):
            // Only a node of the cluster, which has kept its disk and its votes, may be taken back.
            let groups = reactor.node.board.snapshot()
            let own = groups[Int(try reactor.view.group(numbered: group).rawValue)].membership
            var members: [Member] = []
            for id in voters.union(learners).sorted() {
                // One that has left only group 0 may stay as it is, until it is replaced.
                let staying = own[NodeID(id)].flatMap {
                    $0.role.isLearner && voters.contains(id) ? nil : $0
                }
                guard let node = groups[0].membership[NodeID(id)] ?? staying else {
                    return .error(
                        "UNKNOWNMEMBER node \(id) is not a member of group 0; see HOLDFAST "
                            + "MEMBERS LIST"
                    )
                }
                let role: MemberRole = voters.contains(id) ? .voter : .learner
                members.append(Member(id: node.id, role: role, contact: node.contact))
            }
            let wanted = Membership(members: members, placedLeader: NodeID(leader))
            return try begin(.place(wanted), of: group)
        }
    }

    private func begin(_ change: MembershipChange, of group: UInt16) throws(ErrorReply)
        -> RESPValue?
    {
        let request = ChangeRequest(
            group: try reactor.view.group(numbered: group),
            change: change,
            event: event(of: change),
            target: target
        )
        if let departure = Departure(request, at: reactor) {
            departure.check()
        } else {
            reactor.submit(request)
        }
        return nil
    }

    static func members(at node: NodeContext) -> RESPValue {
        .array(
            node.board.snapshot().enumerated().map { members($0.offset, $0.element, node.members) }
        )
    }

    private func event(of change: MembershipChange) -> SessionEvent? {
        let kind: SessionEvent.Kind
        let id: NodeID
        switch change {
        case .add(let node, _, _): (kind, id) = (.memberAdded, node)
        case .promote(let node): (kind, id) = (.memberPromoted, node)
        case .remove(let node): (kind, id) = (.memberRemoved, node)
        // No node comes or goes.
        case .place: return nil
        }
        var reason = reactor.peers.address(of: id).map { $0.contact } ?? ""
        if case .add(_, let contact, let promotion) = change {
            reason = String(decoding: contact, as: UTF8.self)
            // The replaced node leaves without a separate change.
            if case .whenCaughtUp(let old?) = promotion {
                reason = "replaces \(old.rawValue): \(reason)"
            }
        }
        return SessionEvent(
            kind,
            of: Array("\(id.rawValue)".utf8)[...],
            reason: Array(reason.utf8)[...],
            by: client.requester()
        )
    }

    /// Describes one group, with `-1` for values that only a leader knows.
    private static func members(_ number: Int, _ group: GroupStatus, _ directory: MemberDirectory)
        -> RESPValue
    {
        let members = group.membership.members.map { member -> RESPValue in
            let progress = group.progress.first { $0.id == member.id }
            let moved = directory.newContact(of: member)
            let pairs: [RESPPair] = [
                .init("id", .number(member.id.rawValue)),
                .init("role", .text("\(member.role)")),
                .init("replaces", .number(member.replaces?.rawValue ?? 0)),
                .init("contact", .bulk(member.contact[...])),
                .init("match", progress.map { .number($0.match.rawValue) } ?? .integer(-1)),
                .init("caught-up", .integer(progress.map { $0.isCaughtUp ? 1 : 0 } ?? -1)),
                .init(
                    "snapshot-bytes",
                    progress?.snapshotBytes.map(RESPValue.number) ?? .integer(-1)
                ),
            ]
            return .map(pairs + (moved.map { [RESPPair("moved-to", .text($0))] } ?? []))
        }
        return .map([
            .init("group", .number(number)), .init("role", .text(group.roleText)),
            .init("term", .number(group.term.rawValue)),
            .init("leader", .number(group.leader?.rawValue ?? 0)),
            .init("commit", .number(group.commit.rawValue)),
            .init("last", .number(group.last.index.rawValue)),
            .init("highest-id", .number(group.membership.highestID.rawValue)),
            .init("members", .array(members)),
            .init("placed-leader", .number(group.membership.placedLeader?.rawValue ?? 0)),
            .init("repairing", .integer(group.isRepairing ? 1 : 0)),
            .init("bytes", .number(group.memoryBytes)),
        ])
    }
}
