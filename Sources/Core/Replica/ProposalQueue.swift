// Tracks a leader's writes on their way through the log:
//
//   waiting     until the end of the turn (one batch of inputs, see `Replica`), or for memory
//   queued      priced, and about to be proposed
//   proposing   encoded with other writes as one entry, and offered to the Raft core
//   pending     in the log, waiting to be committed and applied
//
// Session validations wait here too if they need a log entry. A validation checks a session id that
// a client presents (its `proof`). Its follow-up is the thing to log first: a touch, which restarts
// the idle timeout; a misuse of the id; or only the current time.
//
// A pending proposal has failed once an entry of another term commits at its index. Being
// overwritten in this node's log is not enough: another node may still have the entry, become
// leader and commit it. So a re-elected leader can have two proposals pending at one index.

import Bytes
import Keyspace
import RaftCore
import StateMachine

/// The requests that wait for one entry.
struct Waiters: Sendable {
    /// One token per write, in order; `nil` for the leader's own. Writes come first in the entry.
    var writes: [RequestToken?] = []
    var reserved = Reservation()
    /// Validations that can be answered once the entry is applied.
    var validationsToAnswer: [(proof: ValidateSession, token: RequestToken)] = []
    /// Validations to repeat once the entry is applied, because its timestamp may end the session
    /// or a grace period.
    var validationsToRestart: [(proof: ValidateSession, token: RequestToken)] = []
    /// The entry as the leader has read it before proposing it.
    var decoded: DecodedEntry?

    static let none = Waiters()

    var tokens: [RequestToken] {
        writes.compactMap(\.self) + (validationsToAnswer + validationsToRestart).map(\.token)
    }
}

/// A leader's queued and proposed writes, including undecided proposals from earlier terms.
struct ProposalQueue: Sendable {
    /// An entry that was proposed.
    private struct Pending: Sendable {
        var token: ProposalToken
        /// Set when the core has accepted the proposal.
        var position: LogPosition
        var waiters: Waiters
        /// The tick in which the entry was proposed.
        var tick: Int
    }

    /// A session validation whose reply must wait until `followUp` is logged.
    private struct QueuedFollowUp: Sendable {
        var followUp: FollowUp
        var proof: ValidateSession
        var token: RequestToken
    }

    private struct QueuedWrite: Sendable {
        var command: Command
        var token: RequestToken?
        var reservation = Reservation()
    }

    /// What the waiting writes need first.
    enum Pause { case commit, snapshot }

    var waiting = WaitingWrites()
    var pause: Pause?
    private var queued: [QueuedWrite] = []
    private var followUps: [QueuedFollowUp] = []
    /// The replicas' state hashes, which the leader logs so that each replica can check its own.
    private var attestation: Attestation?
    /// A raise of the level, and with it the first commands of a new cluster.
    private var levelCommands: [Command] = []
    /// Audit events that nodes report, such as a refused login.
    private var events: [SessionEvent] = []
    private var useBatches: [Uses] = []
    /// Whether to propose an entry even without commands, for its timestamp.
    private var needsTimeEntry = false
    /// Proposals that are not applied yet, ordered by log index, then by term.
    private var pending: [Pending] = []
    /// The batch that `nextProposal` returned last, until the Raft core accepts or refuses it.
    private var proposing: Pending?
    private var pendingWrites = 0
    private var lastToken: UInt64 = 0

    /// Whether a turn could propose something.
    var hasQueued: Bool { waiting.count > 0 && pause == nil || hasProposal }
    private var hasProposal: Bool {
        !queued.isEmpty || !followUps.isEmpty || attestation != nil
            || !levelCommands.isEmpty || !events.isEmpty || !useBatches.isEmpty
            || needsTimeEntry
    }
    /// Whether a proposal from `term` is waiting to commit. Earlier terms do not count, because a
    /// lost proposal may stay pending until the log grows past its index.
    func hasPending(in term: Term) -> Bool { oldestTick(in: term) != nil }
    /// Returns the tick in which the oldest pending proposal of `term` was made.
    func oldestTick(in term: Term) -> Int? { pending.first { $0.position.term == term }?.tick }

    /// Adds a write. Returns `false` if too many are waiting.
    mutating func enqueue(_ command: Command, _ token: RequestToken, at tick: Int) -> Bool {
        pendingWrites + waiting.count < Limits.pendingWritesMax
            && waiting.append(command, token, at: tick)
    }

    /// Adds a write that has been priced to the next entry.
    mutating func queue(_ command: Command, _ token: RequestToken, _ reservation: Reservation) {
        queued.append(QueuedWrite(command: command, token: token, reservation: reservation))
    }

    /// Adds a write of the leader itself. Returns `false` if the next entry has it already.
    mutating func queue(own command: Command) -> Bool {
        guard !queued.contains(where: { $0.token == nil && $0.command == command }) else {
            return false
        }
        queued.append(QueuedWrite(command: command))
        return true
    }

    /// What the proposals of `term` have reserved. Those of earlier terms may be lost.
    func reserved(in term: Term) -> Reservation {
        var sum = Reservation()
        for index in pending.indices where pending[index].position.term == term {
            sum += pending[index].waiters.reserved
        }
        return sum
    }

    /// Adds a validation that needs a log entry, such as a touch that restarts the idle timeout.
    mutating func enqueue(_ followUp: FollowUp, of proof: ValidateSession, _ token: RequestToken) {
        followUps.append(QueuedFollowUp(followUp: followUp, proof: proof, token: token))
    }

    /// Sets the attestation to propose, superseding any earlier one.
    mutating func enqueue(_ attestation: Attestation) { self.attestation = attestation }

    mutating func enqueue(levelCommands: [Command]) {
        self.levelCommands = levelCommands
    }

    /// Adds events that nodes report. Returns `false` if there are too many.
    mutating func enqueue(_ events: [SessionEvent]) -> Bool {
        guard self.events.count + events.count <= Limits.eventsPerEntryMax else { return false }
        self.events += events
        return true
    }

    /// Adds a batch of uses. Returns `false` if there are too many.
    mutating func enqueue(_ uses: Uses) -> Bool {
        guard useBatches.count < Limits.useBatchesMax else { return false }
        useBatches.append(uses)
        return true
    }

    /// Requests an entry even without commands, so that its timestamp expires due records.
    mutating func enqueueTimeEntry() { needsTimeEntry = true }

    /// Removes and returns the queued requests, because this node can no longer propose them. Drops
    /// the queued commands that no client requested.
    mutating func takeQueued() -> [(Request, RequestToken)] {
        var requests: [(Request, RequestToken)] = waiting.take { _ in true }.map {
            (.write($0.command), $0.token)
        }
        requests += followUps.map { (.validate($0.proof), $0.token) }
        followUps.removeAll()
        attestation = nil
        levelCommands = []
        (events, useBatches) = ([], [])
        needsTimeEntry = false
        return requests
    }

    /// Removes and returns the validations that wait for proposed entries.
    mutating func takePendingValidations() -> [(proof: ValidateSession, token: RequestToken)] {
        pending.indices.flatMap {
            exchange(&pending[$0].waiters.validationsToAnswer, with: [])
                + exchange(&pending[$0].waiters.validationsToRestart, with: [])
        }
    }

    // MARK: Proposing

    /// Lets `encode` choose the form of each queued write, if any is a large save.
    mutating func encodeSaves(_ encode: ([Command]) -> [Command]) {
        guard queued.contains(where: { Patcher.isLargeSave($0.command) }) else { return }
        for (index, command) in encode(queued.map(\.command)).enumerated() {
            queued[index].command = command
        }
    }

    /// Returns the next entry to propose in tick `tick` at `time`, with as many queued commands
    /// as fit. `nil` if there are none.
    mutating func nextProposal(
        at time: MachineTime,
        _ dateOffset: DateOffset,
        tick: Int
    ) -> (payload: ArraySlice<UInt8>, decoded: DecodedEntry, token: ProposalToken)? {
        guard hasProposal else { return nil }
        // Growing would copy a large command several times.
        var commands = ByteWriter(capacity: 4_096 + (queued.first?.command.byteCount ?? 0) * 9 / 8)
        var waiters = Waiters()
        while waiters.writes.count < min(queued.count, Limits.entryCommandsMax),
            commands.count < Limits.entryBytesMax
        {
            let next = queued[waiters.writes.count]
            next.command.encode(into: &commands)
            waiters.writes.append(next.token)
            waiters.reserved += next.reservation
        }
        queued.removeFirst(waiters.writes.count)
        var count = waiters.writes.count
        // Follow-ups and internal commands come after all queued client writes.
        if queued.isEmpty {
            count += encodeFollowUps(into: &commands, &waiters)
            count += encodeInternalCommands(into: &commands)
        }
        lastToken += 1
        let token = ProposalToken(rawValue: lastToken)
        let payload = EntryPayload.encode(
            time: time,
            dateOffset: dateOffset,
            count: count,
            encodedCommands: commands.bytes[...]
        )
        let decoded = EntryPayload.decode(payload[...])
        waiters.decoded = decoded
        proposing = Pending(token: token, position: .origin, waiters: waiters, tick: tick)
        return (payload[...], decoded, token)
    }

    /// Encodes as many follow-ups as fit: one command for each kind of them. A
    /// `logTime` follow-up needs only the entry's timestamp. Returns the number of commands.
    private mutating func encodeFollowUps(
        into commands: inout ByteWriter,
        _ waiters: inout Waiters
    ) -> Int {
        needsTimeEntry = false
        var handles: [SessionHandle] = []
        var misuses: [Misuse] = []
        var firstUses: [FirstUse] = []
        var visits: [Visit] = []
        let taken = followUps.prefix(Limits.followUpsPerEntryMax)
        for next in taken {
            var followUp = next.followUp
            if case .logVisit(let other) = followUp {
                visits.append(Visit(next.proof))
                followUp = other
            }
            switch followUp {
            case .answer, .logVisit: break
            case .logTime:
                waiters.validationsToRestart.append((next.proof, next.token))
                continue
            case .logTouch: handles.append(next.proof.handle)
            case .logFirstUse: firstUses.append(FirstUse(next.proof))
            case .logMisuse(let misuse): misuses.append(misuse)
            }
            waiters.validationsToAnswer.append((next.proof, next.token))
        }
        followUps.removeFirst(taken.count)
        if !misuses.isEmpty { Command.misuse(misuses).encode(into: &commands) }
        if !firstUses.isEmpty { Command.firstUse(firstUses).encode(into: &commands) }
        if !visits.isEmpty { Command.visit(visits).encode(into: &commands) }
        let count = misuses.count.signum() + firstUses.count.signum() + visits.count.signum()
        guard !handles.isEmpty else { return count }
        // Several requests for one session in one turn need one touch.
        handles.sort()
        var distinct: [SessionHandle] = []
        for handle in handles where handle != distinct.last {
            distinct.append(handle)
        }
        Command.touch(distinct).encode(into: &commands)
        return count + 1
    }

    /// Encodes commands that no client requested. Returns the number of commands.
    private mutating func encodeInternalCommands(into commands: inout ByteWriter) -> Int {
        var internalCommands: [Command] = []
        if let attestation { internalCommands.append(.attest(attestation)) }
        internalCommands += levelCommands
        if !events.isEmpty { internalCommands.append(.report(events)) }
        if let uses = useBatches.popLast() { internalCommands.append(.used(uses)) }
        attestation = nil
        levelCommands = []
        events = []
        for command in internalCommands { command.encode(into: &commands) }
        return internalCommands.count
    }

    /// Marks the last batch as pending at the log position that the Raft core assigned.
    mutating func accepted(_ accepted: Accepted) {
        guard var batch = proposing, batch.token == accepted.token else {
            preconditionFailure("the core accepted an unknown proposal")
        }
        proposing = nil
        batch.position = accepted.position
        pendingWrites += batch.waiters.writes.count
        // This appends, unless proposals from an earlier term are pending at higher indexes.
        let after = pending.lastIndex { $0.position.index <= accepted.position.index }
        pending.insert(batch, at: after.map { $0 + 1 } ?? 0)
    }

    /// Returns the requests of a proposal that is not logged.
    mutating func refused(_ token: ProposalToken) -> Waiters {
        guard let batch = proposing, batch.token == token else {
            preconditionFailure("the core refused an unknown proposal")
        }
        proposing = nil
        return batch.waiters
    }

    // MARK: Results

    /// Removes and returns the requests that wait for the newly committed entry at `position`.
    /// Passes the requests whose own entry at that index was replaced to `onOverwritten`.
    mutating func takeWaiters(
        at position: LogPosition,
        onOverwritten: (RequestToken) -> Void
    ) -> Waiters {
        guard let first = pending.first, first.position.index <= position.index else {
            return .none
        }
        pending.removeFirst()
        pendingWrites -= first.waiters.writes.count
        if first.position == position { return first.waiters }
        first.waiters.tokens.forEach(onOverwritten)
        return takeWaiters(at: position, onOverwritten: onOverwritten)
    }

    /// Resolves the proposals that an installed snapshot at `position` covers. A snapshot has no
    /// per-entry results, so this returns the requests whose outcome is unknown, and passes those
    /// that definitely failed to `lost`.
    mutating func replaced(
        by position: LogPosition,
        lost: (RequestToken) -> Void
    ) -> [RequestToken] {
        var unknown: [RequestToken] = []
        while let first = pending.first, first.position.index <= position.index {
            pending.removeFirst()
            pendingWrites -= first.waiters.writes.count
            let tokens = first.waiters.tokens
            // Only the term of the snapshot's last entry is known.
            let isLost =
                first.position.index == position.index && first.position.term != position.term
            if isLost { tokens.forEach(lost) } else { unknown += tokens }
        }
        return unknown
    }

    /// Removes and returns the requests whose entries were proposed before tick `start`. The
    /// entries stay in the log and may still commit.
    mutating func expire(before start: Int) -> [RequestToken] {
        var expired: [RequestToken] = []
        // After a re-election, `pending` is not ordered by age, so check every proposal.
        for index in pending.indices where pending[index].tick < start {
            expired.append(contentsOf: pending[index].waiters.tokens)
            pendingWrites -= pending[index].waiters.writes.count
            pending[index].waiters = Waiters(reserved: pending[index].waiters.reserved)
        }
        return expired
    }
}
