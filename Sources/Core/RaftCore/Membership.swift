// The members of a group, and the phases of a membership change: joint consensus, Raft section 6
// and dissertation section 4.3.
//
//     add          learner ------ caught up -----> incoming --- joint entry commits ---> voter
//     remove       voter -> outgoing --- joint entry commits ---> gone
//     demote       voter -> demoted --- joint entry commits ---> learner
//
// While any member is incoming, outgoing or demoted, the membership is joint: every decision
// (votes, commit, reads, leases) needs a majority of the old voters and a majority of the new ones.
// A learner receives the log but has no vote, so it is added and removed without a joint phase.
//
// A node uses the newest membership in its log, committed or not. If that entry is removed from the
// log, the previous membership applies again (`MembershipHistory`). Ids are never reused, so that a
// node that lost its disk cannot return under the id with which it voted. Only a placed group takes
// a node back, which has kept its votes (`Placement.swift`).

package enum MemberRole: UInt8, Hashable, Sendable {
    /// Receives the log but has no vote. Becomes a voter only on request.
    case learner = 1
    /// A learner that its leader promotes once it has caught up.
    case joining = 2
    case voter = 3
    /// Joint phase: a voter of the new configuration only.
    case incoming = 4
    /// Joint phase: a voter of the old configuration only.
    case outgoing = 5
    /// Joint phase: the same, and a learner afterwards.
    case demoted = 6

    /// Whether the role exists only in a joint phase.
    package var isJoint: Bool { votes(in: .old) != votes(in: .new) }
    package var isLearner: Bool { self == .learner || self == .joining }
    /// Whether the member votes in one of the two configurations of a joint phase. Outside of a
    /// joint phase only the new configuration exists.
    package func votes(in voterSet: VoterSet) -> Bool {
        switch self {
        case .learner, .joining: false
        case .voter: true
        case .incoming: voterSet == .new
        case .outgoing, .demoted: voterSet == .old
        }
    }
}

/// The two configurations of a joint membership.
package enum VoterSet: Hashable, Sendable {
    case old
    case new
}

/// One node of a group.
package struct Member: Hashable, Sendable {
    package var id: NodeID
    package var role: MemberRole
    /// For a joining member: the voter that leaves when this member becomes a voter.
    package var replaces: NodeID?
    /// The address of the node, in the driver's format; opaque here.
    package var contact: [UInt8]

    package init(id: NodeID, role: MemberRole, replaces: NodeID? = nil, contact: [UInt8] = []) {
        self.id = id
        self.role = role
        self.replaces = replaces
        self.contact = contact
    }
}

/// The members of a group, in ascending order of their ids.
package struct Membership: Hashable, Sendable {
    package internal(set) var members: [Member]
    /// The highest id that any member ever had. The id of a new member must be higher.
    package internal(set) var highestID: NodeID
    /// The node that should lead a placed group; `nil` if the group is on every node.
    package internal(set) var placedLeader: NodeID?

    /// Creates a membership. `members` are in ascending order; `highestID` is at least the last id.
    package init(members: [Member], highestID: NodeID? = nil, placedLeader: NodeID? = nil) {
        precondition(zip(members, members.dropFirst()).allSatisfy { $0.id < $1.id })
        self.members = members
        let last = members.last?.id ?? NodeID(0)
        self.highestID = max(highestID ?? last, last)
        self.placedLeader = placedLeader
    }

    /// Creates the initial membership of a group.
    package init(voters: [NodeID]) {
        self.init(members: voters.map { Member(id: $0, role: .voter) })
    }

    /// The empty membership of a node that waits to be added to a group. It never leads.
    package static let none = Membership(members: [])

    package subscript(id: NodeID) -> Member? { members.first { $0.id == id } }

    /// Whether two majorities are needed.
    package var isJoint: Bool { members.contains(where: \.role.isJoint) }

    /// Whether the group is on chosen nodes, instead of on all.
    package var isPlaced: Bool { placedLeader != nil }

    /// All members that take part in decisions, old and new.
    package var voters: [NodeID] { members.filter { !$0.role.isLearner }.map(\.id) }

    /// Whether the node takes part in decisions.
    package func isVoter(_ id: NodeID) -> Bool {
        self[id].map { !$0.role.isLearner } ?? false
    }
}

/// A membership change that an operator requests.
package enum MembershipChange: Hashable, Sendable {
    /// Adds a new member. `promotion` says whether it is promoted automatically once it has caught
    /// up, and which voter it then replaces.
    case add(NodeID, contact: [UInt8], promotion: Promotion)
    /// Makes a learner a voter. It must have caught up.
    case promote(NodeID)
    case remove(NodeID)
    /// Makes these the voters, the learners and the preferred leader. A new voter must be a learner
    /// that has caught up.
    case place(Membership)

    package enum Promotion: Hashable, Sendable {
        case onRequest
        case whenCaughtUp(replacing: NodeID?)
    }
}

/// The reason for refusing a membership change. Nothing was changed.
package enum MembershipRefusal: Hashable, Sendable, Error {
    /// Another node leads; its id, if known.
    case notLeader(NodeID?)
    /// Another change is in progress, this leader has not committed in its term yet, or it is
    /// transferring leadership: one change at a time (dissertation section 4.1).
    case inProgress
    /// The id is in use or was used before.
    case idUsed(highest: NodeID)
    /// The node is not a member, or the member to replace is not a voter.
    case unknownMember(NodeID)
    case alreadyVoter(NodeID)
    /// The learner is too far behind, or has not responded recently. It lacks this many entries.
    case notCaughtUp(entries: Int)
    /// The last voter cannot be removed.
    case lastVoter
    /// Too many of the remaining voters have not responded recently: the group could no longer
    /// commit anything, not even an entry that undoes the change.
    case wouldLoseQuorum
    /// The group would have more than `Limits.membersMax` members, or the contact exceeds
    /// `Limits.contactBytesMax`.
    case tooLarge
}
