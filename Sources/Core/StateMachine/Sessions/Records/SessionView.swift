// A read-only view of a session's record (see `SessionLayout`). Creating a view copies no bytes;
// each property is decoded on access, so a validation that needs one field does not pay for the
// others.

package import Bytes
package import Keyspace

/// A session's record at the time of the read. Later commands do not change the view.
package struct SessionView: Equatable, Sendable {
    /// The number of strings before the fields: subject, ip, agent, device, methods, policy.
    private static let stringCount = 6

    let payload: [UInt8]

    /// At least the length of all its strings and fields, except a shared user agent.
    package var textBytesMax: Int { payload.count - SessionLayout.strings }
    package var handle: SessionHandle { SessionLayout.handle(of: payload) }
    package var application: ApplicationID { ApplicationID(flags: payload[SessionLayout.owner]) }
    /// The authenticator assurance level (NIST 800-63B) of the last login.
    package var assurance: UInt8 { payload[SessionLayout.assurance] }
    /// The time of the last authentication, at creation or during a rotation.
    package var loggedInAt: MachineTime { time(at: SessionLayout.loggedInAt) }
    package var login: Login { Login(assurance: assurance, at: loggedInAt) }
    package var createdAt: MachineTime { time(at: SessionLayout.createdAt) }
    /// The last logged use; a later use may not have been logged (`TouchRule`).
    package var lastTouch: MachineTime { time(at: SessionLayout.lastTouch) }
    /// When the current id was issued.
    package var issuedAt: MachineTime { time(at: SessionLayout.issuedAt) }
    /// The number of old ids that lead to the session.
    var rotations: UInt32 {
        UInt32(truncatingIfNeeded: payload.word(at: SessionLayout.rotations) & 0x7ff)
    }
    var digest: SecretDigest { SessionLayout.digest(of: payload) }
    /// Starts at 1 and increases with each change to the fields.
    package var version: UInt64 { payload.word(at: SessionLayout.version) }
    /// The absolute deadline.
    package var expiresAt: MachineTime { time(at: SessionLayout.expiresAt) }

    var touchRule: TouchRule { TouchRule(word: payload.word(at: SessionLayout.idle)) }
    package var idle: Milliseconds? { touchRule.idle == .zero ? nil : touchRule.idle }
    /// When the session ends without further use; `nil` without idle timeout.
    package var idleExpiresAt: MachineTime? { touchRule.deadline(lastTouch: lastTouch) }

    /// When the session ends without further use: the earlier of the two deadlines.
    package var deadline: MachineTime {
        guard let idleExpiresAt else { return expiresAt }
        return min(idleExpiresAt, expiresAt)
    }

    package var subject: ArraySlice<UInt8> { string(0) }
    package var ip: ArraySlice<UInt8> { string(1) }
    /// The text or an `AgentReference`; `StateMachine.agent(of:)` resolves it.
    var storedAgent: ArraySlice<UInt8> { string(2) }
    package var device: ArraySlice<UInt8> { string(3) }
    package var methods: ArraySlice<UInt8> { string(4) }
    package var policy: ArraySlice<UInt8> { string(5) }

    /// All fields, in the order in which they were first set.
    package var fields: [SessionField] {
        var reader = reader(after: Self.stringCount)
        var fields: [SessionField] = []
        for _ in 0..<readFieldCount(&reader) {
            let name = readString(&reader)
            fields.append(SessionField(name: name, value: readString(&reader)))
        }
        return fields
    }

    var fieldCount: Int {
        var reader = reader(after: Self.stringCount)
        return readFieldCount(&reader)
    }

    var fieldsStart: Int { payload.count - reader(after: Self.stringCount).remaining }

    /// The total length of all strings before the fields, without length prefixes.
    var stringBytes: Int {
        var reader = reader(after: 0)
        let shared = sharedAgent.map { $0.length - AgentReference.byteCount } ?? 0
        return (0..<Self.stringCount).reduce(shared) { sum, _ in sum + readString(&reader).count }
    }

    /// The size that counts toward `Limits.sessionBytes`.
    var bytes: Int {
        let change = FieldChange(self)
        return stringBytes + change.fieldBytes + change.rememberedBytes
    }

    var isWithinSizeLimit: Bool {
        // The first sum is an upper bound on `bytes`, and cheaper.
        payload.count + Limits.agentBytes <= Limits.sessionBytes || bytes <= Limits.sessionBytes
    }

    /// The remembered requests, oldest first.
    var requests: [RememberedRequest] {
        var reader = readerAfterFields()
        return (try? SessionLayout.readRequests(&reader)) ?? []
    }

    var lockStart: Int {
        var reader = readerAfterFields()
        _ = try? SessionLayout.readRequests(&reader)
        return payload.count - reader.remaining
    }

    var lock: SessionLock {
        var reader = ByteReader(payload[lockStart...])
        return (try? SessionLayout.readLock(&reader)) ?? SessionLock()
    }

    /// The offset of the binding record.
    var bindingStart: Int {
        var reader = ByteReader(payload[lockStart...])
        _ = try? SessionLayout.readLock(&reader)
        return payload.count - reader.remaining
    }

    var bindingRecord: BindingRecord {
        var reader = ByteReader(payload[bindingStart...])
        return (try? SessionLayout.readBinding(&reader)) ?? BindingRecord()
    }

    var predecessorStart: Int {
        var reader = ByteReader(payload[bindingStart...])
        _ = try? SessionLayout.readBinding(&reader)
        return payload.count - reader.remaining
    }

    /// The handle of the previous id.
    var predecessor: SessionHandle? {
        var reader = ByteReader(payload[predecessorStart...])
        return (try? SessionLayout.readPredecessor(&reader)) ?? nil
    }

    package func field(_ name: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        var reader = reader(after: Self.stringCount)
        for _ in 0..<readFieldCount(&reader) {
            let isMatch = readString(&reader) == name
            let value = readString(&reader)
            if isMatch { return value }
        }
        return nil
    }

    /// Returns one of its strings for a reply that must not keep a large record alive.
    package func detached(_ string: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        string.detached(from: payload)
    }

    package var info: SessionInfo {
        SessionInfo(
            handle: handle,
            subject: subject.detached(from: payload),
            version: version,
            createdAt: createdAt,
            idleExpiresAt: idleExpiresAt,
            expiresAt: expiresAt,
            idExpiresAt: idExpiresAt
        )
    }

    /// The place of the session's handle in the order of issue in its group.
    package var sequence: UInt64 { payload.word(at: SessionLayout.sequence) }

    private func time(at offset: Int) -> MachineTime {
        MachineTime(millisecondsSince1970: payload.word(at: offset))
    }

    private func string(_ index: Int) -> ArraySlice<UInt8> {
        // Nearly all lengths have one byte, and need no reader.
        var start = SessionLayout.strings
        for number in 0...index {
            guard start < payload.count, payload[start] < 0x80 else { break }
            let end = start + 1 + Int(payload[start])
            if number == index, end <= payload.count { return payload[start + 1..<end] }
            start = end
        }
        var reader = reader(after: index)
        return readString(&reader)
    }

    /// Returns a reader positioned after the first `strings` strings.
    private func reader(after strings: Int) -> ByteReader {
        var reader = ByteReader(payload[SessionLayout.strings...])
        try? reader.skipLengthPrefixed(strings)
        return reader
    }

    private func readerAfterFields() -> ByteReader {
        var reader = reader(after: Self.stringCount)
        for _ in 0..<readFieldCount(&reader) * 2 { _ = readString(&reader) }
        return reader
    }

    // A stored record is always valid: `SessionLayout` created it, or checked it when a snapshot
    // was read. If decoding fails nevertheless, the property reads as empty.

    private func readString(_ reader: inout ByteReader) -> ArraySlice<UInt8> {
        (try? reader.readLengthPrefixed(limit: payload.count)) ?? []
    }

    private func readFieldCount(_ reader: inout ByteReader) -> Int {
        (try? reader.readCount(limit: Limits.fields)) ?? 0
    }
}

/// A read-only view of the tombstone of an ended session.
package struct TombstoneView: Equatable, Sendable {
    let payload: [UInt8]

    package var handle: SessionHandle { SessionLayout.handle(of: payload) }
    package var end: SessionEnd {
        SessionEnd(rawValue: payload[SessionLayout.end]) ?? .revoked
    }
    var status: SessionStatus { end == .expired ? .expired : .revoked(self) }
    package var endedAt: MachineTime {
        MachineTime(millisecondsSince1970: payload.word(at: SessionLayout.endedAt))
    }
    /// Whether a `usedAfterEnd` event has been recorded for this id.
    var isReported: Bool { payload[SessionLayout.tombstoneOwner] & 1 == 1 }
    var application: ApplicationID { ApplicationID(flags: payload[SessionLayout.tombstoneOwner]) }
    /// Reason and actor of the revocation; both empty if the session expired or was rotated.
    package var note: RevocationNote {
        var reader = ByteReader(payload[SessionLayout.note...])
        let reason = (try? reader.readLengthPrefixed(limit: payload.count)) ?? []
        let actor = (try? reader.readLengthPrefixed(limit: payload.count)) ?? []
        return RevocationNote(reason: reason, actor: actor)
    }
}
