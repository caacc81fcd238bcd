// `HOLDFAST MEMBERS`, which lists and changes group membership.

import Bytes
import HoldfastWire

/// A membership command. The parser does not check that the group or the node exists.
package enum MembersCommand: Hashable, Sendable {
    case list
    /// `contact` is the address of the new node.
    case add(group: UInt16, id: UInt64, contact: [UInt8], NewMemberRole)
    case promote(group: UInt16, id: UInt64)
    case remove(group: UInt16, id: UInt64)
    case place(group: UInt16, leader: UInt64, voters: Set<UInt64>, learners: Set<UInt64>)
}

package enum NewMemberRole: Hashable, Sendable {
    /// The node becomes a voter once it has caught up, replacing another node if one is named.
    case voter(replacing: UInt64?)
    /// The node remains a learner until it is promoted.
    case learner
}

extension CommandTable {
    static let members: [CommandRow] = [
        .init(
            "HOLDFAST MEMBERS subcommand [argument...]",
            "Lists and changes the members of the shard groups.",
            .admin
        ),
        .init(
            "HOLDFAST MEMBERS LIST",
            "Lists the members of each group.",
            .monitor,
            local: .members(.list)
        ).with(.servesBackup),
        .init(
            "HOLDFAST MEMBERS ADD group id contact [LEARNER|REPLACES id]",
            "Adds a node to a group.",
            .admin,
            RequestReader.addMember
        ),
        .init(
            "HOLDFAST MEMBERS PROMOTE group id",
            "Makes a learner a voter.",
            .admin,
            RequestReader.promoteMember
        ),
        .init(
            "HOLDFAST MEMBERS REMOVE group id",
            "Removes a node from a group.",
            .admin,
            RequestReader.removeMember
        ),
        .init(
            "HOLDFAST MEMBERS PLACE group leader voter [voter...] [LEARNERS id...]",
            "Sets all members of a group, and its preferred leader.",
            .admin,
            RequestReader.placeMembers
        ),
    ]
}

extension RequestReader {
    func promoteMember(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.members(.promote(group: try number(frame, 3), id: try nodeID(frame, 4))))
    }

    func removeMember(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.members(.remove(group: try number(frame, 3), id: try nodeID(frame, 4))))
    }

    func placeMembers(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var (voters, learners) = (Set<UInt64>(), Set<UInt64>())
        let end = (5..<frame.count).first { frame.equals($0, "LEARNERS") } ?? frame.count
        for index in 5..<end { voters.insert(try nodeID(frame, index)) }
        for index in (end..<frame.count).dropFirst() { learners.insert(try nodeID(frame, index)) }
        let leader = try nodeID(frame, 4)
        guard voters.contains(leader), voters.isDisjoint(with: learners) else {
            throw ErrorReply("ERR the leader must be a voter, and no voter can be a learner")
        }
        let group: UInt16 = try number(frame, 3)
        return .local(
            .members(.place(group: group, leader: leader, voters: voters, learners: learners))
        )
    }

    func addMember(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var role = NewMemberRole.voter(replacing: nil)
        if frame.count == 7, frame.equals(6, "LEARNER") {
            role = .learner
        } else if frame.count == 8, frame.equals(6, "REPLACES") {
            role = .voter(replacing: try nodeID(frame, 7))
        } else if frame.count > 6 {
            throw .syntax
        }
        let group: UInt16 = try number(frame, 3)
        let id = try nodeID(frame, 4)
        return .local(.members(.add(group: group, id: id, contact: frame.bytes(5), role)))
    }

    /// Reads a node id. Ids start at 1.
    private func nodeID(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> UInt64 {
        try number(frame, index, in: 1...UInt64(ClusterLimits.nodeIDMax))
    }
}

extension RequestReader {
    func forwardingNode(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard let id = UInt64(String(decoding: frame.bytes(2), as: UTF8.self)) else {
            throw .notInteger
        }
        return .local(.forwardingNode(id))
    }
}
