// Where each shard group is: the slots that it owns, its members, its leader as far as this node
// knows, and the reactor (event loop) that runs this node's replica. If a group is placed on other
// nodes, its leader is known only from their notices, as a hint.

import HoldfastWire
package import RaftCore

/// One node's knowledge of all groups.
package struct GroupDirectory: Sendable {
    package struct Entry: Sendable {
        /// The reactor of this node's replica.
        package let reactor: Int
        package fileprivate(set) var members: [NodeID] = []
        package fileprivate(set) var leader: NodeID?
        /// The leader or, if there is none, the previous one.
        package fileprivate(set) var latestLeader: NodeID?
        /// Since when this node has known no leader; `nil` if it knows one.
        package fileprivate(set) var leaderlessSince: Instant?
        /// The node whose notice claims the highest term; `nil` if it has since lost the group.
        package fileprivate(set) var hint: NodeID?
        package fileprivate(set) var hintTerm = Term.zero
    }

    package let localNode: NodeID
    /// By group number.
    package private(set) var entries: [Entry]

    /// Assigns the groups to the reactors, round-robin.
    package init(of node: NodeID, groupCount: Int, reactorCount: Int) {
        localNode = node
        entries = (0..<groupCount).map { Entry(reactor: $0 % reactorCount) }
    }

    package subscript(group: GroupID) -> Entry { entries[Int(group.rawValue)] }

    package func group(ofSlot slot: UInt16) -> GroupID {
        GroupID(UInt16(HashSlot.group(of: slot, groupCount: entries.count)))
    }

    package func leader(ofSlot slot: UInt16) -> NodeID? { self[group(ofSlot: slot)].leader }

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

    /// Records that `node` leads exactly these groups. Returns whether a hint has changed.
    package mutating func hint(_ node: NodeID, leads terms: [GroupID: Term]) -> Bool {
        var hasChanged = false
        for index in entries.indices {
            let before = entries[index].hint
            if let term = terms[GroupID(UInt16(index))], term >= entries[index].hintTerm {
                (entries[index].hint, entries[index].hintTerm) = (node, term)
            } else if before == node {
                entries[index].hint = nil
            }
            if entries[index].hint != before { hasChanged = true }
        }
        return hasChanged
    }

    /// Returns the node that a slot map names for a group: its latest leader, or else this node. If
    /// neither is a member with a known address, any such member, which can redirect the client.
    package func nodeForClients(ofGroup group: Int, hasAddress: (NodeID) -> Bool) -> NodeID {
        let entry = entries[group]
        // Without the group's log, this node does not know the members.
        let members =
            entry.members.isEmpty ? [entry.latestLeader].compactMap(\.self) : entry.members
        let candidates = members.filter(hasAddress)
        let firstChoices = [entry.latestLeader, localNode].compactMap(\.self)
        return firstChoices.first(where: candidates.contains) ?? candidates.first ?? localNode
    }
}
