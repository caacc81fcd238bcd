// Enforces and raises a group's `ClusterLevel`, the feature version that gates rolling upgrades.
//
// Every member must be able to apply every command in the log. Therefore:
//
//   - A write that needs a higher level than the group's is refused.
//   - The leader reads each entry before it proposes it. A bug then fails requests, and no node.
//   - The level is raised only if every member has announced support in its connection handshake.
//     A disconnected member is assumed to support only level 1.
//
// Raising the level rules out a downgrade, so normally an operator does it. A new cluster has no
// earlier release to roll back to, so its leaders raise the level automatically.

package import Bytes
import HoldfastWire
package import RaftCore
import StateMachine

extension Replica {
    /// Stores the highest level that a peer supports, from its handshake; `nil` after its last link
    /// has closed.
    package mutating func setLevel(_ level: ClusterLevel?, of peer: NodeID) {
        peerLevels[peer] = level
        // A peer runs the first release, so a downgrade must remain possible.
        if level == .first { isNewCluster = false }
    }

    /// The reason for refusing a write at the group's level; `nil` if it is allowed.
    func refusal(of command: Command) -> Answer? {
        guard case .raiseLevel(let targetLevel) = command.withoutAuditWrapper else {
            return command.level > machine.level ? .levelTooLow(needed: command.level) : nil
        }
        // `raiseLevel` itself does not exist at level 1.
        let outdatedMembers = members(below: max(targetLevel, .upgrades))
        return outdatedMembers.isEmpty ? nil : .levelUnsupported(by: outdatedMembers)
    }

    /// Whether every member could decode an entry that this node is about to propose.
    func isReadableByAll(_ entry: DecodedEntry) -> Bool {
        guard entry.error == nil else { return false }
        var level = machine.level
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
            .filter { supportedLevel(of: $0) < level }
    }

    private func supportedLevel(of id: NodeID) -> ClusterLevel {
        id == raft.id ? highestLevel : peerLevels[id] ?? .first
    }

    /// Whether the cluster is in protected mode: it serves only local clients until a user is
    /// created.
    package var isClosed: Bool {
        // `machine.isClosed` is the replicated decision. Until that is logged, a new node follows
        // its own setting, but only while the group is unused or the process is young (50 s by
        // default). The other nodes may have started without that setting and admitted remote
        // clients, which have no user and must not be locked out.
        let isStartingUp = machine.isUnused || ticks < 10 * tuning.parkingTicks
        return machine.isClosed || isNewCluster && startsInProtectedMode && isStartingUp
    }

    /// Whether database 0 is together; `nil` while a new cluster has yet to log that.
    package var isTogether: Bool? {
        isNewCluster && startsTogether && machine.level == .first ? nil : machine.isTogether
    }

    /// Raises the level of a new cluster, once all members are connected, to the highest that all
    /// support. That happens only once: a later upgrade must remain reversible. If the cluster
    /// serves only local clients or keeps database 0 together, logs that too. Call this only on the
    /// leader.
    mutating func raiseLevelIfNew() {
        guard isNewCluster, machine.level == .first, !raft.isTransferring,
            space != .exhausted
        else { return }
        let levels = raft.membership.members.map { supportedLevel(of: $0.id) }
        let level = levels.reduce(highestLevel, min)
        guard levelProposalTerm != raft.term, level.has(.upgrades) else { return }
        levelProposalTerm = raft.term
        let isClosed = isClosed
        proposals.enqueue(
            bootstrapCommands: [.raiseLevel(level)] + (isClosed ? [.user(.close)] : [])
                + (startsTogether && level.has(.redisCommands) ? [.keepTogether] : [])
        )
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
