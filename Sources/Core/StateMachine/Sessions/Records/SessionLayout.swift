// Encodes sessions and their tombstones. One allocation per session: numbers at fixed offsets, then
// byte strings preceded by their lengths.
//
// A session (offset, content, size):
//
//      0  kind             1
//      1  assurance level  1
//      2  handle          16
//     18  digest          32
//     50  createdAt        8
//     58  lastTouch        8
//     66  idle             8      the `TouchRule`; zero: no idle timeout
//     74  expiresAt        8      the absolute deadline
//     82  version          8
//     90  sequence         8      increases with each id that the group issues; never reused
//     98  issuedAt         8      when this id was issued: at login, or at the last rotation
//    106  rotations        3      11 bits: number of old ids that are linked
//    107  flags                   13 bits: the parts of the `SessionTail`
//    109  owner            1      the `ApplicationID`, above one bit: whether `agent` is an
//                                 `AgentReference` instead of the text
//    110  loggedInAt       8      the last login
//    118  subject | ip | agent | device | methods | policy | number of fields | name | value | ...
//         | number of remembered requests | id | answer | ... | lock | binding | predecessor
//         | tail
//
// A tombstone has its kind, handle and digest at the same offsets:
//
//      1  how it ended     1      `SessionEnd`
//     50  endedAt          8
//     58  tombstoneOwner   1      the `ApplicationID`, above one bit: whether a use after the end
//                                 has caused an event
//     59  reason | actor, and after a rotation the `SuccessorLink`:
//         own sequence 8 | successor's handle 16 | successor's sequence 8 | graceEndsAt 8
//         | assurance level 1 | loggedInAt 8 | predecessor | successor's sealed secret
//         and then the `TombstoneTail`
//
// The last parts of a session:
//
//     remembered requests  the answers to recent field changes, for retries (`RememberedRequest`)
//     lock                 its fencing number, holder and queue (`SessionLock`)
//     binding              the device key, and the time of the last mismatch (`BindingRecord`)
//     predecessor          a presence byte; if it is 1, the handle before the last rotation

import Bytes
import Keyspace

enum SessionLayout {
    // Byte offsets in a session record.
    static let assurance = 1
    static let handle = 2
    static let digest = 18
    static let createdAt = 50
    static let lastTouch = 58
    static let idle = 66
    static let expiresAt = 74
    static let version = 82
    static let sequence = 90
    static let issuedAt = 98
    static let rotations = 106
    static let flags = 107
    static let owner = 109
    static let loggedInAt = 110
    static let strings = 118

    // Byte offsets in a tombstone.
    static let end = 1
    static let endedAt = 50
    static let tombstoneOwner = 58
    static let note = 59

    /// Encodes a new session under `policy`. `create.lifetime` must not be zero. `rivals` is `nil`
    /// unless the login replaces its device's sessions.
    static func session(
        of create: CreateSession,
        under policy: SessionPolicy,
        at now: MachineTime,
        sequence: UInt64,
        agent: AgentReference?,
        parent: SessionView? = nil,
        loggedInAt: MachineTime? = nil,
        rivals: [SessionHandle]? = nil
    ) -> SessionView {
        let lifetime = create.lifetime ?? policy.lifetime ?? Limits.defaultLifetime
        let end = policy.end(for: lifetime, from: now, created: now)
        let head = ScratchWriter.with(capacity: create.encodedBytesMax) { writer in
            writer.write(RecordKind.session.rawValue)
            writer.write(create.assurance)
            writer.write(create.handle)
            writer.write(create.digest)
            writer.write(now.millisecondsSince1970)  // createdAt
            writer.write(now.millisecondsSince1970)  // lastTouch
            writer.write(policy.touchRule(for: create.idle).word)
            writer.write(end.millisecondsSince1970)
            writer.write(UInt64(1))  // version
            writer.write(sequence)
            writer.write(now.millisecondsSince1970)  // issuedAt
            for _ in rotations..<owner { writer.write(UInt8(0)) }
            writer.write(create.application.flags(with: agent != nil))
            writer.write((loggedInAt ?? now).millisecondsSince1970)
            writer.writeLengthPrefixed(create.subject)
            writer.writeLengthPrefixed(create.ip)
            if let agent {
                agent.encode(into: &writer)
            } else {
                writer.writeLengthPrefixed(create.agent)
            }
            writer.writeLengthPrefixed(create.device)
            writer.writeLengthPrefixed(create.methods)
            writer.writeLengthPrefixed(create.policy)
            writer.write(create.fields)
            writer.writeCount(0)  // remembered requests
            write(SessionLock(), to: &writer)
            write(
                BindingRecord(key: create.key.map { DeviceKey(hash: $0, provenAt: now) }),
                to: &writer
            )
            write(nil as SessionHandle?, to: &writer)  // predecessor
            return [UInt8](writer.bytes)
        }
        guard create.level > .first else { return SessionView(payload: head) }
        var tail = tail(of: create, under: policy, at: now)
        (tail.parent, tail.device) = (parent?.handle, parent?.loginDevice)
        if let rivals {
            tail.rivals = rivals
            tail.tokens?.isUsed = false
        }
        return SessionView(head[...], endingIn: tail)
    }

    private static func tail(
        of create: CreateSession,
        under policy: SessionPolicy,
        at now: MachineTime
    ) -> SessionTail {
        let idle = policy.idle(for: create.idle)
        var tail = SessionTail(awaitsGuest: create.awaitsGuest)
        if create.isBindable { tail.loginID = ShortDigest(create.digest) }
        if policy.hasPlaces { tail.places = create.place.map { .label($0[...]) } }
        tail.seed = create.seed.map {
            KeptSeed(seed: $0, until: now.advanced(by: Limits.retryWindow))
        }
        tail.tokens = create.refresh.map {
            RefreshTokens(
                family: $0.family,
                current: $0.token,
                previous: $0.token,
                previousID: ShortDigest(create.digest),
                idEndsAt: now.advanced(by: policy.idLifetime(idle: idle == .zero ? nil : idle)),
                previousIDEndsAt: now,
                needsProof: create.needsProof
            )
        }
        return tail
    }

    static func payload(of session: SessionView, with change: FieldChange) -> [UInt8] {
        let bytes = change.fieldBytes + change.rememberedBytes
        let head = session.payload[..<session.fieldsStart]
        var writer = ByteWriter(capacity: head.count + bytes + 8 * change.fields.count + 80)
        writer.write(head[..<version])
        writer.write(change.version)
        writer.write(head[sequence...])
        writer.write(change.fields)
        writer.writeCount(change.requests.count)
        for request in change.requests { write(request, to: &writer) }
        writer.write(session.payload[session.lockStart...])
        return writer.bytes
    }

    /// Encodes `session` under a new id. A new handle makes the old one the predecessor. `client`
    /// and the login's methods replace the session's unless they are `nil`.
    static func reissued(
        _ session: SessionView,
        as id: NewID,
        at now: MachineTime,
        _ login: Login,
        _ client: ClientInfo?,
        _ tail: SessionTail
    ) -> SessionView {
        let old = session.payload
        let isRotation = id.handle != session.handle
        var writer = ByteWriter(capacity: old.count + 64)
        writer.write(RecordKind.session.rawValue)
        writer.write(login.assurance)
        writer.write(id.handle)
        writer.write(id.digest)
        writer.write(old[createdAt..<lastTouch])
        writer.write(now.millisecondsSince1970)  // lastTouch
        writer.write(old[idle..<sequence])
        writer.write(id.sequence)
        writer.write(now.millisecondsSince1970)  // issuedAt
        writer.write(UInt16(min(session.rotations + (isRotation ? 1 : 0), Limits.rotations)))
        writer.write(UInt8(0))  // flags
        writer.write(client == nil ? old[owner] : session.application.flags(with: false))
        writer.write(login.at.millisecondsSince1970)
        writer.writeLengthPrefixed(session.subject)
        writer.write(client ?? ClientInfo(ip: session.ip, agent: session.storedAgent))
        writer.writeLengthPrefixed(session.device)
        writer.writeLengthPrefixed(login.methods ?? session.methods)
        writer.writeLengthPrefixed(session.policy)
        writer.write(old[session.fieldsStart..<session.predecessorStart])
        write(isRotation ? session.handle : nil, to: &writer)
        return SessionView(writer, endingIn: tail)
    }

    /// Encodes the tombstone that replaces an ended session.
    static func tombstone(
        of session: [UInt8],
        _ ending: StateMachine.Ending,
        at endedAt: MachineTime,
        retention: Milliseconds?
    ) -> [UInt8] {
        var note = RevocationNote()
        var end = SessionEnd.expired
        var link: SuccessorLink?
        let view = SessionView(payload: session)
        var tail = TombstoneTail()
        tail.retention = retention
        tail.tokens = view.tokens.map { ($0.family, $0.previousID) }
        switch ending {
        case .expired: break
        case .handedOver(let login):
            (end, note, tail.guest) = (.revoked, .handedOver, (login, view.fields))
        case .revoked(let revocation, _): (end, note) = (.revoked, revocation)
        case .rotated(let successorLink): (end, link) = (.rotated, successorLink)
        }
        var writer = ByteWriter(capacity: 130 + note.reason.count + note.actor.count)
        writer.write(RecordKind.tombstone.rawValue)
        writer.write(end.rawValue)
        writer.write(session[handle..<createdAt])
        writer.write(endedAt.millisecondsSince1970)
        writer.write(view.application.flags(with: false))
        writer.write(note)
        if let link { write(link, to: &writer) }
        tail.methods = link?.login.methods
        tail.encode(into: &writer)
        return writer.bytes
    }

    /// Encodes a tombstone that only occupies the handle of another: no id matches it.
    static func placeholder(for tombstone: TombstoneView) -> [UInt8] {
        var writer = ByteWriter(capacity: note + 2)
        writer.write(RecordKind.tombstone.rawValue)
        writer.write(SessionEnd.revoked.rawValue)
        writer.write(tombstone.handle)
        writer.write(SecretDigest(0, 0, 0, 0))
        writer.write(tombstone.payload[endedAt..<note])
        writer.write(RevocationNote())
        return writer.bytes
    }

    /// Returns the tombstone's payload with the `isReported` flag set.
    static func reported(_ tombstone: TombstoneView) -> [UInt8] {
        var payload = tombstone.payload
        payload[tombstoneOwner] |= 1
        return payload
    }

    /// Encodes the link in a rotated session's tombstone.
    static func write(_ link: SuccessorLink, to writer: inout ByteWriter) {
        writer.write(link.rotatedSequence)
        writer.write(link.handle)
        writer.write(link.sequence)
        writer.write(link.graceEndsAt.millisecondsSince1970)
        writer.write(link.login.assurance)
        writer.write(link.login.at.millisecondsSince1970)
        write(link.predecessor, to: &writer)
        writer.writeLengthPrefixed(link.sealedSecret)
    }

    private static func write(_ predecessor: SessionHandle?, to writer: inout some FieldWriter) {
        writer.writeOptional(predecessor) { $0.write($1) }
    }

    static func readPredecessor(
        _ reader: inout ByteReader
    ) throws(DecodeError) -> SessionHandle? {
        try reader.readFlag() ? try reader.readHandle() : nil
    }

    static func readLink(_ reader: inout ByteReader) throws(DecodeError) -> SuccessorLink {
        let rotatedSequence = try reader.readUInt64()
        let handle = try reader.readHandle()
        let sequence = try reader.readUInt64()
        let graceEndsAt = try MachineTime(checking: try reader.readUInt64())
        guard rotatedSequence < sequence else {
            throw .invalid("a successor older than its predecessor")
        }
        let assurance = try reader.readUInt8()
        let loggedInAt = try MachineTime(checking: try reader.readUInt64())
        let predecessor = try readPredecessor(&reader)
        return SuccessorLink(
            rotatedSequence: rotatedSequence,
            handle: handle,
            sequence: sequence,
            graceEndsAt: graceEndsAt,
            login: Login(assurance: assurance, at: loggedInAt),
            predecessor: predecessor,
            sealedSecret: try reader.readLengthPrefixed(limit: Limits.sealedSecretBytes)
        )
    }

    /// Returns the total length of a login's strings, without their length prefixes.
    static func variableBytes(of create: CreateSession) -> Int {
        var sum = create.subject.count + create.ip.count + create.agent.count
        sum += create.device.count + create.methods.count + create.policy.count
        for field in create.fields { sum += field.name.count + field.value.count }
        return sum
    }

    @inline(__always)
    static func hasHandle(_ payload: [UInt8], _ expected: SessionHandle) -> Bool {
        payload.word(at: handle) == expected.high && payload.word(at: handle + 8) == expected.low
    }

    @inline(__always)
    static func handle(of payload: [UInt8]) -> SessionHandle {
        SessionHandle(high: payload.word(at: handle), low: payload.word(at: handle + 8))
    }

    @inline(__always)
    static func digest(of payload: [UInt8]) -> SecretDigest {
        SecretDigest(
            payload.word(at: digest),
            payload.word(at: digest + 8),
            payload.word(at: digest + 16),
            payload.word(at: digest + 24)
        )
    }

    /// Whether untrusted bytes are a valid session record.
    static func isWellFormedSession(_ payload: [UInt8]) -> Bool {
        guard payload.count > strings else { return false }
        var reader = ByteReader(payload[strings...])
        do throws(DecodeError) {
            // Events contain the subject too, and their decoder has this limit.
            _ = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
            try reader.skipLengthPrefixed(5)  // ip, agent, device, methods, policy
            let count = try reader.readCount(limit: Limits.fields)
            try reader.skipLengthPrefixed(count * 2)
            _ = try readRequests(&reader)
            _ = try readLock(&reader)
            _ = try readBinding(&reader)
            _ = try readPredecessor(&reader)
            let view = SessionView(payload: payload)
            _ = try view.readTail(&reader)
            try reader.expectEnd()
            let canBeReference = view.storedAgent.count == AgentReference.byteCount
            // Reject counters that no valid record reaches, so that incrementing cannot overflow.
            return 1...UInt64.max / 2 ~= view.version && view.rotations <= Limits.rotations
                && payload[owner] & 1 <= (canBeReference ? 1 : 0)
        } catch {
            return false
        }
    }

    /// Whether untrusted bytes are a valid tombstone.
    static func isWellFormedTombstone(_ payload: [UInt8]) -> Bool {
        guard payload.count > note, let end = SessionEnd(rawValue: payload[end]) else {
            return false
        }
        var reader = ByteReader(payload[note...])
        do throws(DecodeError) {
            try reader.skipLengthPrefixed(2)  // reason, actor
            if end == .rotated { _ = try readLink(&reader) }
            _ = try TombstoneTail(from: &reader)
            try reader.expectEnd()
            return true
        } catch {
            return false
        }
    }
}

/// The id that a rotation or a refresh gives a session.
struct NewID {
    var handle: SessionHandle
    var digest: SecretDigest
    var sequence: UInt64
}
