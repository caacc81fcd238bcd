// SESSION REVOKE and REVOKEALL: logouts. `Ending.swift` turns the sessions into tombstones.

package import Bytes
import Keyspace

/// Reason and actor of a revocation.
package struct RevocationNote: Equatable, Sendable {
    package var reason: ArraySlice<UInt8> = []
    package var actor: ArraySlice<UInt8> = []

    /// A copy with its own storage, for notes that outlive the log entry.
    var copied: RevocationNote {
        RevocationNote(reason: Array(reason)[...], actor: Array(actor)[...])
    }
}

package struct RevokeSession: Equatable, Sendable {
    package var handle: SessionHandle
    /// Digest of the presented secret; a wrong digest ends no session. `nil` if a trusted caller
    /// revokes by handle alone.
    package var digest: SecretDigest?
    /// The family of a presented refresh token; any token of the session ends it.
    package var family: ShortDigest?
    /// If set, ends the session only if it is this subject's.
    package var subject: ArraySlice<UInt8>?
    package var note: RevocationNote
    package var application = ApplicationID.default
    package var databases = DatabaseSet.all

    /// Whether the handle may be that of an attached key, which has no id.
    package var isByHandle: Bool { digest == nil && family == nil }

    package init(
        handle: SessionHandle,
        digest: SecretDigest? = nil,
        note: RevocationNote = RevocationNote()
    ) {
        self.handle = handle
        self.digest = digest
        self.note = note
    }

    var level: ClusterLevel { family == nil && subject == nil ? .first : .third }

    func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.writeOptional(digest) { $0.write($1) }
        writer.write(note)
        guard level == .third else { return }
        writer.writeOptional(family) { $0.write($1) }
        writer.writeOptional(subject) { $0.writeLengthPrefixed($1) }
    }

    init(from reader: inout ByteReader, at level: ClusterLevel) throws(DecodeError) {
        handle = try reader.readHandle()
        digest = try reader.readFlag() ? try reader.readDigest() : nil
        note = try reader.readNote()
        guard level == .third else { return }
        family = try reader.readFlag() ? try reader.readShortDigest() : nil
        subject =
            try reader.readFlag() ? try reader.readLengthPrefixed(limit: Limits.subjectBytes) : nil
    }
}

/// A logout of all sessions of a subject, except `except` if given.
package struct RevokeSubject: Equatable, Sendable {
    package var subject: ArraySlice<UInt8>
    package var except: SessionHandle?
    /// If set, ends only the sessions that have this field, and keeps the trust in all devices.
    package var condition: SessionField?
    /// If set, spares the sessions in which this field is a larger number. From level 7 on.
    package var bound: FieldBound?
    package var note: RevocationNote
    package var application = ApplicationID.default
    package var databases = DatabaseSet.all

    /// Whether the result depends on the values of fields.
    package var readsFields: Bool { condition != nil || bound != nil }

    package init(
        subject: ArraySlice<UInt8>,
        except: SessionHandle? = nil,
        note: RevocationNote = RevocationNote()
    ) {
        self.subject = subject
        self.except = except
        self.note = note
    }
}

/// The largest number in a field, such as the time of a login at an identity provider.
package struct FieldBound: Equatable, Sendable {
    var name: ArraySlice<UInt8>
    var limit: Int64

    package init(name: ArraySlice<UInt8>, limit: Int64) { (self.name, self.limit) = (name, limit) }

    /// A session without the field, or with another text in it, is within the bound.
    fileprivate func isExceeded(by session: SessionView) -> Bool {
        session.field(name).flatMap { Int64(String(decoding: $0.prefix(32), as: UTF8.self)) }
            ?? .min > limit
    }
}

extension RevokeSubject {
    static let stepsPerField = 32

    var tag: CommandTag { bound != nil ? .revokeAll7 : condition == nil ? .revokeAll : .revokeAll6 }

    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(subject)
        writer.writeOptional(except) { $0.write($1) }
        writer.write(note)
        if let bound {
            writer.writeLengthPrefixed(bound.name)
            writer.write(UInt64(bitPattern: bound.limit))
            writer.write(condition != nil)
        }
        guard let condition else { return }
        writer.writeLengthPrefixed(condition.name)
        writer.writeLengthPrefixed(condition.value)
    }

    init(from reader: inout ByteReader, tag: UInt8) throws(DecodeError) {
        let subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        let except = try reader.readFlag() ? try reader.readHandle() : nil
        self.init(subject: subject, except: except, note: try reader.readNote())
        guard tag != CommandTag.revokeAll.rawValue else { return }
        if tag == CommandTag.revokeAll7.rawValue {
            bound = FieldBound(
                name: try reader.readLengthPrefixed(limit: Limits.fieldNameBytes),
                limit: Int64(bitPattern: try reader.readUInt64())
            )
            guard try reader.readFlag() else { return }
        }
        condition = SessionField(
            name: try reader.readLengthPrefixed(limit: Limits.fieldNameBytes),
            value: try reader.readLengthPrefixed(limit: Limits.sessionBytes)
        )
    }
}

extension StateMachine {
    mutating func apply(_ revoke: RevokeSession) -> Outcome {
        guard isStorable(revoke.note) else { return .refused(.tooLarge) }
        // After a binding the login's id is good for nothing else, so no lookup accepts it.
        if let digest = revoke.digest, unexpiredRecord(revoke.handle, digest) == nil,
            !isLoginID(digest, of: revoke.handle)
        {
            return .revoked(0)
        }
        if let family = revoke.family, unexpiredRecord(revoke.handle, family: family) == nil {
            return .revoked(0)
        }
        // A logout with a rotated id ends the current session.
        guard let record = liveSession(of: revoke.handle) else {
            let owners = keyspace.owners(of: revoke.handle).filter {
                revoke.databases.contains($0.key.database)
                    && $0.subject == revoke.subject ?? $0.subject
            }
            return .revoked(end(Array(owners.prefix(1)), revoke.note))
        }
        let session = SessionView(payload: records.payload(record))
        guard session.application == revoke.application,
            revoke.subject.map({ $0 == session.subject }) != false
        else { return .revoked(0) }
        self.revoke(record, revoke.note, at: time)
        endRivals(of: session, revoke.note) { $0.isUnusedLogin && $0.sequence < session.sequence }
        // Without a secret, the request comes from elsewhere: the device may be lost.
        if revoke.isByHandle {
            withdrawLevels(
                in: devicesRecord(of: session.subject, in: session.application),
                where: session.mayUse
            )
        }
        return .revoked(1)
    }

    mutating func apply(_ revoke: RevokeSubject) -> Outcome {
        guard isStorable(revoke.note) else { return .refused(.tooLarge) }
        let exempt = revoke.except.flatMap { liveSession(of: $0) }
        var keptDevice = exempt.flatMap { liveView($0)?.loginDevice?.digest }
        // A child that is kept needs its parent.
        let parent = exempt.flatMap { liveView($0)?.parent }
        let live = liveSessions(
            of: revoke.subject,
            hash: hash(revoke.subject, in: revoke.application)
        )
        for record in live where record != exempt && isSession(record) {
            let session = SessionView(payload: records.payload(record))
            guard session.handle != parent else { continue }
            if revoke.readsFields {
                records.steps &+= session.fieldCount * RevokeSubject.stepsPerField
                guard revoke.condition.map({ session.field($0.name) == $0.value }) != false,
                    revoke.bound?.isExceeded(by: session) != true
                else { continue }
            }
            if let kept = keptDevice, !session.isChild, session.mayUse(device: kept) {
                keptDevice = nil
            }
            self.revoke(record, revoke.note, at: time)
        }
        var revoked = live.count { !isSession($0) }
        guard revoke.condition == nil else { return .revoked(revoked) }
        let keys = keyspace.attachments(of: revoke.subject, in: revoke.databases.numbers)
        revoked += end(keys.filter { $0.handle != revoke.except }, revoke.note)
        withdrawLevels(in: devicesRecord(of: revoke.subject, in: revoke.application)) {
            $0 != keptDevice
        }
        return .revoked(revoked)
    }

    /// Ends all live sessions of a group that was restored from a backup. Returns their number.
    package mutating func revokeAllSessions(_ note: RevocationNote) -> Int {
        precondition(isStorable(note))
        let live = (0..<RecordID(records.slots)).compactMap {
            isSession($0) ? recordIfLive($0) : nil
        }
        for record in live { revoke(record, note, at: time) }
        return live.count
    }

    func isStorable(_ note: RevocationNote) -> Bool {
        note.reason.count <= Limits.reasonBytes && note.actor.count <= Limits.reasonBytes
    }
}

extension RevocationNote {
    package static let restore = RevocationNote(reason: ArraySlice("restore".utf8))
}

/// Why the cluster itself has ended a session. Its holder may learn that.
package enum RevocationReason: String, CaseIterable {
    case evicted, reused

    package init?(text: String?) {
        guard let reason = Self.allCases.first(where: { $0.text == text }) else { return nil }
        self = reason
    }

    private var text: String {
        switch self {
        case .evicted: "session limit"
        case .reused: "an old refresh token was used"
        }
    }

    var note: RevocationNote { RevocationNote(reason: ArraySlice(text.utf8)) }
}
