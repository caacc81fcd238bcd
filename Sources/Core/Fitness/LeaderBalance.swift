// Decides to which voter a leader transfers its group:
//
//     if                                          to
//     a voter has a better `Standing`             one of the best, if possible the preferred leader
//     the preferred leader stands equally well    that node, unless both are or were unfit
//
// A leader never rates a peer better than that peer rates itself. So each transfer is an
// improvement, and leadership settles even if the nodes disagree.
//
// A target must respond to this leader: a node that sends but cannot receive seems alive, and each
// transfer to it would stop the group's writes for an election timeout.

package import RaftCore

package struct LeaderBalance: Sendable {
    /// What the driver knows about a live peer.
    package struct Contact: Sendable {
        let aliveMilliseconds: Int
        let isLowOnSpace: Bool

        package init(aliveMilliseconds: Int, isLowOnSpace: Bool = false) {
            (self.aliveMilliseconds, self.isLowOnSpace) = (aliveMilliseconds, isLowOnSpace)
        }
    }

    private static let checkTicks = 20
    /// A node that has just started or returned takes no groups from a fit one.
    private static let steadyMilliseconds = 3_000

    package var judgement = Judgement()
    package var isLowOnSpace = false
    package var isStopping = false
    private var ticksUntilCheck = 2 * checkTicks
    private var attempts: [GroupID: (term: Term, tick: Int)] = [:]

    package init() {}

    package var standing: Standing {
        max(judgement.standing, isStopping ? .stopping : isLowOnSpace ? .lowOnSpace : .fit)
    }

    /// Called each tick. Returns whether to look for transfers.
    package mutating func isCheckDue() -> Bool {
        ticksUntilCheck -= 1
        guard ticksUntilCheck <= 0 || standing > .lastResort else { return false }
        ticksUntilCheck = Self.checkTicks
        return true
    }

    package mutating func checkSoon() { ticksUntilCheck = min(ticksUntilCheck, 2) }

    /// Returns the target of a transfer that must begin now. `contact` is `nil` for a silent peer.
    package mutating func transfer(
        _ group: GroupID,
        _ raft: RaftNode,
        at tick: Int,
        contact: (NodeID) -> Contact?
    ) -> NodeID? {
        guard raft.isLeader, !raft.isTransferring, isStopping || !raft.membership.isJoint else {
            return nil
        }
        // In the same term the last transfer has failed. The group serves writes for a while.
        if let last = attempts[group], last.term == raft.term, !isStopping,
            tick - last.tick < 5 * raft.configuration.electionTicks
        {
            return nil
        }
        guard let target = successor(group, raft, contact) else { return nil }
        attempts[group] = (raft.term, tick)
        return target
    }

    private func successor(_ group: GroupID, _ raft: RaftNode, _ contact: (NodeID) -> Contact?)
        -> NodeID?
    {
        let eligible = raft.progress.compactMap { voter -> (voter: Progress, standing: Standing)? in
            guard voter.id != raft.id, raft.membership.isVoter(voter.id), voter.isRecentlyActive,
                let contact = contact(voter.id), isReady(voter, contact, raft)
            else { return nil }
            let reported = judgement.peerStandings[voter.id] ?? .fit
            return (voter, max(reported, contact.isLowOnSpace ? .lowOnSpace : .fit))
        }
        guard let best = eligible.map(\.standing).min(),
            best < standing || best == standing && best < .onProbation || isStopping
        else { return nil }
        let choices = eligible.filter { $0.standing == best }.map(\.voter)
        let preferred = raft.membership.preferredLeader(of: group)
        if choices.contains(where: { $0.id == preferred }) { return preferred }
        if isStopping { return choices.max { $0.match < $1.match }?.id }
        guard best < standing else { return nil }
        // With three voters a node leads, for example, groups 1, 4 and 7. Dividing by the number of
        // members gives 0, 1 and 2, which spreads these groups evenly.
        return choices[Int(group.rawValue) / raft.progress.count % choices.count].id
    }

    /// The more urgent a transfer is, the less it demands of its target.
    private func isReady(_ voter: Progress, _ contact: Contact, _ raft: RaftNode) -> Bool {
        if isStopping { return true }
        guard raft.isCaughtUp(voter.id) else { return false }
        // Under load a follower always lags a little; the transfer sends the remaining entries.
        return standing > .lastResort
            || contact.aliveMilliseconds >= Self.steadyMilliseconds
                && raft.log.last.index.distance(from: voter.match) <= 64
    }
}

extension Membership {
    /// Returns the preferred leader: the planner's choice, or else assigned round-robin over the
    /// voters; `nil` while the members change, or if there are none.
    package func preferredLeader(of group: GroupID) -> NodeID? {
        guard !isJoint else { return nil }
        if let placedLeader, isVoter(placedLeader) { return placedLeader }
        let voters = voters
        return voters.isEmpty ? nil : voters[Int(group.rawValue) % voters.count]
    }
}
