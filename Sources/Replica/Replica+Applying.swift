// Applies committed entries to the state machine: in order, each once, and a limited number per
// turn (one batch of inputs, see `Replica`).
//
// Also detects divergence. Every N entries (a checkpoint), each replica records a hash of its state
// (the digest) and reports it to the leader. The leader logs the reported digests as one command
// (an attestation), and each replica compares its own digest with them. See `Checkpoints`.

import Bytes
import RaftCore
import SessionMachine

extension Replica {
    /// Applies committed entries within this turn's budget.
    mutating func applyCommitted(_ effects: inout ReplicaEffects) {
        while applied < committed, applyBudget > 0, !isStopped {
            applyBudget -= 1
            let entry = raft.log[applied.next]
            applied = applied.next
            applyEntry(entry, &effects)
            snapshots.recordApplied(bytes: entry.payloadBytes)
            if applied == checkpoints.next { recordCheckpoint() }
        }
    }

    /// Applies one entry and answers the requests that wait for it. Only the node that proposed an
    /// entry has such requests.
    private mutating func applyEntry(_ entry: Entry, _ effects: inout ReplicaEffects) {
        // A request whose own entry was replaced by another leader's has definitely failed.
        let waiters = proposals.takeWaiters(
            at: entry.position,
            lost: { effects.answer($0, .noLeader) }
        )
        guard case .command(let payload) = entry.content else { return }
        do {
            var decoder = try EntryPayload(decoding: payload)
            // Each command costs one unit of the budget; the caller has charged for the first.
            applyBudget -= max(0, decoder.count - 1)
            machine.beginEntry(
                at: decoder.time,
                commandCount: decoder.count,
                index: entry.position.index.rawValue
            )
            switch try decodeCommands(from: &decoder) {
            case .commands(let commands):
                applyCommands(commands, answering: waiters.writes, &effects)
            case .unsupportedLevel(let level):
                stop(.newerLevel(group, level, supported: highestLevel))
            }
        } catch {
            // Every replica finds the same bytes invalid at the same index. If all of them stop,
            // they cannot diverge.
            return stop(.undecodableEntry(group, entry.position))
        }
        resumeValidations(of: waiters, &effects)
    }

    private enum DecodedEntry {
        case commands([Command])
        /// The entry raises the cluster level above the highest that this node supports.
        case unsupportedLevel(ClusterLevel)
    }

    /// Decodes the commands of an entry. Throws if its bytes are invalid.
    private func decodeCommands(from decoder: inout EntryPayload) throws -> DecodedEntry {
        var commands: [Command] = []
        commands.reserveCapacity(decoder.count)
        while let command = try decoder.next() {
            // Check the level before decoding further: later commands may belong to the new level,
            // and would look like invalid bytes to this release. A raise may be wrapped in a
            // command that names its requester.
            if case .raiseLevel(let level) = command.withoutRequester, level > highestLevel {
                return .unsupportedLevel(level)
            }
            commands.append(command)
        }
        return .commands(commands)
    }

    /// Applies the commands of an entry, and answers each client write with its outcome.
    private mutating func applyCommands(
        _ commands: [Command],
        answering writeTokens: [RequestToken],
        _ effects: inout ReplicaEffects
    ) {
        // Load the records into the CPU cache together, so that their cache misses overlap.
        if commands.count >= SessionMachine.prefetchCountMin { machine.prefetch(for: commands) }
        for (commandIndex, command) in commands.enumerated() {
            let outcome = machine.apply(command)
            // Client writes come first in an entry, one token each. The leader's own commands
            // follow and have no token.
            if commandIndex < writeTokens.count {
                effects.answer(writeTokens[commandIndex], .applied(outcome))
            }
            if case .attest(let attestation) = command { stopIfDiverged(from: attestation) }
        }
    }

    /// Continues the session validations that waited for the entry that was just applied.
    private mutating func resumeValidations(of waiters: Waiters, _ effects: inout ReplicaEffects) {
        // These waited for the entry to log a use or a misuse of the session. Answer them from the
        // updated state; `afterLogging` keeps the use from being logged twice.
        for (proof, token) in waiters.validations {
            let validation = machine.validate(
                proof,
                now: machine.time,
                purpose: proof.purpose.afterLogging
            )
            // `nil`: the answer needs no leader lease. The entry was proposed after the request
            // arrived, so its commit confirms that this node was still the leader.
            effects.answer(token, .validated(validation, validUntil: nil))
        }
        // These waited only for the entry's timestamp. Run them again from the start: they may need
        // another entry.
        for (proof, token) in waiters.revalidations {
            handle(.validate(proof), token, since: ticks, &effects)
        }
    }

    // MARK: Comparing replicas

    /// Records the state's digest at a checkpoint, or stops the replica if memory is corrupted.
    private mutating func recordCheckpoint() {
        // The digest is updated only on writes, so it misses corruption of records at rest. `scrub`
        // checks the next block of records for that.
        guard machine.scrub() else { return stop(.memoryChanged(group)) }
        checkpoints.record(machine.digest)
    }

    /// Stops the replica if its digest differs from that of a majority of the voters.
    private mutating func stopIfDiverged(from attestation: Attestation) {
        if checkpoints.differsFromMajority(in: attestation, among: raft.membership(at: applied)) {
            stop(.diverged(group, LogIndex(attestation.index)))
        }
    }

    /// On the leader, records a voter's report: a checkpoint's index and its digest there. The
    /// report is untrusted, and is ignored if its index is no checkpoint or is past the log's end.
    mutating func recordReportedDigest(_ report: Fingerprint, from node: NodeID) {
        guard raft.isLeader, raft.membership.isVoter(node) else { return }
        guard checkpoints.isCheckpoint(report.index), report.index <= raft.log.last.index else {
            return
        }
        tally.add(node, report, atTick: ticks)
        proposeAttestationIfDecided()
    }

    /// Queues an attestation once a majority agrees on a digest and the leader no longer waits for
    /// the other voters.
    mutating func proposeAttestationIfDecided() {
        guard raft.isLeader else { return }
        if let attestation = tally.takeDecided(among: raft.membership, atTick: ticks) {
            proposals.enqueue(attestation)
        }
    }
}
