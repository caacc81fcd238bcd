// Finds the record of a session by its handle, the public half of its id.
//
// An ended session leaves a tombstone. Rotation gives a session a new id; the old id's tombstone
// links to that successor, and the old id still works for a grace period (`Rotate.swift`).
//
//     storedRecord      the record as stored; no side effects
//     unexpiredRecord   first applies policy changes and expiry; may return a tombstone
//     usableSession     a live session; follows a rotation during its grace period
//     withLiveSession   like `usableSession`, but checks the secret and runs a command
//
// Commands that end a session use `liveSession(of:)`, which also follows a rotation after its grace
// period.

package import Bytes
import Keyspace

extension StateMachine {
    /// Returns the record of `handle`, session or tombstone, even if expired.
    func storedRecord(_ handle: SessionHandle, hash: UInt32) -> RecordID? {
        for entry in sessions.candidates(for: hash) where entry.hash == hash {
            if SessionLayout.hasHandle(records.payload(entry.record), handle) {
                return entry.record
            }
        }
        return nil
    }

    /// Applies any pending policy change and expiry to the record of `handle`, and returns what
    /// remains: a live session, a tombstone (possibly of an expired session) or `nil`.
    mutating func unexpiredRecord(_ handle: SessionHandle, hash: UInt32) -> RecordID? {
        guard let record = storedRecord(handle, hash: hash) else { return nil }
        // A pending policy change can end the session, and even free its record.
        applyPolicy(to: record)
        guard !records.isFree(record) else { return nil }
        guard isExpired(record) else { return record }
        expireIfDue(record)
        // Look it up again: expiry turns a session into a tombstone, or removes the record.
        return storedRecord(handle, hash: hash)
    }

    /// Like `unexpiredRecord(_:hash:)`, but returns `nil` unless the secret's digest matches.
    mutating func unexpiredRecord(
        _ handle: SessionHandle,
        _ digest: SecretDigest
    ) -> RecordID? {
        guard let record = unexpiredRecord(handle, hash: hash(handle)),
            Self.isID(digest, of: records.payload(record))
        else { return nil }
        return record
    }

    /// Whether `digest` is that of the record's id, or of the id before its last refresh. A phone
    /// that has missed that refresh must still be able to log out.
    static func isID(_ digest: SecretDigest, of payload: [UInt8]) -> Bool {
        SessionLayout.digest(of: payload) == digest
            || tokens(of: payload)?.previousID == ShortDigest(digest)
    }

    /// Like `unexpiredRecord(_:hash:)`, but returns `nil` unless the refresh tokens' family
    /// matches.
    mutating func unexpiredRecord(_ handle: SessionHandle, family: ShortDigest) -> RecordID? {
        guard let record = unexpiredRecord(handle, hash: hash(handle)),
            Self.tokens(of: records.payload(record))?.family == family
        else { return nil }
        return record
    }

    /// Whether `digest` is that of the record's id, or of the family of its refresh tokens. The
    /// session may have ended.
    package func isGenuine(_ digest: SecretDigest, for handle: SessionHandle) -> Bool {
        guard let record = storedRecord(handle, hash: hash(handle)) else { return false }
        let payload = records.payload(record)
        return Self.isID(digest, of: payload) || isLoginID(digest, of: handle)
            || Self.tokens(of: payload)?.family == ShortDigest(digest)
    }

    /// Whether `digest` is that of the id which a live session had before its binding.
    func isLoginID(_ digest: SecretDigest, of handle: SessionHandle) -> Bool {
        session(handle)?.tail.loginID == ShortDigest(digest)
    }

    private static func tokens(of payload: [UInt8]) -> (
        family: ShortDigest, previousID: ShortDigest
    )? {
        payload.first == RecordKind.tombstone.rawValue
            ? TombstoneView(payload: payload).tail.tokens
            : SessionView(payload: payload).tokens.map { ($0.family, $0.previousID) }
    }

    /// Returns the live session of `handle`. A rotated handle in its grace period resolves to its
    /// successor.
    mutating func usableSession(of handle: SessionHandle) -> RecordID? {
        guard let record = unexpiredRecord(handle, hash: hash(handle)) else { return nil }
        guard records.kind(record) == .tombstone else { return record }
        return liveSuccessor(inGrace: TombstoneView(payload: records.payload(record)))
    }

    /// Runs `command` on the live session with this handle and secret. A rotated id in its grace
    /// period resolves to its successor. If there is no live session, returns `sessionNotFound` or
    /// `ended`.
    mutating func withLiveSession(
        _ id: HashedID,
        _ command: (inout StateMachine, RecordID) -> Outcome
    ) -> Outcome {
        guard let record = unexpiredRecord(id.handle, id.digest) else { return .sessionNotFound }
        guard records.kind(record) == .tombstone else {
            let end = SessionView(payload: records.payload(record)).end(ofID: id.digest) ?? .latest
            return end > time ? command(&self, record) : .ended(.expired)
        }
        let tombstone = TombstoneView(payload: records.payload(record))
        guard let live = liveSuccessor(inGrace: tombstone) else { return .ended(tombstone.end) }
        return command(&self, live)
    }

    /// Returns the live successor of a rotated id during its grace period.
    private mutating func liveSuccessor(inGrace tombstone: TombstoneView) -> RecordID? {
        guard let link = tombstone.link, link.graceEndsAt > time else { return nil }
        return liveSuccessor(of: link)
    }
}
