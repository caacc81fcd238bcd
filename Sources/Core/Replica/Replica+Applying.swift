// Applies committed Raft entries to the state machine, in order and each once, and answers the
// requests that wait for them. An entry holds a batch of commands and the leader's timestamp.
//
// The replica works in turns: it takes a batch of inputs, then produces its `effects`, such as
// answers to clients. Each turn has a budget of commands and of steps, so that catching up does not
// delay heartbeats. An expensive entry is split between turns; no snapshot is taken in between.
//
// Applying also detects replicas that have diverged. After every Nth entry, called a checkpoint,
// each replica sends a digest (hash) of its state to the leader. The leader appends the digests to
// the log as one command, an attestation, and each replica that applies it compares its own digest.

import Bytes
import Keyspace
import RaftCore
package import StateMachine

/// An entry whose commands are being applied.
struct EntryInProgress: Sendable {
    let position: LogPosition
    let time: MachineTime
    let dateOffset: DateOffset
    let commands: [Command]
    let waiters: Waiters
    /// Whether its messages go to subscribers.
    let publishes: Bool
    var room = EntryRoom()
    /// Whether it has changed the state. Until then it waits for its room.
    var hasBegun = false
    var next = 0
    /// Whether that command is running as a `LongCommand`.
    var isWaiting = false
    /// Its outcome, once it has run.
    var longOutcome: Outcome?

    var waitsForRoom: Bool { !hasBegun && room.hasWaited }
}

extension Replica {
    /// Whether the state is exactly that after `applied`, with no part of the next entry.
    package var isBetweenEntries: Bool { currentEntry?.hasBegun != true }

    /// Returns the users if the whole log were committed. Decodes all entries that are not applied.
    package func loggedUsers() -> [User] {
        var users = LoggedUsers(after: machine)
        for entry in raft.log.slice(after: applied, through: raft.log.last.index) {
            if case .command(let payload) = entry.content { users.read(entry: payload) }
        }
        return users.all
    }

    private var hasStepsLeft: Bool { machine.steps &- stepsBeforeTurn < tuning.stepsPerTurnMax }

    /// Applies committed entries until none is left or this turn's budget is spent.
    mutating func applyCommitted(_ effects: inout ReplicaEffects) {
        while applied < committed, applyBudget > 0, hasStepsLeft, !isStopped, hasState {
            // A resumed entry is the turn's last, or a snapshot might never find the gap it needs.
            applyBudget = currentEntry == nil ? applyBudget - 1 : 0
            let entry = raft.log[applied.next]
            if isBetweenEntries { onApply?(.entry(entry.position)) }
            var commands = 1
            if var current = currentEntry.take() ?? decode(entry, &effects) {
                commands = current.commands.reduce(0) { $0 + $1.replayedCount }
                guard current.hasBegun || begin(&current), applyCommands(of: &current, &effects)
                else { return currentEntry = current }
                resumeValidations(of: current.waiters, &effects)
            } else if isStopped {
                return
            }
            onApply?(.finished)
            applied = applied.next
            if proposals.pause == .commit { proposals.pause = nil }
            snapshots.recordApplied(bytes: entry.payloadBytes, commands: commands)
            if applied == checkpoints.next { recordStateDigest() }
        }
    }

    /// Decodes an entry, and finds the requests that wait for it. Only the node that proposed an
    /// entry has such requests. Returns `nil` if the entry is not for the state machine.
    ///
    /// Stops the replica if this release cannot apply the entry. If it skipped the entry instead,
    /// it would diverge from the replicas that can.
    private mutating func decode(
        _ entry: Entry,
        _ effects: inout ReplicaEffects
    ) -> EntryInProgress? {
        // If this node's own proposal for this index lost to another leader's entry, the proposal
        // can never commit. Answer its requests with `.noLeader`: not executed, safe to retry.
        let waiters = proposals.takeWaiters(
            at: entry.position,
            onOverwritten: { token in effects.answer(token, .noLeader) }
        )
        // No-op and membership entries concern only Raft.
        guard case .command(let payload) = entry.content else { return nil }
        let decoded = waiters.decoded ?? EntryPayload.decode(payload, highestLevel: highestLevel)
        let commands = decoded.commands
        if case .newerLevel(let level) = decoded.error {
            onApply?(.paused)
            stop(.newerLevel(group, level, supported: highestLevel))
        } else if decoded.error != nil {
            // The process ends at this step, so the next startups offer to skip the command.
            onApply?(.command(offset: commands.count))
            stop(.undecodableEntry(group, entry.position))
        }
        guard !isStopped else { return nil }
        return EntryInProgress(
            position: entry.position,
            time: decoded.time,
            dateOffset: decoded.dateOffset,
            commands: commands,
            waiters: waiters,
            publishes: publishes && !isFromBeforeStart(entry.position, stamped: decoded.time)
        )
    }

    /// Does the work of an entry before its commands. Returns `false` if it has no room yet.
    private mutating func begin(_ entry: inout EntryInProgress) -> Bool {
        let commands = entry.commands
        guard hasRoom(for: &entry) else {
            onApply?(.paused)
            return false
        }
        entry.hasBegun = true
        if entry.publishes { machine.publications = [] }
        // Advance the state machine's clock to the entry's timestamp.
        machine.beginEntry(
            at: entry.time,
            dateOffset: entry.dateOffset,
            commandCount: commands.count,
            index: entry.position.index.rawValue
        )
        // `applyCommitted` has charged one unit for this entry.
        applyBudget -= max(0, commands.count - 1)
        // Prefetch the keys and sessions that the commands use, so that cache misses overlap.
        if commands.count >= StateMachine.prefetchCountMin { machine.prefetch(for: commands) }
        return true
    }

    /// Gives up the rest of an entry whose state is being replaced.
    mutating func abandonCurrentEntry(_ effects: inout ReplicaEffects) {
        guard let entry = currentEntry.take() else { return }
        onApply?(.finished)
        var waiters = entry.waiters
        waiters.writes = Array(waiters.writes.dropFirst(entry.next))
        for token in waiters.tokens { effects.answer(token, .unknown) }
    }

    /// Applies the next commands of an entry, and answers each client write with its outcome.
    /// Returns `false` if some remain for a later turn.
    ///
    /// Client writes come first in an entry, and its waiters identify their requests in the same
    /// order. The leader's own commands follow and need no answer.
    private mutating func applyCommands(
        of entry: inout EntryInProgress,
        _ effects: inout ReplicaEffects
    ) -> Bool {
        guard !entry.isWaiting else { return false }
        if entry.publishes, machine.publications == nil { machine.publications = [] }
        defer { if let new = machine.publications.take() { effects.publications += new } }
        while entry.next < entry.commands.count {
            let (command, level) = (entry.commands[entry.next], machine.level)
            guard entry.longOutcome != nil || hasStepsLeft else {
                onApply?(.paused)
                return false
            }
            onApply?(.command(offset: entry.next))
            guard let outcome = entry.longOutcome.take() ?? run(command, &entry, &effects) else {
                return false
            }
            if entry.next < entry.waiters.writes.count, let token = entry.waiters.writes[entry.next]
            {
                let isFull = if case .refused(.noMemory) = outcome { true } else { false }
                effects.answer(token, isFull ? .noMemory : .applied(outcome))
            }
            // Stop if this replica's digest at the checkpoint differs from the majority's. The loop
            // may continue: `endTurn` discards all output of a stopped replica.
            if case .attest(let attestation) = command { stopIfDiverged(from: attestation) }
            if machine.level > level { levelRose(at: entry.position.index) }
            if case .trim = command, case .integer(let count) = outcome {
                trimmedCount += Int(count)
            }
            entry.next += 1
        }
        return true
    }

    /// Applies the entry's next command. If it is long, passes it to the driver and returns `nil`.
    private mutating func run(
        _ command: Command,
        _ entry: inout EntryInProgress,
        _ effects: inout ReplicaEffects
    ) -> Outcome? {
        if command.isPatch, let whole = inspect({ $0.machine.restored(command) }) {
            snapshots.recordPatch(restoring: whole.byteCount)
            return run(whole, &entry, &effects)
        }
        guard let limit = tuning.stepsPerCommandMax else { return machine.apply(command) }
        let charge = machine.charge(for: command, limit: limit)
        guard charge > limit, entry.position != suspectedEntry else {
            let before = machine.steps
            let outcome = machine.apply(command)
            stepsBeforeTurn &-= max(0, charge - (machine.steps &- before))
            return outcome
        }
        passToDriver(command, &entry, &effects)
        return nil
    }

    /// Not inlined: the compiler would copy the state machine for short commands too.
    @inline(never)
    private mutating func passToDriver(
        _ command: Command,
        _ entry: inout EntryInProgress,
        _ effects: inout ReplicaEffects
    ) {
        var copy = machine
        copy.publications = entry.publishes ? [] : nil
        var long = LongCommand(
            command,
            number: entry.next,
            at: entry.position,
            machine: copy
        )
        long.copiedBytes = entry.room.copiedBytes ?? Steps.copiedBytes(Price.budget.steps)
        long.hasWaiter = entry.next < entry.waiters.writes.count
        effects.longCommands = [long]
        entry.isWaiting = true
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

extension Command {
    /// As how many commands it counts for the time of a replay.
    fileprivate var replayedCount: Int {
        switch self {
        case .touch(let handles): handles.count
        case .used(let uses): uses.handles.count
        default: 1
        }
    }
}
