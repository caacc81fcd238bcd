// Moves a group between nodes, and lets a node drop its replica of a group that has moved away.
//
//     whole -- a leader excludes it --> absent -- added as a learner --> repairing --> whole
//
// A node that votes with forgotten state could help a stale replica to a second majority. So a drop
// is a loss of the log that the node knows of: it keeps its term and vote, and votes again only
// after a repair (`LogRepair.swift`). That makes a drop safe at any time. It still costs a copy of
// the data and a vote, so it waits until the group needs neither.
//
// Acknowledgements from before the drop may reach the leader after the return. They cover only
// entries up to the removal, which are committed, and the request for the repair takes them back.

extension RaftNode {
    /// Returns the membership that leads to `wanted`. It is joint if the voters differ.
    func membershipPlacing(_ wanted: Membership) -> Result<Membership, MembershipRefusal> {
        guard !wanted.voters.isEmpty else { return .failure(.lastVoter) }
        var members = membership.members.filter { !$0.role.isLearner && wanted[$0.id] == nil }
        for index in members.indices { members[index].role = .outgoing }
        for member in wanted.members {
            let role: MemberRole
            switch (membership.isVoter(member.id), wanted.isVoter(member.id)) {
            case (true, true): role = .voter
            case (true, false): role = .demoted
            case (false, false): role = .learner
            case (false, true):
                guard membership[member.id] != nil else {
                    return .failure(.unknownMember(member.id))
                }
                guard isCaughtUp(member.id) else {
                    return .failure(.notCaughtUp(entries: lag(of: member.id)))
                }
                role = .incoming
            }
            let contact = (membership[member.id] ?? member).contact
            members.append(Member(id: member.id, role: role, contact: contact))
        }
        let result = Membership(
            members: members.sorted { $0.id < $1.id },
            highestID: membership.highestID,
            placedLeader: wanted.placedLeader
        )
        let fits =
            members.count <= result.membersMax
            && members.allSatisfy { $0.contact.count <= Limits.contactBytesMax }
        return fits ? .success(result) : .failure(.tooLarge)
    }

    /// The commit position of a leader whose placed membership is committed; otherwise `nil`. From
    /// there on, the group does not need the nodes that are no members.
    package var settledAt: LogPosition? {
        guard isLeader, membership.isPlaced, history.currentIndex <= commit, hasCommittedInTerm
        else { return nil }
        return LogPosition(term: term, index: commit)
    }

    /// Whether this node has a replica to drop, if a leader without it was settled at `position`. A
    /// later entry shows that the news is old, and that the node may be a member again.
    package func mayDrop(excludedAt position: LogPosition) -> Bool {
        guard log.last != .origin || !membership.members.isEmpty else { return false }
        return !isLeader && durability.inFlight == nil && position.isAtLeastAsUpToDate(as: log.last)
    }

    /// Returns this node without its log and members, and the batch that stores that. The node must
    /// get no message until the batch is durable, and an empty snapshot has replaced all others.
    package func dropped(seed: UInt64) -> (node: RaftNode, batch: PersistBatch) {
        let state = HardState(term: term, vote: vote, isRepairing: true)
        var batch = PersistBatch(
            mark: PersistMark(hardStateTerm: term, last: .origin),
            hardState: state,
            entries: []
        )
        batch.dropsLog = true
        // A response to an earlier request for a repair must not match the next one.
        var configuration = configuration
        configuration.seed = seed
        let node = RaftNode(
            configuration: configuration,
            hardState: state,
            snapshot: SnapshotMark(position: .origin, membership: .none),
            startedAt: now
        )
        return (node, batch)
    }
}
