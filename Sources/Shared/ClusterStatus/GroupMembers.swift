// Parses the reply to `HOLDFAST MEMBERS LIST`: one node's view of the members of each group.

package import ClusterConfig
package import HoldfastWire
package import RaftCore

package struct GroupMembers: Hashable, Sendable {
    package var group: Int
    /// The reporting node's Raft role: `follower`, `preCandidate`, `candidate`, `leader` or
    /// `absent`.
    package var role: String
    package var term: UInt64
    /// The leader's id; 0 if the node knows of no leader.
    package var leader: UInt64
    package var commit: UInt64
    /// The index of the last entry in the node's log.
    package var last: UInt64
    /// The highest id that any member of the group ever had, including removed members. Ids are
    /// never reused, so a new member needs a higher one.
    package var highestID: UInt64
    package var members: [ListedMember]
    /// The node that should lead a placed group; `nil` if the group is on every node.
    package var placedLeader: NodeID?
    /// Whether the reporting node does not vote until its log is whole.
    package var isRepairing = false
    /// The memory of the group's sessions and values at the reporting node.
    package var bytes = 0

    package subscript(id: NodeID) -> ListedMember? { members.first { $0.id == id } }

    package var isJoint: Bool { members.contains(where: \.role.isJoint) }

    /// Whether the reporting node leads the group.
    package var isLedHere: Bool { role == "leader" }
}

/// A member of a group, with its replication progress.
package struct ListedMember: Hashable, Sendable {
    package var id: NodeID
    package var role: MemberRole
    /// The member's name, host and ports; `nil` if its address in the reply is invalid.
    package var node: NodeConfiguration?
    /// The index of the last entry that is known to be durable on the member; `nil` if the
    /// reporting node does not lead the group.
    package var match: UInt64?
    /// Whether the member could keep up as a voter, according to the leader. `false` if the
    /// reporting node does not lead the group.
    package var isCaughtUp = false
    /// Bytes of a snapshot that the member has received so far, during a transfer.
    package var snapshotBytes: UInt64?
    /// The voter that the leader removes when it promotes this member.
    package var replaces: NodeID?
    /// The address with which the member was added, if it has moved since.
    package var original: NodeConfiguration?
}

extension GroupMembers {
    /// Parses all groups of a reply, in order; `nil` if the reply is malformed.
    package static func all(_ reply: RESPValue) -> [GroupMembers]? {
        guard case .array(let items) = reply else { return nil }
        let groups = items.compactMap { GroupMembers(ReplyFields($0)) }
        return groups.map(\.group) == Array(items.indices) ? groups : nil
    }

    private init?(_ fields: ReplyFields) {
        guard let group = fields.number("group"), let role = fields.text("role"),
            let term = fields.number("term"), let leader = fields.number("leader"),
            let commit = fields.number("commit"), let last = fields.number("last"),
            let highest = fields.number("highest-id"), case .array(let items) = fields["members"]
        else { return nil }
        self.group = Int(clamping: group)
        self.role = role
        self.term = term
        self.leader = leader
        self.commit = commit
        self.last = last
        highestID = highest
        placedLeader = fields.number("placed-leader").flatMap { $0 == 0 ? nil : NodeID($0) }
        isRepairing = fields.number("repairing") == 1
        bytes = Int(clamping: fields.number("bytes") ?? 0)
        members = items.compactMap { ListedMember(ReplyFields($0)) }
        guard members.count == items.count else { return nil }
    }
}

extension ListedMember {
    fileprivate init?(_ fields: ReplyFields) {
        guard let number = fields.number("id"), let word = fields.text("role"),
            let role = MemberRole.named(word), case .bulk(let contact) = fields["contact"]
        else { return nil }
        id = NodeID(number)
        self.role = role
        node = NodeConfiguration(id, contact: contact)
        if case .bulk(let moved) = fields["moved-to"] {
            (original, node) = (node, NodeConfiguration(id, contact: moved))
        }
        // The server sends -1 for unknown values; `number` turns that into `nil`.
        match = fields.number("match")
        isCaughtUp = fields.number("caught-up") == 1
        snapshotBytes = fields.number("snapshot-bytes")
        replaces = fields.number("replaces").flatMap { $0 == 0 ? nil : NodeID($0) }
    }
}

extension MemberRole {
    /// Returns the role that `HOLDFAST MEMBERS LIST` prints as `word`.
    static func named(_ word: String) -> MemberRole? {
        let all: [MemberRole] = [.learner, .joining, .voter, .incoming, .outgoing, .demoted]
        return all.first { "\($0)" == word }
    }
}
