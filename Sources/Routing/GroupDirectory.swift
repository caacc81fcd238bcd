// Where each shard group is: the slots that it owns, its members, its leader as far as this node
// knows, and the reactor (event loop) that runs this node's replica. Only group 0, which has the
// users, is on every node by design.

import HoldfastWire
package import RaftCore

/// One node's knowledge of all groups.
package struct GroupDirectory: Sendable {
    package struct Entry: Sendable {
        /// The reactor of this node's replica; `nil` if the node has none.
        package let reactor: Int?
        package fileprivate(set) var members: [NodeID] = []
        package fileprivate(set) var leader: NodeID?
        /// The leader or, if there is none, the previous one.
        package fileprivate(set) var latestLeader: NodeID?
        /// Since when this node has known no leader; `nil` if it knows one.
        package fileprivate(set) var leaderlessSince: Instant?
    }

    package let localNode: NodeID
    /// By group number.
    package private(set) var entries: [Entry]

    /// Assigns the groups for which `isLocal` holds to the reactors, round-robin.
    package init(
        of node: NodeID,
        groupCount: Int,
        reactorCount: Int,
        isLocal: (Int) -> Bool = { _ in true }
    ) {
        localNode = node
        entries = (0..<groupCount).map { Entry(reactor: isLocal($0) ? $0 % reactorCount : nil) }
    }

    package subscript(group: GroupID) -> Entry { entries[Int(group.rawValue)] }

    package func group(ofSlot slot: UInt16) -> GroupID {
        GroupID(UInt16(HashSlot.group(of: slot, groupCount: entries.count)))
    }

    package func slots(ofGroup group: Int) -> ClosedRange<UInt16> {
        HashSlot.range(ofGroup: group, groupCount: entries.count)
    }

    /// Returns the numbers of the groups that `node` leads; for `nil`, those without a leader.
    package func groups(ledBy node: NodeID?) -> [Int] {
        entries.indices.filter { entries[$0].leader == node }
    }

    package mutating func update(
        _ group: GroupID,
        members: [NodeID],
        leader: NodeID?,
        at now: Instant
    ) {
        var entry = self[group]
        entry.members = members
        entry.leader = leader
        entry.latestLeader = leader ?? entry.latestLeader
        entry.leaderlessSince = leader == nil ? entry.leaderlessSince ?? now : nil
        entries[Int(group.rawValue)] = entry
    }

    /// Returns the node that a slot map names for a group: its latest leader, or else this node. If
    /// neither is a member with a known address, any such member, which can redirect the client.
    package func nodeForClients(ofGroup group: Int, hasAddress: (NodeID) -> Bool) -> NodeID {
        let candidates = entries[group].members.filter(hasAddress)
        let firstChoices = [entries[group].latestLeader, localNode].compactMap(\.self)
        return firstChoices.first(where: candidates.contains) ?? candidates.first ?? localNode
    }
}
