// The leader's side of membership changes: dissertation chapter 4.
//
//     add or remove a learner    one entry, because learners do not vote
//     promote, remove a voter    a joint entry; when it is committed, the leader appends the entry
//                                that ends the joint phase (section 4.3)
//
// A change starts only when both of these are committed:
//
//   - The previous change, whatever its term: one change at a time.
//   - An entry of this leader's own term. Until then, an uncommitted change of an earlier leader
//     may still win. (This is the July 2015 fix for single-server changes, applied to all changes.)
//
// A leader that is not a voter steps down once the membership and an entry of its own term are
// committed. It transfers leadership to the most up-to-date reachable voter (section 4.2.2).

extension RaftNode {
    /// Appends the first entry of `change`, or refuses it. Reports either in `effects.changes`.
    mutating func changeMembership(
        _ change: MembershipChange,
        _ token: ChangeToken,
        _ effects: inout Effects
    ) {
        if let refusal = reasonToRefuseChanges {
            effects.changes.append((token, .refused(refusal)))
            return
        }
        switch resultingMembership(after: change) {
        case .success(let membership) where !isReachable(membership):
            effects.changes.append((token, .refused(.wouldLoseQuorum)))
        case .success(let membership):
            appendMembership(membership)
            effects.changes.append((token, .begun(log.last)))
        case .failure(let refusal):
            effects.changes.append((token, .refused(refusal)))
        }
    }

    private var reasonToRefuseChanges: MembershipRefusal? {
        guard role == .leader else { return .notLeader(leader) }
        let isPreviousChangeDone = history.currentIndex <= commit && !membership.isJoint
        return isPreviousChangeDone && hasCommittedInTerm && leaderState.transfer == nil
            ? nil : .inProgress
    }

    /// Validates `change`, and returns the membership to append for it.
    private func resultingMembership(
        after change: MembershipChange
    ) -> Result<Membership, MembershipRefusal> {
        switch change {
        case .add(let id, let contact, let promotion):
            return membershipAdding(id, contact, promotion)
        case .promote(let id):
            guard let member = membership[id] else { return .failure(.unknownMember(id)) }
            guard member.role.isLearner else { return .failure(.alreadyVoter(id)) }
            guard isCaughtUp(id) else { return .failure(.notCaughtUp(entries: lag(of: id))) }
            return .success(membership.promoting(id))
        case .remove(let id):
            guard let member = membership[id] else { return .failure(.unknownMember(id)) }
            if member.role.isLearner { return .success(membership.without(id)) }
            let voters = membership.members.count { $0.role == .voter }
            guard voters > 1 else { return .failure(.lastVoter) }
            return .success(membership.settingRole(of: id, to: .outgoing))
        case .place(let wanted):
            return membershipPlacing(wanted)
        }
    }

    private func membershipAdding(
        _ id: NodeID,
        _ contact: [UInt8],
        _ promotion: MembershipChange.Promotion
    ) -> Result<Membership, MembershipRefusal> {
        guard id > membership.highestID else {
            return .failure(.idUsed(highest: membership.highestID))
        }
        guard membership.members.count < membership.membersMax,
            contact.count <= Limits.contactBytesMax
        else { return .failure(.tooLarge) }
        var member = Member(id: id, role: .learner, contact: contact)
        if case .whenCaughtUp(let replaced) = promotion {
            if let replaced, !membership.isVoter(replaced) {
                return .failure(.unknownMember(replaced))
            }
            member.role = .joining
            member.replaces = replaced
        }
        return .success(membership.adding(member))
    }

    /// Appends a membership entry, which takes effect at once.
    private mutating func appendMembership(_ membership: Membership) {
        let entry = Entry(term: term, index: log.last.index.next, content: .membership(membership))
        log.append(entry)
        leaderState.uncommittedBytes += entry.payloadBytes
        if history.append(entry) { membershipChanged() }
    }

    /// Updates the quorum and the followers' progress after a change of the membership in force.
    mutating func membershipChanged() {
        quorum = Quorum(membership)
        guard role == .leader else { return }
        let before = leaderState.progress
        // A new member is sent the entry that adds it. Otherwise nothing would probe it while the
        // group is idle.
        leaderState.progress = membership.members.map { member in
            before.first { $0.id == member.id }
                ?? Progress(id: member.id, next: history.currentIndex)
        }
        // Entries in the log may need fewer acknowledgements now.
        recordOwnDurableLog()
    }

    /// Takes the next step of a change when it is due: ends a joint phase that is committed,
    /// promotes a joining learner that has caught up, or steps down if this leader is not a voter.
    mutating func continueMembershipChange(_ effects: inout Effects) {
        guard role == .leader, history.currentIndex <= commit else { return }
        if membership.isJoint {
            appendMembership(membership.leavingJoint)
        } else if !hasCommittedInTerm {
            // Wait for the first commit. Even a leader that is not a voter must replicate the
            // entries that got it elected before it steps down.
            return
        } else if !membership.isVoter(id) {
            leaveGroup(&effects)
        } else if leaderState.transfer == nil, let id = learnerToPromote {
            let promoted = membership.promoting(id)
            if isReachable(promoted) { appendMembership(promoted) }
        }
    }

    /// Whether enough voters of `membership` have responded recently to commit it, and to commit
    /// entries after it.
    private func isReachable(_ membership: Membership) -> Bool {
        func isActive(_ membership: Membership) -> Bool {
            let active = membership.members.map { member in
                member.id == id || progressOf(member.id)?.isRecentlyActive == true
            }
            return Quorum(membership).isReached(by: active)
        }
        return isActive(membership) && isActive(membership.leavingJoint)
    }

    private var learnerToPromote: NodeID? {
        guard !quorum.hasOnlyVoters else { return nil }
        return membership.members.first { $0.role == .joining && isCaughtUp($0.id) }?.id
    }

    /// Whether a learner would keep up as a voter. Under load the newest entries are always in
    /// flight, so it is enough to have the log as of the last quorum check, at most an election
    /// timeout ago (dissertation section 4.2.1).
    package func isCaughtUp(_ id: NodeID) -> Bool {
        guard let follower = progressOf(id), case .replicate = follower.state else { return false }
        let isLagSmall = lag(of: id) <= configuration.limits.promotionLagMax
        return follower.isRecentlyActive
            && (isLagSmall || follower.match >= leaderState.lastIndexAtQuorumCheck)
    }

    func lag(of id: NodeID) -> Int {
        log.last.index.distance(from: progressOf(id)?.match ?? .zero)
    }

    /// Steps down. Section 4.2.2: "a leader that is removed from the configuration steps down once
    /// the C_new entry is committed". The others are notified of that commit, and one of them takes
    /// over at once.
    private mutating func leaveGroup(_ effects: inout Effects) {
        broadcastHeartbeat(&effects)
        let voters = leaderState.progress.filter { membership.isVoter($0.id) }
        // On a tie, prefer the voter that was already sent TimeoutNow: a second candidate would
        // split the vote.
        let transferTarget = leaderState.transfer.flatMap { $0.isTimeoutNowSent ? $0.target : nil }
        func rank(_ voter: Progress) -> (Int, LogIndex, Int) {
            (voter.isRecentlyActive ? 1 : 0, voter.match, voter.id == transferTarget ? 1 : 0)
        }
        if let successor = voters.max(by: { rank($0) < rank($1) }) {
            effects.send.append(envelope(to: successor.id, .timeoutNow))
        }
        becomeFollower(term: term, leader: nil)
    }

    private func progressOf(_ id: NodeID) -> Progress? {
        leaderState.progress.first { $0.id == id }
    }
}

extension Membership {
    var membersMax: Int { isPlaced ? Limits.placedMembersMax : Limits.membersMax }

    func adding(_ member: Member) -> Membership {
        Membership(members: members + [member], highestID: member.id, placedLeader: placedLeader)
    }

    func without(_ id: NodeID) -> Membership {
        var changed = self
        changed.members.removeAll { $0.id == id }
        return changed
    }

    func settingRole(of id: NodeID, to role: MemberRole) -> Membership {
        var changed = self
        for index in changed.members.indices where changed.members[index].id == id {
            changed.members[index].role = role
            changed.members[index].replaces = nil
        }
        return changed
    }

    /// Returns the joint membership in which a learner enters and the voter that it replaces
    /// leaves.
    func promoting(_ id: NodeID) -> Membership {
        let replaced = self[id]?.replaces
        let entering = settingRole(of: id, to: .incoming)
        // The replaced voter may have been removed meanwhile.
        guard let replaced, isVoter(replaced) else { return entering }
        return entering.settingRole(of: replaced, to: .outgoing)
    }

    /// Section 4.3: "C_new": incoming members are voters, outgoing ones are removed.
    var leavingJoint: Membership {
        var result = self
        result.members.removeAll { $0.role == .outgoing }
        for index in result.members.indices where result.members[index].role.isJoint {
            result.members[index].role = result.members[index].role == .incoming ? .voter : .learner
        }
        return result
    }
}
