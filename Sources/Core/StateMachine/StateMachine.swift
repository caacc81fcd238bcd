// The replicated state machine of one shard group: sessions, Redis keys, and the group's clock.
//
//     entry -> beginEntry(time) -> apply(command) ... apply(command)
//
// It is deterministic: the same entries produce the same state, byte for byte, on every replica,
// whether it applied them all or started from a snapshot. It is also a value: a copy is a snapshot,
// and shares its pages until they are written (`PagedArray`).
//
// Its clock, machine time, is the latest time stamp of all applied entries. A record has expired if
// its deadline is at or before machine time. Reads and commands check the deadline themselves, so
// the timer wheel can spread the removals over later entries.
//
// `Keyspace` has the Redis keys and the table of records. Each session command has its file in
// `Sessions`, with its struct, its format in the log and its effect.

package import Bytes
import HoldfastWire
package import Keyspace

/// The state of one shard group.
package struct StateMachine: Sendable {
    package internal(set) var keyspace: Keyspace
    /// The cluster's feature version. Determines which commands are allowed and how they are
    /// applied.
    package internal(set) var level: ClusterLevel {
        didSet { keyspace.follow(level) }
    }
    /// Whether all keys of database 0 are in group 0. Only that group has the answer.
    package internal(set) var isTogether = false
    private var sessionCounters = Counters()
    package internal(set) var signals = Signals()
    /// Sessions and tombstones, by handle.
    var sessions = HashIndex()
    var subjects = SubjectIndex()
    var agents = SharedAgents()
    /// The records of `KnownDevices`, by subject.
    var deviceIndex = HashIndex()
    var tombstones = 0
    /// The sequence number of the next session id, issued by a login or a rotation.
    var nextSequence: UInt64 = 1
    var policies = PolicyTable()
    var users = UserTable()
    /// Only the first group has any but the default one.
    package internal(set) var applications = ApplicationTable()
    var sessionUsage = SessionUsage()
    /// The next record that the policy sweep checks; `nil` if no sweep is running.
    var sweep: RecordID?
    var events = EventLog()
    /// The table of the nodes, then those of the applications that have used a proxy, by number.
    var receipts = [Receipts()]

    /// Creates an empty group. All replicas must use the same seed and level.
    package init(seed: HashSeed, level: ClusterLevel = .first) {
        keyspace = Keyspace(seed: seed)
        keyspace.follow(level)
        self.level = level
    }

    /// The latest time stamp applied. Never decreases.
    package internal(set) var time: MachineTime {
        get { keyspace.time }
        set { keyspace.time = newValue }
    }

    package var dateOffset: DateOffset { keyspace.dateOffset }

    /// See `Keyspace.publications`.
    package var publications: [Publication]? {
        get { keyspace.publications }
        set { keyspace.publications = newValue }
    }

    var records: RecordTable {
        _read { yield keyspace.records }
        _modify { yield &keyspace.records }
    }

    package internal(set) var counters: Counters {
        get {
            var counters = sessionCounters
            counters.valuesExpired = keyspace.expiredCount
            return counters
        }
        set { (sessionCounters, keyspace.expiredCount) = (newValue, newValue.valuesExpired) }
    }

    /// Advances the clock to the time stamp of the entry at `index`, unless it is already ahead,
    /// and removes a limited number of expired records. Later entries remove the rest. Also
    /// continues the sweeps of policies and of flushed keys.
    package mutating func beginEntry(
        at stamp: MachineTime,
        dateOffset: DateOffset = .zero,
        commandCount: Int,
        index: UInt64
    ) {
        if level.has(.dateOffsets) { keyspace.dateOffset = dateOffset }
        if stamp > time {
            for table in receipts.indices { receipts[table].advance(from: time, to: stamp) }
            time = stamp
        }
        events.keepsRareEvents = level.has(.rareEvents)
        events.startNumbering(forEntryAt: index)
        if level.has(.histories) { events.expire(at: time) }
        let commands = min(max(commandCount, 0), Limits.commandsPerEntry)
        removeDue(steps: Limits.timerStepsPerEntry + commands * Limits.timerStepsPerCommand)
        continueSweep()
        keyspace.continueFlush()
        keyspace.sweepSessionKeys()
        settleSessionKeys()
    }

    /// Removes expired records, and the members of deleted keys.
    mutating func removeDue(steps: Int) {
        var budget = steps
        while let record = records.due(at: time, budget: &budget) {
            if records.kind(record) == .remains {
                budget -= keyspace.free(remains: record)
            } else {
                expireIfDue(record)
            }
        }
    }

    /// Applies one command at machine time.
    package mutating func apply(_ command: Command) -> Outcome {
        if command.isPatch, let whole = restored(command) { return apply(whole) }
        if case .audited(let change, let requester) = command {
            return apply(change, by: requester)
        }
        if case .forwarded(let command, let id) = command { return apply(command, as: id) }
        if case .limited(let command, let limit) = command { return apply(command, within: limit) }
        counters.commands &+= 1
        defer { settleSessionKeys() }
        switch command {
        case .call(let call): return .reply(keyspace.apply(call))
        case .patch(let patch):
            if level.has(.strictPatches) { keyspace.removeOutdatedValue(of: patch) }
            return .reply(RESPValue(.missingBase))
        case .oldCall(let call): return .reply(call.run(in: &keyspace))
        case .transaction(let transaction): return .reply(keyspace.apply(transaction))
        case .script(let effects, let reply):
            if level.has(.prices), let refusal = keyspace.refusal(of: effects) {
                return .reply(RESPValue(refusal))
            }
            // A copy: in a receipt, a slice would keep the whole entry alive.
            return keyspace.apply(effects: effects)
                ? .value(Array(reply)[...]) : .refused(.keysChanged)
        case .sessionKeys(let change): return .reply(keyspace.apply(change))
        case .trim(let trim): return apply(trim)
        case .keepTogether:
            isTogether = true
            return .ok
        case .create(let create): return apply(create)
        case .touch(let handles): return touch(handles)
        case .used(let uses): return apply(uses)
        case .renew(let renew): return apply(renew)
        case .revoke(let revoke): return apply(revoke)
        case .revokeAll(let revoke): return apply(revoke)
        case .setFields(let set): return apply(set)
        case .unsetFields(let unset): return apply(unset)
        case .takeField(let take): return apply(take)
        case .rotate(let rotate): return apply(rotate)
        case .refresh(let refresh): return apply(refresh)
        case .firstUse(let uses): return apply(uses)
        case .handOver(let handOver): return apply(handOver)
        case .adopt(let adopt): return apply(adopt)
        case .changeSubject(let change): return apply(change)
        case .lock(let lock): return apply(lock)
        case .unlock(let unlock): return apply(unlock)
        case .misuse(let misuses): return apply(misuses)
        case .challenge(let request): return apply(request)
        case .bind(let bind): return apply(bind)
        case .visit(let visits): return apply(visits)
        case .forget(let forget): return apply(forget)
        case .prove(let proof): return apply(proof)
        case .setPolicy(let policy): return set(policy)
        case .endPolicy(let end): return apply(end)
        case .user(let command): return users.apply(command, applications, at: level)
        case .applications(let change): return users.apply(change, to: &applications)
        case .endApplication(let step): return apply(step)
        // The wrappers are handled above.
        case .time, .attest, .audited, .forwarded, .limited: return .ok
        case .report(let events):
            report(events)
            return .ok
        case .raiseLevel(let level):
            let beginsErasing = !self.level.has(.erasedSecrets) && level.has(.erasedSecrets)
            self.level = max(self.level, level)
            if beginsErasing { beginSweep() }
            return .ok
        }
    }

    /// Applies a command whose outcome no client waits for here. A reply that is too large for a
    /// receipt is not completed: this node may be receiving the same one from the leader.
    package mutating func applyUnanswered(_ command: Command) -> Outcome {
        keyspace.keptReplyBytes = Limits.receiptBytes
        defer { keyspace.keptReplyBytes = nil }
        return apply(command)
    }

    /// A lower bound on all deadlines; `nil` if no record has one. When the leader's clock passes
    /// this time, the leader must append an entry, even an empty one, and then check for the next
    /// deadline. During a sweep it is `zero`, because only new entries advance the sweep.
    package var nextDeadline: MachineTime? {
        guard sweep == nil, !keyspace.isFlushing else { return .zero }
        var earliest = records.wheel.earliestDeadline
        if level.has(.histories), let end = events.deadline { earliest = min(end, earliest ?? end) }
        return keyspace.sessionKeys.nextDeadline.map { min($0, earliest ?? $0) } ?? earliest
    }

    /// Verifies the next block of records against its digest sum. Returns `false` if memory is
    /// corrupted, in which case no result from this replica can be trusted.
    package mutating func scrub() -> Bool { records.scrub() }

    /// Flips a bit of a value without updating the digest, to simulate memory corruption. Returns
    /// `false` if there is no value.
    package mutating func flipBit() -> Bool {
        let value = (0..<RecordID(records.slots)).last {
            !records.isFree($0) && [.value, .string].contains(records.kind($0))
                && !ValueLayout.value(of: records.payload($0)).isEmpty
        }
        guard let value else { return false }
        records.flipBit(records.payload(value).count * 8 - 1, of: value)
        return true
    }

    /// The digest of the whole state; equal states have equal digests on every replica. It is
    /// updated on writes and does not reflect later memory corruption; see `scrub`.
    package var digest: StateDigest {
        var word = DigestFunction.mix(records.digestSum, UInt64(records.count))
        word = DigestFunction.mix(word, time.millisecondsSince1970)
        word = DigestFunction.mix(word, nextSequence)
        for counter in counters.words { word = DigestFunction.mix(word, counter) }
        word = DigestFunction.mix(word, policies.digest)
        word = DigestFunction.mix(word, sweep.map { UInt64($0) + 1 } ?? 0)
        word = DigestFunction.mix(word, events.digest)
        word = DigestFunction.mix(word, events.lastID.index)
        // At the first level the digest must match the first release, which has no level or users.
        if level > .first {
            word = DigestFunction.mix(word, UInt64(level.rawValue))
            word = DigestFunction.mix(word, users.digest)
        }
        if level >= .third {
            word = (keyspace.words + [isTogether ? 1 : 0]).reduce(word, DigestFunction.mix)
        }
        if level >= .fourth {
            word = (signals.words + [applications.digest]).reduce(word, DigestFunction.mix)
        }
        if level >= .seventh {
            word = [dateOffset.word, signals.restoredAt.millisecondsSince1970].reduce(
                word,
                DigestFunction.mix
            )
        }
        word = keyspace.sessionKeys.digest(after: word)
        return StateDigest(rawValue: receipts.reduce(word) { $1.digest(after: $0) })
    }

    package var gauges: Gauges {
        Gauges(
            values: keyspace.keyCount,
            sessions: sessions.count - tombstones,
            tombstones: tombstones,
            subjects: subjects.count,
            payloadBytes: records.payloadBytes,
            memoryBytes: memoryBytes
        )
    }

    /// Counts the sessions as users do, with the keys of middlewares. It visits all records.
    package func countSessions() -> Int { gauges.sessions + keyspace.countSessionKeys() }

    package var eventBytes: Int { events.byteCount }
    package var memoryBytes: Int {
        keyspace.memoryBytes + events.byteCount + subjects.memoryBytes + agents.memoryBytes
    }

    /// Counts the work of all commands, in `Steps`. It wraps.
    package var steps: Int { records.steps }

    /// See `Keyspace.settle`.
    package mutating func settle(steps: Int) { keyspace.settle(steps: steps) }
}

extension StateMachine {
    /// Ends a record if it has expired: removes a value or a tombstone, and turns a session into a
    /// short-lived tombstone. If only its timer is due, erases its parts for retries.
    mutating func expireIfDue(_ record: RecordID) {
        applyPolicy(to: record)
        guard keyspace.isExpired(record) else { return }
        guard isExpired(record) else { return erase(in: record) }
        switch records.kind(record) {
        case .value, .string, .hash, .set, .list:
            keyspace.removeExpired(record)
            settleSessionKeys()
        case .member, .remains, .agent: preconditionFailure("this record has no deadline")
        case .session: expire(session: record)
        case .tombstone:
            removeTombstone(record)
        case .devices: removeDevices(in: record)
        case .attachment: keyspace.remove(attachment: record)
        }
    }

    func isExpired(_ record: RecordID) -> Bool {
        keyspace.isExpired(record) && deadline(of: record) ?? .latest <= time
    }

    /// Equal subjects of two applications never have equal hashes. The indexes compare both the
    /// hash and the subject, and so keep applications apart.
    func hash(_ subject: ArraySlice<UInt8>, in application: ApplicationID) -> UInt32 {
        keyspace.hash(subject) ^ UInt32(application.number)
    }

    func hash(_ handle: SessionHandle) -> UInt32 {
        UInt32(truncatingIfNeeded: SipHash.hash(handle, seed: keyspace.seed))
    }
}
