// Encodes commands: a tag, then the fields in order. Counts, times and durations are varints, byte
// strings are length-prefixed, and handles, digests and request ids have a fixed width.
// `CommandDecoding.swift` decodes them.

package import Bytes

/// The first byte of each command. Part of the log format: never renumbered. Session commands use
/// 1...31, Redis-compatible commands 32...63, housekeeping 64 and above.
enum CommandTag: UInt8 {
    case create = 1
    case touch = 2
    case renew = 3
    case revoke = 4
    case revokeAll = 5
    case setFields = 6
    case unsetFields = 7
    case takeField = 8
    case rotate = 9
    case lock = 10
    case unlock = 11
    case misuse = 12
    case challenge = 13
    case prove = 14
    case setPolicy = 15
    case endPolicy = 16
    case user = 17
    case set = 32
    case getAndExpire = 33
    case getAndDelete = 34
    case delete = 35
    case expire = 36
    case persist = 37
    case time = 64
    case attest = 65
    case raiseLevel = 66
    case audited = 67
    case report = 68
}

extension Command {
    /// Appends this command's bytes.
    package func encode(into writer: inout ByteWriter) {
        writer.write(tag.rawValue)
        switch self {
        case .create(let create): create.encode(into: &writer)
        case .touch(let handles):
            writer.writeCount(handles.count)
            for handle in handles { writer.write(handle) }
        case .renew(let renew): renew.encode(into: &writer)
        case .revoke(let revoke):
            writer.write(revoke.handle)
            writer.writeOptional(revoke.digest) { $0.write($1) }
            writer.write(revoke.note)
        case .revokeAll(let revoke): revoke.encode(into: &writer)
        case .setFields(let set): set.encode(into: &writer)
        case .unsetFields(let unset): unset.encode(into: &writer)
        case .takeField(let take): take.encode(into: &writer)
        case .rotate(let rotate): rotate.encode(into: &writer)
        case .lock(let lock): lock.encode(into: &writer)
        case .unlock(let unlock):
            writer.write(unlock.handle)
            writer.write(unlock.digest)
            writer.writeVarint(unlock.fence)
        case .misuse(let misuses):
            writer.writeCount(misuses.count)
            for misuse in misuses { misuse.encode(into: &writer) }
        case .challenge(let request):
            writer.write(request.handle)
            writer.write(request.digest)
            writer.write(request.challenge)
        case .prove(let proof):
            writer.write(proof.handle)
            writer.write(proof.digest)
            writer.write(proof.challenge)
            writer.write(proof.key)
        case .setPolicy(let policy): policy.encode(into: &writer)
        case .endPolicy(let end):
            writer.writeLengthPrefixed(end.name)
            writer.write(end.note)
            writer.write(end.request)
        case .user(let command): command.encode(into: &writer)
        case .set(let set): set.encode(into: &writer)
        case .getAndExpire(let key, let change):
            writer.writeLengthPrefixed(key.bytes)
            writer.write(change)
        case .getAndDelete(let key): writer.writeLengthPrefixed(key.bytes)
        case .delete(let keys):
            writer.writeCount(keys.count)
            for key in keys { writer.writeLengthPrefixed(key.bytes) }
        case .expire(let key, let time, let condition):
            writer.writeLengthPrefixed(key.bytes)
            writer.write(condition.rawValue)
            writer.write(ExpiryChange.to(time))
        case .persist(let key): writer.writeLengthPrefixed(key.bytes)
        case .time: break
        case .attest(let attestation): attestation.encode(into: &writer)
        case .raiseLevel(let level): writer.write(level.rawValue)
        case .audited(let command, let requester):
            requester.encode(into: &writer)
            command.encode(into: &writer)
        case .report(let events):
            writer.writeCount(events.count)
            for event in events { event.encode(into: &writer, after: 0) }
        }
    }

    private var tag: CommandTag {
        switch self {
        case .create: .create
        case .touch: .touch
        case .renew: .renew
        case .revoke: .revoke
        case .revokeAll: .revokeAll
        case .setFields: .setFields
        case .unsetFields: .unsetFields
        case .takeField: .takeField
        case .rotate: .rotate
        case .lock: .lock
        case .unlock: .unlock
        case .misuse: .misuse
        case .challenge: .challenge
        case .prove: .prove
        case .setPolicy: .setPolicy
        case .endPolicy: .endPolicy
        case .user: .user
        case .set: .set
        case .getAndExpire: .getAndExpire
        case .getAndDelete: .getAndDelete
        case .delete: .delete
        case .expire: .expire
        case .persist: .persist
        case .time: .time
        case .attest: .attest
        case .raiseLevel: .raiseLevel
        case .audited: .audited
        case .report: .report
        }
    }
}

extension CreateSession {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.writeLengthPrefixed(subject)
        writer.write(idle)
        writer.write(lifetime)
        writer.writeLengthPrefixed(ip)
        writer.writeLengthPrefixed(agent)
        writer.writeLengthPrefixed(device)
        writer.write(assurance)
        writer.writeLengthPrefixed(methods)
        writer.write(cap)
        writer.writeLengthPrefixed(policy)
        writer.writeOptional(key) { $0.write($1) }
        writer.write(fields)
    }
}

extension SetFields {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.write(request)
        // Versions start at 1, so 0 can encode `nil`.
        writer.writeVarint(ifVersion ?? 0)
        writer.write(fields)
    }
}

extension UnsetFields {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.write(request)
        writer.writeCount(names.count)
        for name in names { writer.writeLengthPrefixed(name) }
    }
}

extension TakeField {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.write(request)
        writer.writeLengthPrefixed(name)
    }
}

extension RenewSession {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.write(idle)
        writer.write(lifetime)
    }
}

extension RevokeSubject {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(subject)
        writer.writeOptional(except) { $0.write($1) }
        writer.write(note)
    }
}

extension RotateSession {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.write(successor)
        writer.write(successorDigest)
        writer.writeLengthPrefixed(sealedSecret)
        writer.writeVarint(grace.count)
        writer.writeOptional(assurance) { $0.write($1) }
        writer.writeOptional(client) {
            $0.writeLengthPrefixed($1.ip)
            $0.writeLengthPrefixed($1.agent)
        }
    }
}

/// The byte for the kind of a misuse: the mismatch's raw value, or `afterEnd` for an ended session.
enum MisuseTag {
    static let afterEnd: UInt8 = 0
}

extension Misuse {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        switch kind {
        case .mismatch(let mismatch): writer.write(mismatch.rawValue)
        case .afterEnd: writer.write(MisuseTag.afterEnd)
        }
        writer.writeLengthPrefixed(ip)
    }
}

extension LockSession {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.write(request)
        writer.writeVarint(lease.count)
        writer.write(waits)
    }
}

extension SetValue {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(condition.rawValue)
        writer.write(reply.rawValue)
        writer.write(expiry)
        writer.writeLengthPrefixed(key.bytes)
        writer.writeLengthPrefixed(value)
    }
}

/// The byte that precedes an expiry change.
enum ExpiryTag: UInt8 {
    case clear = 0
    case keep = 1
    case at = 2
    case after = 3
}

extension ByteWriter {
    mutating func write(_ handle: SessionHandle) {
        write(handle.high)
        write(handle.low)
    }

    mutating func write(_ digest: SecretDigest) {
        write(digest.word0)
        write(digest.word1)
        write(digest.word2)
        write(digest.word3)
    }

    mutating func write(_ request: RequestID?) { write(request?.rawValue ?? 0) }

    mutating func write(_ fields: [SessionField]) {
        writeCount(fields.count)
        for field in fields {
            writeLengthPrefixed(field.name)
            writeLengthPrefixed(field.value)
        }
    }

    mutating func write(_ cap: SubjectCap) {
        switch cap {
        case .unlimited: write(UInt8(0))
        case .rejectAbove(let limit):
            write(UInt8(1))
            writeVarint(UInt64(limit))
        case .evictAbove(let limit):
            write(UInt8(2))
            writeVarint(UInt64(limit))
        }
    }

    mutating func write(_ note: RevocationNote) {
        writeLengthPrefixed(note.reason)
        writeLengthPrefixed(note.actor)
    }

    mutating func write(_ duration: Milliseconds?) {
        writeOptional(duration) { $0.writeVarint($1.count) }
    }

    /// Writes a presence flag, followed by the value if there is one.
    @inline(__always)
    mutating func writeOptional<Value>(
        _ value: Value?,
        _ write: (inout ByteWriter, Value) -> Void
    ) {
        self.write(value != nil)
        if let value { write(&self, value) }
    }

    fileprivate mutating func write(_ change: ExpiryChange) {
        switch change {
        case .clear: write(ExpiryTag.clear.rawValue)
        case .keep: write(ExpiryTag.keep.rawValue)
        case .to(.at(let deadline)):
            write(ExpiryTag.at.rawValue)
            writeVarint(deadline.millisecondsSince1970)
        case .to(.after(let duration)):
            write(ExpiryTag.after.rawValue)
            writeVarint(duration.count)
        }
    }
}
