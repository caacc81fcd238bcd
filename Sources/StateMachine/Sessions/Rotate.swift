// Rotation replaces a session's id with a new one, its successor, after a privilege change or
// periodically (OWASP "Renewal timeout", ASVS 7.2.4).
//
//     before   A: live session
//     after    A: tombstone with a link to B      B: live session with all data of A
//
// Grace period. Requests in flight still present A, so for a short time A leads to the session.
// Another request to rotate A gets the same successor. Afterwards A counts as ended, but a logout
// with A and a retry of the rotation still work.
//
// Chains. Repeated rotations form a chain of links. The group numbers all ids in the order of
// issue, and a link names its successor by handle and by this sequence number. The numbers grow
// along a chain, so a chain cannot loop.
//
// Logins. A rotation that follows reauthentication counts as a login. A may have been stolen
// before it, so other requests with A do not receive the secret of B.
//
// A rotation must never:
// - lead to a session outside the chain
// - extend the absolute timeout
// - give an old id more rights than it had
// - reveal a secret to a caller without the previous secret

package import Bytes
package import Keyspace

/// Replaces the id of a session.
package struct RotateSession: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var successor: SessionHandle
    package var successorDigest: SecretDigest
    /// The successor's secret, encrypted with a key derived from the old secret, so that only the
    /// owner of the old secret can recover it. At most `Limits.sealedSecretBytes`.
    package var sealedSecret: ArraySlice<UInt8>
    /// How long the old id stays valid; zero invalidates it immediately. Capped at
    /// `Limits.rotationGrace`.
    package var grace: Milliseconds
    /// The assurance level that a new login reached; `nil` to keep the old one. Requires the
    /// current id.
    package var assurance: UInt8?
    /// The new binding of the session after a new login; `nil` to keep the old one. Requires the
    /// current id.
    package var client: ClientInfo?

    /// Whether the holder has logged in again.
    var isLogin: Bool { assurance != nil || client != nil }

    package init(
        handle: SessionHandle,
        digest: SecretDigest,
        successor: SessionHandle,
        successorDigest: SecretDigest,
        sealedSecret: ArraySlice<UInt8>,
        grace: Milliseconds
    ) {
        self.handle = handle
        self.digest = digest
        self.successor = successor
        self.successorDigest = successorDigest
        self.sealedSecret = sealedSecret
        self.grace = grace
    }
}

extension RotateSession {
    func encode(into writer: inout ByteWriter) {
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

    init(from reader: inout ByteReader) throws(DecodeError) {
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

/// The result of a rotation.
package struct Rotated: Equatable, Sendable {
    /// The live session at the end of the chain.
    package var info: SessionInfo
    /// The direct successor of the presented id.
    package var successor: SessionHandle
    package var sealedSecret: ArraySlice<UInt8>
}

/// The assurance level and time of an authentication.
package struct Login: Equatable, Sendable {
    /// The assurance level achieved.
    package var assurance: UInt8
    package var at: MachineTime

    /// Returns the lower level and the earlier time of the two logins, to cap the rights of a
    /// rotated id.
    package func limited(to other: Login) -> Login {
        Login(assurance: min(assurance, other.assurance), at: min(at, other.at))
    }
}

/// The link from a rotated id to its successor.
struct SuccessorLink: Equatable, Sendable {
    /// The sequence number of the rotated session.
    var rotatedSequence: UInt64
    /// The successor's handle.
    var handle: SessionHandle
    /// The successor's sequence number.
    var sequence: UInt64
    /// The end of the old id's grace period.
    var graceEndsAt: MachineTime
    /// The old id's login. It caps the old id's rights, even if a successor gains a higher level.
    var login: Login
    /// The handle of the id before the rotated one.
    var predecessor: SessionHandle?
    /// The successor's encrypted secret; empty if it must not be returned to later callers.
    var sealedSecret: ArraySlice<UInt8>
}

extension StateMachine {
    /// Replaces the session with a tombstone that links to a copy under the new id.
    mutating func apply(_ rotate: RotateSession) -> Outcome {
        guard rotate.sealedSecret.count <= Limits.sealedSecretBytes else {
            return .refused(.tooLarge)
        }
        guard let record = unexpiredRecord(rotate.handle, rotate.digest) else {
            return .sessionNotFound
        }
        let payload = records.payload(record)
        guard records.kind(record) == .session else { return outcomeForEndedID(rotate, payload) }
        let successorHash = hash(rotate.successor)
        guard unexpiredRecord(rotate.successor, hash: successorHash) == nil else {
            return .handleTaken
        }
        guard !records.isFull else { return .refused(.recordLimitReached) }
        let old = SessionView(payload: payload)
        if let client = rotate.client, let refusal = refusal(of: old, boundTo: client) {
            return .refused(refusal)
        }
        guard old.rotations < Limits.rotations else { return .refused(.rotationLimitReached) }
        let successor = SessionLayout.successor(of: old, by: rotate, time, nextSequence)
        let view = SessionView(payload: successor)
        // The new address and user agent may push the session over its size limit.
        guard view.bytes <= Limits.sessionBytes else { return .refused(.tooLarge) }
        let link = link(from: old, by: rotate)
        end(record, .rotated(link))
        let new = records.insert(successor, deadline: view.deadline)
        sessions.insert(new, hash: successorHash)
        subjects.append(new, subject: view.subject, hash: hash(view.subject), in: records)
        nextSequence += 1
        counters.rotated &+= 1
        return .rotated(
            Rotated(
                info: view.info,
                successor: rotate.successor,
                sealedSecret: link.sealedSecret
            )
        )
    }

    /// Returns why the policy forbids moving the session to this address and user agent; `nil` if
    /// it allows the move.
    private func refusal(of session: SessionView, boundTo client: ClientInfo) -> Refusal? {
        let policy = policy(of: session)
        let missing = policy.missing(in: client)
        guard missing.isEmpty else { return .bindingValueMissing(missing) }
        // Only the address and the user agent change, so an overdue proof of the key is no
        // obstacle.
        let mismatch = policy.binding.mismatch(of: session, client, at: time).subtracting(.key)
        return policy.binding.action == .refuse && !mismatch.isEmpty ? .bindingMismatch : nil
    }

    private func link(from old: SessionView, by rotate: RotateSession) -> SuccessorLink {
        let graceMax = policy(of: old).grace ?? Limits.rotationGrace
        let grace = min(rotate.grace, graceMax, Limits.rotationGrace)
        let canRevealSecret = grace > .zero && !rotate.isLogin
        return SuccessorLink(
            rotatedSequence: old.sequence,
            handle: rotate.successor,
            sequence: nextSequence,
            graceEndsAt: time.advanced(by: grace),
            login: old.login,
            predecessor: old.predecessor,
            sealedSecret: canRevealSecret ? rotate.sealedSecret : []
        )
    }

    /// Returns the result for a rotation of an id that has ended. If the id was rotated, a retry of
    /// that rotation gets the existing successor. In the grace period, so does a concurrent request
    /// that proposes a different successor.
    private mutating func outcomeForEndedID(_ rotate: RotateSession, _ payload: [UInt8]) -> Outcome
    {
        let tombstone = TombstoneView(payload: payload)
        guard let link = tombstone.link else { return .ended(tombstone.end) }
        guard let next = record(of: link) else { return .ended(.rotated) }
        // A retry presents the successor's own secret, so it is answered even after the grace
        // period.
        let digest = SessionLayout.digest(of: records.payload(next))
        let isRetry = link.handle == rotate.successor && digest == rotate.successorDigest
        guard isRetry || link.handle != rotate.successor else { return .handleTaken }
        guard isRetry || link.graceEndsAt > time, let live = liveSuccessor(of: link) else {
            return .ended(.rotated)
        }
        let view = SessionView(payload: records.payload(live))
        // An old id must not gain rights: it cannot be used for a login, and it does not get its
        // successor if the session has since had a later login or a higher assurance level.
        let isSameLogin = view.login == link.login.limited(to: view.login)
        guard isRetry || !rotate.isLogin && isSameLogin else { return .ended(.rotated) }
        return .rotated(
            Rotated(
                info: view.info,
                successor: link.handle,
                sealedSecret: link.sealedSecret
            )
        )
    }

    // MARK: Chains

    /// Returns the record that the link leads to: a session, even if expired, or an unexpired
    /// tombstone.
    private func record(of link: SuccessorLink) -> RecordID? {
        guard let record = storedRecord(link.handle, hash: hash(link.handle)) else { return nil }
        let payload = records.payload(record)
        switch records.kind(record) {
        case .session:
            // The successor may be gone, and an unrelated session may have taken its handle.
            return SessionView(payload: payload).sequence == link.sequence ? record : nil
        case .tombstone:
            let next = TombstoneView(payload: payload).link
            return next?.rotatedSequence == link.sequence && !isExpired(record) ? record : nil
        case .value: return nil
        }
    }

    /// Extends the tombstones of the session's previous ids after its absolute timeout was
    /// extended, so that a logout by any of them still finds the session.
    mutating func extendPredecessors(of session: SessionView) {
        // Walks the chain backward. Each tombstone must link to the id visited before it.
        var next = session.sequence
        var predecessor = session.predecessor
        while let handle = predecessor, let record = storedRecord(handle, hash: hash(handle)),
            records.kind(record) == .tombstone,
            let link = TombstoneView(payload: records.payload(record)).link, link.sequence == next
        {
            guard let deadline = records.deadline(record), !isExpired(record) else { return }
            records.setDeadline(record, max(deadline, session.expiresAt))
            next = link.rotatedSequence
            predecessor = link.predecessor
        }
    }

    /// The last record of a chain, and the limits that the links on the way impose.
    struct ChainEnd {
        var record: RecordID
        /// The earliest grace period deadline in the chain.
        var graceEndsAt: MachineTime
        /// The lowest rights among all ids of the chain.
        var login: Login
    }

    /// Follows successor links to the last record. If `inGrace` is set, returns `nil` on reaching a
    /// link whose grace period has expired; the first link is not checked.
    private func chainEnd(from link: SuccessorLink, inGrace: Bool) -> ChainEnd? {
        var link = link
        var graceEndsAt = link.graceEndsAt
        var login = link.login
        while let record = record(of: link) {
            guard records.kind(record) == .tombstone,
                let next = TombstoneView(payload: records.payload(record)).link
            else {
                return ChainEnd(record: record, graceEndsAt: graceEndsAt, login: login)
            }
            guard !inGrace || next.graceEndsAt > time, next.sequence > link.sequence else {
                return nil
            }
            graceEndsAt = min(graceEndsAt, next.graceEndsAt)
            login = login.limited(to: next.login)
            link = next
        }
        return nil
    }

    /// Returns the session at the end of the chain, even if expired; `nil` if the grace period of a
    /// later link is over. The caller has checked the grace period of `link` itself.
    func successor(of link: SuccessorLink) -> ChainEnd? {
        guard let end = chainEnd(from: link, inGrace: true), records.kind(end.record) == .session
        else { return nil }
        return end
    }

    /// Like `successor(of:)`, but returns the session only if it is live.
    mutating func liveSuccessor(of link: SuccessorLink) -> RecordID? {
        successor(of: link).flatMap { recordIfLive($0.record) }
    }

    /// Returns the record if its session is live. If the session has expired, or a pending policy
    /// change revokes it, ends the session and returns `nil`.
    mutating func recordIfLive(_ record: RecordID) -> RecordID? {
        applyPolicy(to: record)
        guard !isExpired(record) else {
            expireIfDue(record)
            return nil
        }
        return isSession(record) ? record : nil
    }

    /// Resolves a handle to its live session across any number of rotations, ignoring grace
    /// periods. Used by commands that end the session.
    mutating func liveSession(of handle: SessionHandle) -> RecordID? {
        guard var record = unexpiredRecord(handle, hash: hash(handle)) else { return nil }
        if records.kind(record) == .tombstone {
            guard let link = TombstoneView(payload: records.payload(record)).link,
                let last = chainEnd(from: link, inGrace: false)
            else { return nil }
            record = last.record
        }
        guard records.kind(record) == .session else { return nil }
        return recordIfLive(record)
    }
}
