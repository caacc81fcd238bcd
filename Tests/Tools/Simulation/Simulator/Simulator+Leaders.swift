// Checks a leader after every turn: a majority elected it, no other node holds a lease, and its
// followers have the entries up to their match indexes. These invariants follow from the rules of
// Raft, and expose a bug long before an entry is lost.

import Keyspace
import NodeCore
import RaftCore
import Replica
import StateMachine

extension Simulator {
    /// Checks a leader after a turn. Returns the violation, or `nil`.
    func checkLeader(_ raft: RaftNode, _ before: RaftNode, _ node: SimNode) -> String? {
        let isNew = !before.isLeader || before.term != raft.term
        return checker.checkLeader(raft, isNew: isNew, at: now)
            ?? (isNew ? checkElection(of: raft, before) : nil)
            ?? checkLease(of: raft, node)
            ?? checkMatchIndexes(of: raft)
    }

    /// Checks that a majority voted for the new leader and that all earlier leases have expired.
    /// Each lease is measured on its holder's clock, which a paused holder may not have read yet.
    private func checkElection(of raft: RaftNode, _ before: RaftNode) -> String? {
        let term = raft.term.rawValue
        let voters = checker.voters(for: raft.id, in: raft.term)
        let isElected = [raft.membership, before.membership].contains { membership in
            isMajority(of: membership) { voters.contains($0) }
        }
        if !isElected { return "leads term \(term) by the votes of \(voters.map(\.rawValue)) only" }
        guard options.checksReads else { return nil }
        for other in nodes where other.id != raft.id && !other.isWipedWithOldID {
            guard let holder = other.process?.replica.raft, holder.isLeader,
                holder.term < raft.term, let end = holder.leaseEnd,
                other.clock.instant(at: now) < end
            else { continue }
            return "leads term \(term) while \(other.number) holds a lease"
        }
        return nil
    }

    /// Checks that a lease ends before another node leads, and starts only after a commit in its
    /// term.
    private func checkLease(of raft: RaftNode, _ node: SimNode) -> String? {
        guard options.checksReads, let end = raft.leaseEnd, node.clock.instant(at: now) < end else {
            return nil
        }
        if checker.highestLeaderTerm > raft.term {
            return "holds a lease of term \(raft.term.rawValue) after another was elected"
        }
        if raft.log.term(at: raft.commit) != raft.term {
            return "holds a lease before it has committed in its term"
        }
        return nil
    }

    /// Checks that followers of this term have all acknowledged entries on their disks.
    private func checkMatchIndexes(of raft: RaftNode) -> String? {
        for follower in raft.progress where follower.match > raft.log.base.index {
            let other = nodes[Int(follower.id.rawValue) - 1]
            // A follower in a later term may have replaced the entry.
            guard other.isIntact, other.shadow.term <= raft.term,
                !other.shadow.has(follower.match, of: raft.log.term(at: follower.match))
            else { continue }
            return "believes that \(other.number) has entry \(follower.match.rawValue)"
        }
        return nil
    }

    /// Checks that an entry that `raft` acknowledges matches its current leader's entry at the same
    /// index. Returns the violation, or `nil`.
    func checkAcknowledgement(in message: Message, of raft: RaftNode) -> String? {
        guard case .appendResponse(.accepted(let match)) = message.body, message.term == raft.term,
            let leader = nodes[Int(message.to.rawValue) - 1].process?.replica.raft,
            leader.isLeader, leader.term == raft.term, match > leader.log.base.index,
            match > raft.log.base.index
        else { return nil }
        if leader.log.term(at: match) == raft.log.term(at: match) { return nil }
        return "acknowledges entry \(match.rawValue), which is not its leader's"
    }

    /// Whether a majority of the voters satisfies `predicate` (both majorities in a joint phase).
    func isMajority(of membership: Membership, _ predicate: (NodeID) -> Bool) -> Bool {
        [VoterSet.new, .old].allSatisfy { half in
            let voters = membership.votersOf(half)
            return voters.isEmpty || voters.count(where: predicate) * 2 > voters.count
        }
    }

    func recordWallOffset(of node: SimNode) {
        wallClockErrorMax = max(wallClockErrorMax, node.clock.wallOffset.magnitude)
    }

    /// Checks that a leader's time is no further ahead than the worst clock so far. Here all clocks
    /// may be wrong; `ClockCluster` checks the promises.
    func checkStamp(_ time: MachineTime, of node: SimNode) {
        let trueTime = NodeClock.trueTime(at: now)
        stampErrorMax = max(stampErrorMax, time.difference(from: trueTime).count * Time.millisecond)
        let drift = now / 1_000_000 * options.clocks.driftPPMMax.magnitude
        let ahead = time.duration(since: trueTime).count
        // Each new leader may add the delay of a message (`GroupClock.lead`), and rounds.
        let handovers = 20 + 100 * (node.process?.replica.raft.term.rawValue ?? 0)
        guard ahead > (wallClockErrorMax + drift) / Time.millisecond + handovers else { return }
        fail("\(node.number) stamps a time that is \(ahead) ms ahead")
    }
}
