// Applies committed entries to the state machine, in order and each once, and answers the requests
// that wait for them. A turn (one batch of inputs, see `Replica`) has a budget of commands, so that
// a backlog does not delay heartbeats. An entry is never split between turns.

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
        // If this node proposed a different entry at this index, that entry can never commit. Its
        // requests get `.noLeader`, which means that they were not executed.
        let waiters = proposals.takeWaiters(
            at: entry.position,
            onOverwritten: { effects.answer($0, .noLeader) }
        )
        guard case .command(let payload) = entry.content else { return }
        do {
            var decoder = try EntryPayload(decoding: payload)
            // Each command costs one unit of the budget; `applyCommitted` has subtracted the first.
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
            // Stop instead of skipping the entry: a replica that continued without it could diverge
            // from one that can decode it.
            return stop(.undecodableEntry(group, entry.position))
        }
        resumeValidations(of: waiters, &effects)
    }

    private enum DecodedEntry {
        case commands([Command])
        /// The entry raises the cluster level, the feature version that all nodes use, above what
        /// this release supports.
        case unsupportedLevel(ClusterLevel)
    }

    /// Decodes the commands of an entry. Throws if its bytes are invalid.
    private func decodeCommands(from decoder: inout EntryPayload) throws -> DecodedEntry {
        var commands: [Command] = []
        commands.reserveCapacity(decoder.count)
        while let command = try decoder.next() {
            // Check the level before decoding further: later commands may belong to the new level,
            // and would look like invalid bytes to this release.
            // `withoutRequester` removes the wrapper that records which user sent the command.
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
        // Prefetch the keys and sessions that the commands use, so that the cache misses overlap.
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

    /// Continues the session validations that waited for the entry that was just applied. A
    /// validation is a read, but it may first need an entry, for example to extend an idle timeout.
    private mutating func resumeValidations(of waiters: Waiters, _ effects: inout ReplicaEffects) {
        // The entry has recorded that the session was used, or that it was presented by the wrong
        // client or after its end. Validate on the new state, without counting a second use.
        for (credentials, request) in waiters.awaitingWrite {
            let validation = machine.validate(
                credentials,
                now: machine.time,
                purpose: credentials.purpose.afterLogging
            )
            // No leader lease limits this answer: the entry was proposed after the request arrived,
            // so its commit shows that this node was still the leader.
            effects.answer(request, .validated(validation, validUntil: nil))
        }
        // A deadline had passed on the leader's clock, but not in the state machine, whose time
        // advances only with entries. Now it has advanced, so these validations start over.
        for (credentials, request) in waiters.awaitingTime {
            handle(.validate(credentials), request, since: ticks, &effects)
        }
    }
}
