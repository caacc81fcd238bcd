// Enforces and raises a group's `ClusterLevel`, the feature version that gates rolling upgrades.
//
// Every member must be able to apply every command in the log. Therefore:
//
//   - A write that needs a higher level than the group's is refused.
//   - The leader reads each entry before it proposes it. A bug then fails requests, and no node.
//   - The latest level needs a handshake of every member that supports it.
//
// A leader logs these raises by itself:
//
//     the group is                       raised to    once
//     new                                the latest   all members support that; else as below
//     below the floor                    the floor    no member of an older release connects
//     at the floor, with `isRiseDue`     the latest   all members support that
//
// Below the floor a leader parks all requests, so no other code knows of earlier levels.

package import Bytes
import HoldfastWire
package import RaftCore
import StateMachine

extension Replica {
    /// Stores the highest level that a peer supports: `nil` after its last link has closed, and one
    /// below the floor while the peer is refused for its release.
    package mutating func setLevel(_ level: ClusterLevel?, of peer: NodeID) {
        peerLevels[peer] = level
    }

    /// Whether this node leads, and accepts requests.
    package var isServing: Bool {
        raft.isLeader && !raft.isTransferring && machine.level >= .floor
    }

    /// The reason for refusing a write at the group's level; `nil` if it is allowed.
    func refusal(of command: Command) -> Answer? {
        guard case .raiseLevel(let targetLevel) = command.withoutAuditWrapper else {
            return command.level > machine.level ? .levelTooLow(needed: command.level) : nil
        }
        let outdatedMembers = members(below: targetLevel)
        return outdatedMembers.isEmpty ? nil : .levelUnsupported(by: outdatedMembers)
    }

    /// Whether every member could decode an entry that this node is about to propose.
    func isReadableByAll(_ entry: DecodedEntry) -> Bool {
        guard entry.error == nil else { return false }
        var level = max(machine.level, .floor)
        return level == .latest
            || entry.commands.allSatisfy { command in
                if case .raiseLevel(let new) = command.withoutAuditWrapper {
                    level = max(level, new)
                }
                return command.level <= level
            }
    }

    /// The members that do not support a level, as far as this node knows. A leader that is being
    /// removed counts too: it applies entries until its removal is committed.
    private func members(below level: ClusterLevel) -> [NodeID] {
        let ids = raft.membership.members.map(\.id)
        return (ids.contains(raft.id) ? ids : ids + [raft.id])
            .filter { ($0 == raft.id ? highestLevel : peerLevels[$0] ?? .floor) < level }
    }

    /// Whether database 0 is together; `nil` until the entry that decides it has been applied.
    package var isTogether: Bool? { machine.level < .floor ? nil : machine.isTogether }

    /// The level that this node must propose now; `nil` if there is none.
    @inline(never) var dueLevel: ClusterLevel? {
        let isBelowFloor = machine.level < .floor
        // The log before this term's first entry may raise the level too.
        guard isBelowFloor || isRiseDue && machine.level < .latest, raft.isLeader,
            !raft.isTransferring, space != .exhausted, levelProposalTerm != raft.term,
            raft.log.term(at: applied) == raft.term
        else { return nil }
        if !isBelowFloor || isNewCluster, members(below: .latest).isEmpty { return .latest }
        // A member of an older release needs a moment to connect.
        let hasWaited = isNewCluster || ticks >= raft.configuration.electionTicks
        return isBelowFloor && hasWaited && members(below: .floor).isEmpty ? .floor : nil
    }

    /// Queues the `dueLevel`. If a new cluster keeps database 0 together, the same entry logs that.
    mutating func raiseLevelIfDue() {
        guard let level = dueLevel else { return }
        levelProposalTerm = raft.term
        var commands = [Command.raiseLevel(level)]
        if machine.level >= .floor, group.rawValue == 0 {
            let cluster = Requester(user: NodeNames.user.utf8, address: [])
            commands = [.audited(.raiseLevel(level), by: cluster)]
        } else if isNewCluster, startsTogether, machine.level < .floor {
            commands.append(.keepTogether)
        }
        proposals.enqueue(levelCommands: commands)
    }

    /// Called when the entry at `index` has raised the level.
    mutating func levelRose(at index: LogIndex) {
        levelProposalTerm = .zero
        // Later startups then replay no entry of an earlier level.
        if !machine.isUnused { snapshots.request(through: index) }
    }
}

extension Answer {
    static let unreadableEntry = refused(
        .notDone(
            "UNAVAILABLE the nodes could not read the entry with this request",
            advice: ". Report this bug"
        )
    )
}
