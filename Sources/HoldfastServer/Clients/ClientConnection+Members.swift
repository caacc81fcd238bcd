// Serves `HOLDFAST MEMBERS`. The list comes from the state that the reactors publish; changes go to
// the group's replica. A change is answered when it is in the leader's log or was refused; the list
// shows its progress.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import StateMachine

extension ClientConnection {
    /// Writes the list, or starts a change. Returns `false` if the reply is already written.
    func begin(_ command: MembersCommand) -> Bool {
        switch command {
        case .list:
            writeMembers()
            return false
        case .add(let group, let id, let contact, let entry):
            guard let node = NodeConfiguration(NodeID(id), contact: contact) else {
                writer.error(
                    "ERR the contact must be 'NAME HOST CLUSTER-PORT STANDALONE-PORT PEER-PORT'"
                )
                return false
            }
            let promotion: MembershipChange.Promotion =
                switch entry {
                case .learner: .onRequest
                case .voter(let replaced): .whenCaughtUp(replacing: replaced.map { NodeID($0) })
                }
            let bytes = Array(node.contact.utf8)
            return begin(.add(node.id, contact: bytes, promotion: promotion), of: group)
        case .promote(let group, let id):
            return begin(.promote(NodeID(id)), of: group)
        case .remove(let group, let id):
            return begin(.remove(NodeID(id)), of: group)
        }
    }

    private func begin(_ change: MembershipChange, of group: UInt16) -> Bool {
        guard let group = validatedGroup(group) else { return false }
        reactor.submit(
            ChangeRequest(
                group: group,
                change: change,
                event: event(of: change),
                target: target(of: pipeline.front)
            )
        )
        return true
    }

    private func event(of change: MembershipChange) -> SessionEvent {
        let (kind, id): (SessionEvent.Kind, NodeID) =
            switch change {
            case .add(let id, _, _): (.memberAdded, id)
            case .promote(let id): (.memberPromoted, id)
            case .remove(let id): (.memberRemoved, id)
            }
        var reason = reactor.address(of: id).map { $0.contact } ?? ""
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
            by: requester()
        )
    }

    /// Returns the group with this number. Writes an error if there is none.
    func validatedGroup(_ number: UInt16) -> GroupID? {
        if Int(number) < reactor.node.configuration.groupCount { return GroupID(number) }
        writer.error("ERR there is no group \(number); see HOLDFAST MEMBERS LIST")
        return nil
    }

    /// Writes one map for each group, with `-1` for values that only a leader knows.
    private func writeMembers() {
        let groups = reactor.node.board.snapshot()
        writer.array(groups.count)
        for (number, group) in groups.enumerated() {
            writer.map(8)
            writer.pair("group", Int64(number))
            writer.pair("role", "\(group.role)")
            writer.pair("term", Int64(clamping: group.term.rawValue))
            writer.pair("leader", Int64(clamping: group.leader?.rawValue ?? 0))
            writer.pair("commit", Int64(clamping: group.commit.rawValue))
            writer.pair("last", Int64(clamping: group.last.index.rawValue))
            writer.pair("highest-id", Int64(clamping: group.membership.highestID.rawValue))
            writer.bulk("members")
            writer.array(group.membership.members.count)
            for member in group.membership.members {
                write(member, group.progress.first { $0.id == member.id })
            }
        }
    }

    /// Answers `HOLDFAST UPGRADE STATUS`: the lowest and the highest level of this node's groups,
    /// and the highest that it supports.
    func writeLevels() {
        let levels = reactor.node.board.snapshot().map(\.level)
        writer.map(3)
        writer.pair("level", Int64((levels.min() ?? .first).rawValue))
        writer.pair("highest", Int64((levels.max() ?? .first).rawValue))
        writer.pair("understands", Int64(ClusterLevel.latest.rawValue))
    }

    private func write(_ member: Member, _ progress: MemberProgress?) {
        writer.map(7)
        writer.pair("id", Int64(clamping: member.id.rawValue))
        writer.pair("role", "\(member.role)")
        writer.pair("replaces", Int64(clamping: member.replaces?.rawValue ?? 0))
        writer.pair("contact", member.contact[...])
        writer.pair("match", progress.map { Int64(clamping: $0.match.rawValue) } ?? -1)
        writer.pair("caught-up", progress.map { $0.isCaughtUp ? 1 : 0 } ?? -1)
        writer.pair("snapshot-bytes", progress?.snapshotBytes.map { Int64(clamping: $0) } ?? -1)
    }
}
