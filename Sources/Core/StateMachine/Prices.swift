// Prices the commands of the log, and applies one within the memory that its leader has allowed.
//
// A leader knows only the applied state, and other writes are on their way. If memory is plentiful
// it reserves a command's worst price. Otherwise it reserves the expected price, and logs that with
// the command: the state machine refuses the command if it would add more.

import Bytes
package import Keyspace

extension StateMachine {
    /// What a session needs besides its strings: header, optional parts, indexes, its event, and
    /// the record of a new shared agent.
    private static let sessionOverheadBytes = 1_024
    /// The handles of a session's children, and of its rivals.
    private static let relativesBytes = 16 * (Limits.children + Limits.rivals) + 2
    /// Ending a session creates a tombstone and an event.
    private static let stepsPerSession = 12 * Steps.record
    /// SETALL is priced by its sessions' fields if it has at most so many sessions.
    private static let comparedSessionsMax = 64

    /// Returns the price of a command in any state, without a lookup.
    package static func worstPrice(of command: Command) -> Price {
        // Even an absent state takes hundreds of instructions to copy.
        if case .call(let call) = command { return Forecast.worstPrice(of: call) }
        return price(of: command, in: nil)
    }

    package func price(of command: Command) -> Price { Self.price(of: command, in: self) }

    /// Returns the least steps to charge a turn for a command: `steps` counts the changed records,
    /// but a command may read much and change nothing. If the worst price is above `limit`, this is
    /// the price in this state. Other commands need no lookup.
    package func charge(for command: Command, limit: Int) -> Int {
        let extra = sessionKeySteps(of: command)
        if let transaction = command.transaction {
            return extra + keyspace.charge(for: transaction, limit: limit)
        }
        return extra + (Self.worstPrice(of: command).steps > limit ? price(of: command).steps : 0)
    }

    /// Returns the work of finding a command's price in this state, in lookups of short names.
    package func pricingWeight(of command: Command) -> Int {
        func weight(comparing fields: [SessionField], with session: SessionView?) -> Int {
            fields.count + (session?.fieldCount ?? 0)
                + (fields.byteCount + (session?.payload.count ?? 0)) / 128
        }
        switch command.unwrapped {
        case .call(let call): return call.pricingWeight
        case .setFields(let set): return weight(comparing: set.fields, with: session(set.id.handle))
        case .changeSubject(let change):
            let sessions = list(change.subject, in: change.application)
            let least = sessions.count + weight(comparing: change.fields, with: nil)
            guard sessions.count <= Self.comparedSessionsMax else { return least }
            return sessions.reduce(least) { $0 + weight(comparing: change.fields, with: $1) }
        case .revokeAll(let revoke):
            return 1 + sessionCount(of: revoke.subject, in: revoke.application)
        case .forget(let forget):
            return 1 + sessionCount(of: forget.subject, in: forget.application) + events.chunks
                .count / 8
        default: return command.transaction?.pricingWeight ?? 1
        }
    }

    /// The commands that add nothing keep a user logged in, or log one out. What they store is
    /// bounded for each session, or belongs to an operator.
    private static func price(of command: Command, in state: StateMachine?) -> Price {
        let request = Price(steps: Steps.request(arguments: 1, bytes: command.byteCount))
        let oneSession = request + Price(reply: Limits.sessionBytes, steps: Limits.sessionBytes * 8)
        switch command {
        case .call(let call): return Forecast.price(of: call, in: state?.keyspace)
        case .transaction(let transaction), .script(let transaction, _):
            return Forecast.price(of: transaction, in: state?.keyspace).writes
        case .forwarded(let command, _), .limited(let command, _), .audited(let command, _):
            return price(of: command, in: state)
        case .oldCall(.set(let set)):
            let old = state.flatMap {
                $0.keyspace.value(of: $0.keyspace.find(DatabaseKey(set.key)))
            }
            let whole = command.byteCount + KeyspaceLimits.recordOverheadBytes + 3
            return request + Price(added: old.map { max(0, set.value.count - $0.count) } ?? whole)
        case .create:
            // A lower limit on the subject's sessions may end all the others.
            let evictions = (2 * Steps.record + Steps.reference) * Limits.sessionsPerSubject
            return oneSession
                + Price(added: command.byteCount + sessionOverheadBytes, steps: evictions)
        case .rotate(let rotate):
            // Its event has the subject, and so may a new record of devices.
            return oneSession + Price(added: command.byteCount + sessionOverheadBytes)
                + Price(added: rotate.sealedSecret.count + 2 * Limits.subjectBytes)
        case .setFields(let set):
            return oneSession
                + Price(added: growth(by: set.fields, of: state?.session(set.id.handle)))
        case .changeSubject(let change): return request + price(of: change, in: state)
        case .revokeAll(let revoke):
            let count =
                state?.sessionCount(of: revoke.subject, in: revoke.application)
                ?? Limits.sessionsPerSubject + Attachment.perSubjectMax
            let search = revoke.readsFields ? Limits.fields * RevokeSubject.stepsPerField : 0
            return request + Price(steps: count * (stepsPerSession + search))
        case .forget(let forget):
            let count =
                state?.sessionCount(of: forget.subject, in: forget.application)
                ?? Limits.sessionsPerSubject + Attachment.perSubjectMax
            let chunks = state?.events.chunksToErase(for: forget.subject, in: forget.scope)
                .count
            let erasure = EventLog.steps(
                changing: 1 + (chunks ?? EventLog.bytesMax / Limits.eventChunkBytes)
            )
            return request + Price(steps: 2 * count * stepsPerSession + erasure)
        case .endApplication:
            return request + Price(steps: Limits.sweepStepsPerEntry * stepsPerSession)
        case .visit(let visits):
            let touches = price(ofTouching: visits.map(\.handle), in: state)
            return Price(steps: 8 * touches.steps)
        case .misuse(let misuses):
            let lookup = Limits.chunksPerLookup * Limits.eventChunkBytes
            return request + Price(steps: misuses.count * lookup)
        case .touch(let handles): return price(ofTouching: handles, in: state)
        case .used(let uses): return price(ofTouching: uses.handles, in: state)
        case .renew, .revoke, .unsetFields, .takeField, .refresh, .handOver, .adopt, .lock, .unlock,
            .challenge, .prove, .bind:
            return oneSession
        case .oldCall, .firstUse, .setPolicy, .endPolicy, .user, .keepTogether, .time,
            .attest, .raiseLevel, .report, .sessionKeys, .trim, .applications, .patch:
            return request
        }
    }

    /// A touch changes one word, but the state's digest needs the hash of the whole record.
    private static func price(ofTouching handles: [SessionHandle], in state: StateMachine?) -> Price
    {
        let largest = Limits.sessionBytes + sessionOverheadBytes + relativesBytes
        let bytes = handles.reduce(0) { $0 + (state?.session($1)?.payload.count ?? largest) }
        return Price(steps: handles.count * 2 * Steps.record + bytes)
    }

    private static func price(of change: ChangeSubject, in state: StateMachine?) -> Price {
        let sessions = state?.list(change.subject, in: change.application)
        let count = sessions?.count ?? Limits.sessionsPerSubject
        var added = count * growth(by: change.fields, of: nil)
        if let sessions, count <= comparedSessionsMax {
            added = sessions.reduce(0) { $0 + growth(by: change.fields, of: $1) }
        }
        // A field has at least two bytes, and is compared with each new one.
        let bytes = sessions?.reduce(added) { $0 + $1.payload.count } ?? Limits.subjectChangeBytes
        let work = min(bytes * (change.fields.count + 16), Limits.subjectChangeBytes)
        return Price(
            added: min(added, Limits.subjectChangeBytes),
            steps: count * stepsPerSession + 16 * work
        )
    }

    private static func growth(by new: [SessionField], of session: SessionView?) -> Int {
        let old = session?.fields ?? []
        return max(0, old.setting(new).byteCount - old.byteCount)
    }

    /// Applies a command unless it could add too much.
    mutating func apply(_ command: Command, within limit: GrowthLimit) -> Outcome {
        let room = limit.quota.map(room) ?? .max
        // Most writes are far from their quota, and need no lookup.
        if limit.added == nil, command.transaction == nil,
            Self.worstPrice(of: command).added <= room
        {
            return apply(command)
        }
        let price = price(of: command)
        guard price.added <= min(room, limit.added ?? .max) else {
            records.steps &+= pricingWeight(of: command) * Steps.record
            return .refused(price.added > room ? .quotaReached : .noMemory)
        }
        let discarded = keyspace.discardedMembers
        let outcome = apply(command)
        // A deleted hash may have paid for a new one, so its members must go as fast as those come.
        let steps = min(keyspace.discardedMembers &- discarded, price.steps / (2 * Steps.record))
        if steps > 0 { removeDue(steps: steps) }
        return outcome
    }

    /// The memory of the marks that a command may leave during an import.
    package func markBytes(of command: Command) -> Int { keyspace.markBytes(of: command.calls) }
}

extension Command {
    /// The command without the wrappers that identify or limit it.
    package var unwrapped: Command {
        switch self {
        case .forwarded(let command, _), .limited(let command, _): command.unwrapped
        default: self
        }
    }

    /// The commands of an EXEC, or the effects of a script.
    package var transaction: Transaction? {
        switch self {
        case .forwarded(let command, _), .limited(let command, _): command.transaction
        case .transaction(let transaction), .script(let transaction, _): transaction
        default: nil
        }
    }

    /// The Redis commands that this one runs.
    package var calls: [Call] {
        if case .call(let call) = unwrapped { [call] } else { transaction?.calls ?? [] }
    }

    /// Hashes of the keys, or of the subject, that the command concerns. `nil` if it may concern
    /// any. Commands on an existing session have none: no order of them brings a session back.
    package func footprint(in state: borrowing StateMachine) -> [UInt32]? {
        switch unwrapped {
        case .call, .transaction, .script:
            var hashes: [UInt32] = []
            for call in calls {
                guard call.command.flags.isDisjoint(with: [.wholeDatabase, .evicts]) else {
                    return nil
                }
                for key in call.keys { hashes.append(state.keyspace.hash(key.name)) }
            }
            return hashes
        case .patch(let patch): return Command.call(patch.call).footprint(in: state)
        case .create(let create): return [state.keyspace.hash(create.subject)]
        case .revoke(let revoke) where revoke.isByHandle:
            return state.keyspace.attachmentCount > 0 ? nil : []
        case .revokeAll where state.keyspace.attachmentCount > 0: return nil
        case .revokeAll(let revoke): return [state.keyspace.hash(revoke.subject)]
        case .renew, .revoke, .rotate, .refresh, .setFields, .unsetFields, .takeField, .lock,
            .unlock, .challenge, .prove, .bind, .handOver, .adopt, .touch, .firstUse, .visit,
            .used, .misuse, .time, .attest, .report:
            return []
        default: return nil
        }
    }

    /// The size of the strings that a client can make large.
    package var byteCount: Int {
        switch self {
        case .forwarded(let command, _), .limited(let command, _): command.byteCount
        case .call(let call): call.byteCount
        case .transaction(let transaction): transaction.byteCount
        case .script(let effects, let reply): effects.byteCount + reply.count
        case .oldCall(.set(let set)): set.key.count + set.value.count
        case .oldCall(.delete(let keys)): keys.reduce(0) { $0 + $1.count }
        case .create(let create):
            create.fields.byteCount + 2 * create.subject.count + create.ip.count
                + create.agent.count + create.device.count + create.methods.count
                + create.placeAndDeviceBytes + (create.parent == nil ? 0 : Limits.labelBytes)
        case .rotate(let rotate):
            (rotate.client.map { $0.ip.count + $0.agent.count + ($0.place?.count ?? 0) } ?? 0)
                + (rotate.methods?.count ?? 0)
        case .setFields(let set): set.fields.byteCount
        case .changeSubject(let change): change.fields.byteCount
        case .revokeAll(let revoke): revoke.condition.map { [$0].byteCount } ?? 0
        default: 0
        }
    }

    /// Returns the command with a further limit. A repeat is recognized before the limit.
    package func limited(to new: GrowthLimit) -> Command {
        switch self {
        case .forwarded(let command, let id): .forwarded(command.limited(to: new), id)
        case .limited(let command, let old):
            .limited(command, .init(added: new.added ?? old.added, quota: new.quota ?? old.quota))
        default: .limited(self, new)
        }
    }
}

extension CreateSession {
    /// A new device has a record and an event, each with the subject.
    fileprivate var placeAndDeviceBytes: Int {
        let label = place?.count ?? 0
        guard deviceID != nil else { return label }
        // A login and each of its rivals name each other.
        let rivals = refresh == nil ? 0 : 34 * Limits.rivals
        return label + KnownDevices.addedBytesMax + 2 * subject.count + ip.count + device.count
            + rivals
    }
}

extension [SessionField] {
    /// The size of the fields in a record, where a name and a value each have a length.
    var byteCount: Int { reduce(0) { $0 + $1.name.count + $1.value.count + 5 } }
}

extension ByteReader {
    mutating func readLimitedCommand() throws(DecodeError) -> Command {
        let limit = try GrowthLimit(from: &self)
        return .limited(try readWrappedCommand(except: .limited), limit)
    }
}
