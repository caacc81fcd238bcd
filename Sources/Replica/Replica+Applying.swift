// Applies committed entries to the state machine: in order, each once, and a limited number per
// turn (one batch of inputs, see `Replica`). Also compares digests after certain entries (see
// `Checkpoints`).

import RaftCore
import SessionMachine

extension Replica {
    /// Applies committed entries within this turn's budget.
    mutating func applyCommitted(_ effects: inout ReplicaEffects) {
        while applied < committed, applyBudget > 0, !isStopped {
            applyBudget -= 1
            let entry = raft.log[applied.next]
            applied = applied.next
            apply(entry, &effects)
            snapshots.applied(bytes: entry.payloadBytes)
            guard applied == checkpoints.next else { continue }
            guard machine.scrub() else { return stop(.memoryChanged(group)) }
            checkpoints.reached(machine.digest)
        }
    }

    /// Applies one entry and answers the requests that wait for it.
    private mutating func apply(_ entry: Entry, _ effects: inout ReplicaEffects) {
        let waiters = proposals.committed(entry.position) { effects.answer($0, .noLeader) }
        guard case .command(let payload) = entry.content else { return }
        guard apply(payload, at: entry.position.index, waiters.writes, &effects) else {
            return stop(.undecodableEntry(group, entry.position))
        }
        // The changes that these validations required are now applied, so they are answered from
        // the state machine. No lease is needed: an entry proposed after they arrived has
        // committed.
        for (proof, token) in waiters.validations {
            let validation = machine.validate(
                proof,
                now: machine.time,
                purpose: proof.purpose.afterLogging
            )
            effects.answer(token, .validated(validation, validUntil: nil))
        }
        for (proof, token) in waiters.revalidations {
            handle(.validate(proof), token, since: ticks, &effects)
        }
    }

    /// Applies the commands of an entry. Returns `false` if its bytes are invalid.
    private mutating func apply(
        _ payload: ArraySlice<UInt8>,
        at index: LogIndex,
        _ tokens: [RequestToken],
        _ effects: inout ReplicaEffects
    ) -> Bool {
        do {
            var entry = try EntryPayload(decoding: payload)
            // Each command costs one unit of the budget; the caller has charged for the first.
            applyBudget -= max(0, entry.count - 1)
            machine.beginEntry(
                at: entry.time,
                commandCount: entry.count,
                index: index.rawValue
            )
            var commands: [Command] = []
            commands.reserveCapacity(entry.count)
            while let command = try entry.next() {
                // The commands after this one may be unknown to this release.
                if case .raiseLevel(let level) = command.withoutRequester, level > highestLevel {
                    stop(.newerLevel(group, level, supported: highestLevel))
                    return true
                }
                commands.append(command)
            }
            if commands.count >= SessionMachine.prefetchCountMin { machine.prefetch(for: commands) }
            for (commandIndex, command) in commands.enumerated() {
                let outcome = machine.apply(command)
                // The leader's own commands come last in an entry, and no request waits for them.
                if commandIndex < tokens.count {
                    effects.answer(tokens[commandIndex], .applied(outcome))
                }
                if case .attest(let attestation) = command { compare(with: attestation) }
            }
            return true
        } catch {
            // Every replica finds the same bytes invalid at the same index. If all of them stop,
            // they cannot diverge.
            return false
        }
    }

    // MARK: Comparing replicas

    /// Stops the replica if its state digest differs from that of a majority of the voters.
    private mutating func compare(with attestation: Attestation) {
        if checkpoints.isRefuted(by: attestation, among: raft.membership(at: applied)) {
            stop(.diverged(group, LogIndex(attestation.index)))
        }
    }

    /// Adds the digest that a replica reports to its leader. The value is untrusted.
    mutating func collect(_ node: NodeID, _ fingerprint: Fingerprint) {
        guard raft.isLeader, raft.membership.isVoter(node) else { return }
        guard checkpoints.isCheckpoint(fingerprint.index),
            fingerprint.index <= raft.log.last.index
        else { return }
        tally.add(node, fingerprint, in: ticks)
        proposeFingerprintsIfDecided()
    }

    /// Proposes the collected digests as an attestation once enough voters have reported.
    mutating func proposeFingerprintsIfDecided() {
        guard raft.isLeader else { return }
        if let attestation = tally.takeDecided(among: raft.membership, in: ticks) {
            proposals.enqueue(attestation)
        }
    }
}
