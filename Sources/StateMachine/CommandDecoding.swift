// Decodes commands; the mirror image of `CommandEncoding.swift`. Every length is checked against
// `Limits` before memory is allocated, and an unknown tag is an error.

package import Bytes

extension Command {
    /// Reads one command; byte strings share the reader's storage.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        let byte = try reader.readUInt8()
        guard let tag = CommandTag(rawValue: byte) else { throw .unknownTag(byte) }
        switch tag {
        case .create: self = .create(try CreateSession(from: &reader))
        case .touch: self = .touch(try reader.readHandles())
        case .renew: self = .renew(try RenewSession(from: &reader))
        case .revoke:
            let handle = try reader.readHandle()
            let digest = try reader.readFlag() ? try reader.readDigest() : nil
            let note = try reader.readNote()
            self = .revoke(RevokeSession(handle: handle, digest: digest, note: note))
        case .revokeAll: self = .revokeAll(try RevokeSubject(from: &reader))
        case .setFields: self = .setFields(try SetFields(from: &reader))
        case .unsetFields: self = .unsetFields(try UnsetFields(from: &reader))
        case .takeField: self = .takeField(try TakeField(from: &reader))
        case .rotate: self = .rotate(try RotateSession(from: &reader))
        case .lock: self = .lock(try LockSession(from: &reader))
        case .unlock:
            let handle = try reader.readHandle()
            let digest = try reader.readDigest()
            let fence = try reader.readVarint()
            self = .unlock(UnlockSession(handle: handle, digest: digest, fence: fence))
        case .misuse: self = .misuse(try reader.readMisuses())
        case .challenge, .prove: self = try Self.readDeviceKeyCommand(tag, &reader)
        case .setPolicy: self = .setPolicy(try SessionPolicy(from: &reader))
        case .endPolicy:
            let name = try reader.readLengthPrefixed(limit: Limits.policyNameBytes)
            var end = EndPolicy(name: name)
            end.note = try reader.readNote()
            end.request = try reader.readRequest()
            self = .endPolicy(end)
        case .user: self = .user(try UserCommand(from: &reader))
        case .set: self = .set(try SetValue(from: &reader))
        case .getAndExpire:
            let key = try reader.readKey()
            self = .getAndExpire(key, try reader.readExpiryChange())
        case .getAndDelete: self = .getAndDelete(try reader.readKey())
        case .delete: self = .delete(try reader.readKeys())
        case .expire:
            let key = try reader.readKey()
            let condition = try reader.readEnum(ExpireCondition.self)
            guard case .to(let time) = try reader.readExpiryChange() else {
                throw .invalid("EXPIRE without a time")
            }
            self = .expire(key, time, condition)
        case .persist: self = .persist(try reader.readKey())
        case .time: self = .time
        case .attest: self = .attest(try Attestation(from: &reader))
        case .raiseLevel: self = .raiseLevel(ClusterLevel(rawValue: try reader.readUInt8()))
        case .audited: self = try reader.readAuditedCommand()
        case .report: self = .report(try reader.readReport())
        }
    }

    /// Reads a `challenge` or `prove` command.
    private static func readDeviceKeyCommand(
        _ tag: CommandTag,
        _ reader: inout ByteReader
    ) throws(DecodeError) -> Command {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        let challenge = try reader.readChallenge()
        guard tag == .prove else {
            return .challenge(
                ChallengeSession(handle: handle, digest: digest, challenge: challenge)
            )
        }
        let key = try reader.readDigest()
        return .prove(
            ProveSession(handle: handle, digest: digest, challenge: challenge, key: key)
        )
    }
}

extension CreateSession {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        let subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        let idle = try reader.readOptionalDuration()
        let lifetime = try reader.readOptionalDuration()
        self.init(
            handle: handle,
            digest: digest,
            subject: subject,
            idle: idle,
            lifetime: lifetime
        )
        ip = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        agent = try reader.readLengthPrefixed(limit: Limits.agentBytes)
        device = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        assurance = try reader.readUInt8()
        methods = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        cap = try reader.readCap()
        policy = try reader.readLengthPrefixed(limit: Limits.policyNameBytes)
        key = try reader.readFlag() ? try reader.readDigest() : nil
        fields = try reader.readFields()
    }
}

extension RenewSession {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        let idle = try reader.readOptionalDuration()
        let lifetime = try reader.readOptionalDuration()
        self.init(handle: handle, digest: digest, idle: idle, lifetime: lifetime)
    }
}

extension RevokeSubject {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        let except = try reader.readFlag() ? try reader.readHandle() : nil
        self.init(subject: subject, except: except, note: try reader.readNote())
    }
}

extension SetFields {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        let request = try reader.readRequest()
        let version = try reader.readVarint()
        self.init(handle: handle, digest: digest, fields: try reader.readFields())
        self.request = request
        ifVersion = version == 0 ? nil : version
    }
}

extension UnsetFields {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        let request = try reader.readRequest()
        self.init(handle: handle, digest: digest, names: try reader.readNames())
        self.request = request
    }
}

extension TakeField {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        let request = try reader.readRequest()
        let name = try reader.readLengthPrefixed(limit: Limits.fieldNameBytes)
        self.init(handle: handle, digest: digest, name: name)
        self.request = request
    }
}

extension RotateSession {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        let successor = try reader.readHandle()
        let successorDigest = try reader.readDigest()
        let sealedSecret = try reader.readLengthPrefixed(limit: Limits.sealedSecretBytes)
        self.init(
            handle: handle,
            digest: digest,
            successor: successor,
            successorDigest: successorDigest,
            sealedSecret: sealedSecret,
            grace: Milliseconds(try reader.readVarint())
        )
        assurance = try reader.readFlag() ? try reader.readUInt8() : nil
        guard try reader.readFlag() else { return }
        let ip = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        client = ClientInfo(ip: ip, agent: try reader.readLengthPrefixed(limit: Limits.agentBytes))
    }
}

extension LockSession {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let handle = try reader.readHandle()
        let digest = try reader.readDigest()
        guard let request = try reader.readRequest() else {
            throw .invalid("a lock request without an id")
        }
        let lease = Milliseconds(try reader.readVarint())
        self.init(
            handle: handle,
            digest: digest,
            request: request,
            lease: lease,
            waits: try reader.readFlag()
        )
    }
}

extension SetValue {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let condition = try reader.readEnum(SetCondition.self)
        let reply = try reader.readEnum(SetReply.self)
        let expiry = try reader.readExpiryChange()
        let key = try reader.readKey()
        let value = try reader.readLengthPrefixed(limit: Limits.valueBytes)
        self.init(key: key, value: value, expiry: expiry, condition: condition, reply: reply)
    }
}

extension MachineTime {
    /// Creates a time from untrusted milliseconds since 1970. Throws if the value is out of range.
    init(checking milliseconds: UInt64) throws(DecodeError) {
        guard milliseconds <= MachineTime.latest.millisecondsSince1970 else {
            throw .invalid("time out of range")
        }
        self.init(millisecondsSince1970: milliseconds)
    }
}

extension ByteReader {
    mutating func readHandle() throws(DecodeError) -> SessionHandle {
        let high = try readUInt64()
        return SessionHandle(high: high, low: try readUInt64())
    }

    mutating func readDigest() throws(DecodeError) -> SecretDigest {
        let word0 = try readUInt64()
        let word1 = try readUInt64()
        let word2 = try readUInt64()
        return SecretDigest(word0, word1, word2, try readUInt64())
    }

    /// Reads a point in time as a varint; rejects values that `MachineTime` cannot hold.
    mutating func readTime() throws(DecodeError) -> MachineTime {
        try MachineTime(checking: try readVarint())
    }

    /// Reads a one-byte enum; throws for an unknown value.
    mutating func readEnum<Value: RawRepresentable<UInt8>>(
        _ type: Value.Type
    ) throws(DecodeError) -> Value {
        let byte = try readUInt8()
        guard let value = Value(rawValue: byte) else { throw .unknownTag(byte) }
        return value
    }

    fileprivate mutating func readKey() throws(DecodeError) -> Key {
        Key(try readLengthPrefixed(limit: Limits.keyBytes))
    }

    fileprivate mutating func readKeys() throws(DecodeError) -> [Key] {
        let count = try readCount(limit: Limits.keysPerDelete)
        // Each key takes at least its length byte.
        guard count <= remaining else { throw .truncated }
        var keys: [Key] = []
        keys.reserveCapacity(count)
        for _ in 0..<count { keys.append(try readKey()) }
        return keys
    }

    fileprivate mutating func readHandles() throws(DecodeError) -> [SessionHandle] {
        let count = try readCount(limit: Limits.handlesPerTouch)
        // Each handle takes 16 bytes.
        guard count * 16 <= remaining else { throw .truncated }
        var handles: [SessionHandle] = []
        handles.reserveCapacity(count)
        for _ in 0..<count { handles.append(try readHandle()) }
        return handles
    }

    fileprivate mutating func readMisuses() throws(DecodeError) -> [Misuse] {
        let count = try readCount(limit: Limits.misusesPerCommand)
        // Each misuse takes a handle and at least two bytes.
        guard count * 18 <= remaining else { throw .truncated }
        var misuses: [Misuse] = []
        misuses.reserveCapacity(count)
        for _ in 0..<count {
            let handle = try readHandle()
            let byte = try readUInt8()
            let mismatch = Mismatch(rawValue: byte)
            guard mismatch.isSubset(of: .all) else { throw .unknownTag(byte) }
            let kind = byte == MisuseTag.afterEnd ? Misuse.Kind.afterEnd : .mismatch(mismatch)
            let ip = try readLengthPrefixed(limit: Limits.labelBytes)
            misuses.append(Misuse(handle: handle, kind: kind, ip: ip))
        }
        return misuses
    }

    fileprivate mutating func readFields() throws(DecodeError) -> [SessionField] {
        let count = try readCount(limit: Limits.fields)
        // Each field takes at least two length bytes.
        guard count * 2 <= remaining else { throw .truncated }
        var fields: [SessionField] = []
        fields.reserveCapacity(count)
        for _ in 0..<count {
            let name = try readLengthPrefixed(limit: Limits.fieldNameBytes)
            let value = try readLengthPrefixed(limit: Limits.sessionBytes)
            fields.append(SessionField(name: name, value: value))
        }
        return fields
    }

    fileprivate mutating func readNames() throws(DecodeError) -> [ArraySlice<UInt8>] {
        let count = try readCount(limit: Limits.fields)
        // Each name takes at least its length byte.
        guard count <= remaining else { throw .truncated }
        var names: [ArraySlice<UInt8>] = []
        names.reserveCapacity(count)
        for _ in 0..<count {
            names.append(try readLengthPrefixed(limit: Limits.fieldNameBytes))
        }
        return names
    }

    mutating func readRequest() throws(DecodeError) -> RequestID? {
        RequestID(rawValue: try readUInt64())
    }

    mutating func readNote() throws(DecodeError) -> RevocationNote {
        let reason = try readLengthPrefixed(limit: Limits.reasonBytes)
        return RevocationNote(
            reason: reason,
            actor: try readLengthPrefixed(limit: Limits.reasonBytes)
        )
    }

    mutating func readOptionalDuration() throws(DecodeError) -> Milliseconds? {
        try readFlag() ? Milliseconds(try readVarint()) : nil
    }

    mutating func readCap() throws(DecodeError) -> SubjectCap {
        let byte = try readUInt8()
        guard byte != 0 else { return .unlimited }
        guard let limit = UInt32(exactly: try readVarint()) else {
            throw .invalid("session limit exceeds 32 bits")
        }
        switch byte {
        case 1: return .rejectAbove(limit)
        case 2: return .evictAbove(limit)
        default: throw .unknownTag(byte)
        }
    }

    fileprivate mutating func readExpiryChange() throws(DecodeError) -> ExpiryChange {
        switch try readEnum(ExpiryTag.self) {
        case .clear: return .clear
        case .keep: return .keep
        case .at: return .to(.at(try readTime()))
        case .after: return .to(.after(Milliseconds(try readVarint())))
        }
    }
}
