// Applies committed Raft entries to the state machine, in order and each once, and answers the
// requests that wait for them. An entry holds a batch of commands and the leader's timestamp.
//
// The replica works in turns: it takes a batch of inputs, then produces its `effects`, such as
// answers to clients. Each turn has a budget of commands to apply, so that a backlog does not delay
// heartbeats. An entry is never split between turns.
//
// Applying also detects replicas that have diverged. After every Nth entry, called a checkpoint,
// each replica sends a digest (hash) of its state to the leader. The leader appends the digests to
// the log as one command, an attestation, and each replica that applies it compares its own digest.

import Bytes
import RaftCore
import StateMachine

extension Replica {
    /// Applies committed entries until none is left or this turn's budget is spent.
    mutating func applyCommitted(_ effects: inout ReplicaEffects) {
        while applied < committed, applyBudget > 0, !isStopped {
            applyBudget -= 1
            let entry = raft.log[applied.next]
            applied = applied.next
            applyEntry(entry, &effects)
            snapshots.recordApplied(bytes: entry.payloadBytes)
            if applied == checkpoints.next { recordStateDigest() }
        }
    }

    /// Applies one entry and answers the requests that wait for it. Only the node that proposed an
    /// entry has such requests.
    ///
    /// Stops the replica if this release cannot apply the entry. If it skipped the entry instead,
    /// it would diverge from the replicas that can.
    private mutating func applyEntry(_ entry: Entry, _ effects: inout ReplicaEffects) {
        // If this node's own proposal for this index lost to another leader's entry, the proposal
        // can never commit. Answer its requests with `.noLeader`: not executed, safe to retry.
        let waiters = proposals.takeWaiters(
            at: entry.position,
            onOverwritten: { token in effects.answer(token, .noLeader) }
        )
        // No-op and membership entries concern only Raft.
        guard case .command(let payload) = entry.content else { return }
        do {
            var batch = try EntryPayload(decoding: payload)
            if let publishesSince, batch.time >= publishesSince { machine.publications = [] }
            defer { effects.publications += machine.publications.take() ?? [] }
            // Advance the state machine's clock to the entry's timestamp.
            machine.beginEntry(
                at: batch.time,
                commandCount: batch.count,
                index: entry.position.index.rawValue
            )
            let commands = try decodeCommands(from: &batch)
            // `applyCommitted` has charged one unit for this entry.
            applyBudget -= max(0, commands.reduce(-1) { $0 + $1.weight })
            applyCommands(commands, answering: waiters.writes, &effects)
            resumeValidations(of: waiters, &effects)
        } catch DecodeError.newerLevel(let level) {
            stop(.newerLevel(group, level, supported: highestLevel))
        } catch {
            stop(.undecodableEntry(group, entry.position))
        }
    }

    /// Decodes all commands of an entry. Throws if the bytes are invalid.
    ///
    /// The cluster level is the feature version that all nodes use. If a command raises it above
    /// the highest level that this release supports, throws `DecodeError.newerLevel`.
    private func decodeCommands(from batch: inout EntryPayload) throws -> [Command] {
        var commands: [Command] = []
        commands.reserveCapacity(batch.count)
        while let command = try batch.next() {
            // Check the level before decoding further: later commands may belong to the new level,
            // and would look like invalid bytes to this release.
            if case .raiseLevel(let level) = command.withoutAuditWrapper, level > highestLevel {
                throw DecodeError.newerLevel(level)
            }
            commands.append(command)
        }
        return commands
    }

    /// Applies the commands of an entry, and answers each client write with its outcome.
    ///
    /// Client writes come first in an entry, and `writeTokens` identifies their requests in the
    /// same order. The leader's own commands follow and need no answer.
    private mutating func applyCommands(
        _ commands: [Command],
        answering writeTokens: [RequestToken],
        _ effects: inout ReplicaEffects
    ) {
        // Prefetch the keys and sessions that the commands use, so that CPU cache misses overlap.
        if commands.count >= StateMachine.prefetchCountMin { machine.prefetch(for: commands) }
        for commandIndex in commands.indices {
            let command = commands[commandIndex]
            let outcome = machine.apply(command)
            if commandIndex < writeTokens.count {
                effects.answer(writeTokens[commandIndex], .applied(outcome))
            }
            // Stop if this replica's digest at the checkpoint differs from the majority's. The loop
            // may continue: `endTurn` discards all output of a stopped replica.
            if case .attest(let attestation) = command { stopIfDiverged(from: attestation) }
        }
    }

    /// Continues the session validations that waited for the entry that was just applied.
    ///
    /// A validation checks a session id that a client presents (its `proof`). It is normally a
    /// read, but in two cases it must wait for a log entry.
    private mutating func resumeValidations(of waiters: Waiters, _ effects: inout ReplicaEffects) {
        // Case 1: the validation had something to record: a use, which restarts the session's idle
        // timeout, or a misuse, such as an id from the wrong client. The entry has recorded it, so
        // answer from the new state.
        for (proof, token) in waiters.validationsToAnswer {
            // The entry has counted this use, so do not count it again.
            let validation = machine.validate(proof.withoutCountingUse, now: machine.time)
            // `validUntil` is nil because this answer needs no leader lease. The entry was proposed
            // after the request arrived, so its commit proves that this node was still the leader.
            effects.answer(token, .validated(validation, validUntil: nil))
        }
        // Case 2: a deadline, such as the session's expiry, had passed by the leader's clock but
        // not by the state machine's clock, which only entries advance. The entry has advanced that
        // clock, so handle the validation again as a new request.
        for (proof, token) in waiters.validationsToRestart {
            handle(.validate(proof), token, arrivedAtTick: ticks, &effects)
        }
    }
}
