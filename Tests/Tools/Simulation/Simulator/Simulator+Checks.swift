// Checks invariants after each turn (one iteration of a node's event loop), and the linearizability
// of the client history at the end of the run.

import Bytes
import Checkers
import Keyspace
import PeerWire
import RaftCore
import RaftInvariants
import Replica
import StateInvariants
import StateMachine

extension Simulator {
    /// Checks a node after a turn.
    func checkTurn(_ node: SimNode, _ process: Process) {
        let raft = process.replica.raft
        guard let before = process.raftBeforeTurn else {
            preconditionFailure("every turn has a start")
        }
        process.raftBeforeTurn = nil
        process.termOfReads = before.isLeader ? before.term : raft.term
        if node.isWipedWithOldID { return }
        if before.isLeader, !raft.isLeader { counts[.stepDowns] += 1 }
        if let violation = raft.brokenInvariant() { return fail("\(node.number): \(violation)") }
        if let violation = raft.brokenTransition(from: before) {
            return fail("\(node.number): \(violation)")
        }
        let localViolation =
            checkRepair(of: raft, before: before, node)
            ?? checkDiskSpace(of: raft, before: before, process)
            ?? checkProposals(of: raft, before: before, node)
        if let localViolation { return fail("\(node.number): \(localViolation)") }
        addToFingerprint(
            raft.term.rawValue << 32 ^ raft.log.last.index.rawValue << 8 ^ node.id.rawValue
        )
        let violation =
            GroupChecker.checkTruncation(of: raft, before: before)
            ?? GroupChecker.checkCommitTerm(of: raft, before: before)
            ?? (raft.isLeader ? checkLeader(raft, before, node) : nil)
        if let violation { return fail("\(node.number): \(violation)") }
        if raft.log.base != before.log.base {
            let violation =
                checker.checkSnapshotMembership(raft.snapshot) ?? checker.checkLogBase(of: raft.log)
            if let violation { return fail("\(node.number): \(violation)") }
        }
        if raft.commit > node.checkedCommit {
            let isOnMajority = { (entry: Entry) in
                self.isOnMajority(entry, of: raft.membership)
                    || self.isOnMajority(entry, of: before.membership)
            }
            let violation = checker.checkCommits(
                raft,
                after: &node.checkedCommit,
                isLeading: raft.isLeader || before.isLeader,
                isOnMajority: isOnMajority
            )
            if let violation { return fail("\(node.number): \(violation)") }
        }
        checkMachine(node, process)
        node.membership = raft.membership
        if raft.membership[node.id] != nil { node.wasMember = true }
    }

    /// Checks that a node whose log repair ended in this turn has all required entries again.
    /// Returns the violation, or `nil`.
    private func checkRepair(
        of raft: RaftNode,
        before: RaftNode,
        _ node: SimNode
    ) -> String? {
        guard before.isRepairing, !raft.isRepairing else { return nil }
        let leader = raft.leader.flatMap { nodes[Int($0.rawValue) - 1].process?.replica.raft }
        return node.shadow.checkRepair(of: raft, beginning: checker.firstEntryOfTerm[raft.term]) {
            if checker.isCommitted($0) { return true }
            // The node's leader may have crashed or stepped down.
            guard let leader, leader.isLeader, leader.term == raft.term else { return false }
            return $0.index > leader.log.base.index && leader.log.contains($0)
        }
    }

    private func checkDiskSpace(
        of raft: RaftNode,
        before: RaftNode,
        _ process: Process
    ) -> String? {
        guard before.isLeader, raft.isLeader, before.term == raft.term else { return nil }
        // The space level may have changed during the turn, so use the more permissive level.
        let levels = [process.spaceBefore, process.replica.space]
        let space = [SpaceLevel.ample, .low].first { levels.contains($0) } ?? .exhausted
        return DiskSpaceChecker.check(
            raft.log.slice(after: before.log.last.index, through: raft.log.last.index),
            with: space
        )
    }

    /// Checks that the node's decision on a hello agrees with the peer incarnations it has stored.
    func check(_ admission: Admission, of hello: Hello, at node: SimNode) {
        // With this sabotage or a wiped disk, a wrong decision is not the node's fault.
        if options.sabotage == .admitsWipedDisk || node.isWipedWithOldID { return }
        if case .refused(.previousRelease) = admission, hello.level == .floor { return }
        let isRefused = if case .refused = admission { true } else { false }
        switch node.peerIncarnations[hello.node] {
        case nil: if admission == .new { return }
        case hello.incarnation: if admission == .known { return }
        default: if isRefused { return }
        }
        fail("\(node.number) treats the hello of \(hello.node.rawValue) as \(admission)")
    }

    /// Checks that the node applied only committed entries, and that its state matches the other
    /// replicas' state at the same index.
    private func checkMachine(_ node: SimNode, _ process: Process) {
        let replica = process.replica
        if replica.applied > replica.raft.commit {
            return fail("\(node.number) has applied what is not committed")
        }
        guard replica.applied > process.applied, replica.isBetweenEntries, replica.hasState else {
            return
        }
        process.applied = replica.applied
        if node.isCorrupt {
            // A leader's snapshot may have replaced the corrupted state machine, while a report of
            // the divergence is still pending.
            node.wasCorrupt = true
            let matchesGroup = checker.matchesState(
                replica.applied,
                digest: replica.machine.digest.rawValue
            )
            node.isCorrupt = !matchesGroup || !replica.machine.areRecordsIntact
            return
        }
        checkPast(in: replica)
        addToFingerprint(replica.machine.digest.rawValue)
        let digest = replica.machine.digest.rawValue
        if let violation = checker.checkAppliedState(replica.applied, digest: digest) {
            fail("\(node.number): \(violation)")
        }
    }

    /// Whether a majority has stored the entry (both majorities in a joint phase). Repairing nodes
    /// that have since lost the entry count too.
    private func isOnMajority(_ entry: Entry, of membership: Membership) -> Bool {
        isMajority(of: membership) {
            let shadow = nodes[Int($0.rawValue) - 1].shadow
            return shadow.has(entry.index, of: entry.term)
                || shadow.hasLost(entry.index, of: entry.term)
        }
    }

    // MARK: The history

    /// Checks all client operations against the models of keys and sessions.
    func checkHistory() {
        // Time stamps and durations are in whole milliseconds.
        let clocks = ClockBounds(
            spread: stampErrorMax + 2 * Time.millisecond,
            settled: phases.settledAt,
            lateBy: PhaseState.lateBy
        )
        let rules = SessionRules(
            granularityDivisor: 16,
            granularityMax: 60 * Time.second,
            expiredGrace: 60 * Time.second,
            tombstoneFloor: 600 * Time.second
        )
        history.close(clients)
        let verdicts = history.check(
            clocks: clocks,
            rules: rules,
            checksReads: options.checksReads
        )
        for verdict in verdicts {
            counts[.histories] += 1
            switch verdict {
            case .valid: break
            case .broken(let reason): fail(reason)
            case .undecided: counts[.undecided] += 1
            }
        }
        if let newest = nodes.compactMap({ $0.process?.replica }).max(by: {
            $0.applied < $1.applied
        }
        ) {
            let counters = newest.machine.counters
            counts[.commands] += counters.commands
            counts[.expiries] += counters.valuesExpired
            counts[.sessionsExpired] += counters.sessionsExpired
            counts[.evictions] += counters.evicted
        }
    }
}
