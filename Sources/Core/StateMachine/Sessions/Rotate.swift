// Rotation replaces a session's id with a new one, its successor, after a privilege change or
// periodically (OWASP "Renewal timeout", ASVS 7.2.4).
//
//     before   A: live session
//     after    A: tombstone with a link to B      B: live session with all data of A
//
// Grace period. Requests in flight still present A, so for a short time A leads to the session.
// Another request to rotate A gets the same successor, and can shorten that time. Afterwards A
// counts as ended, but a logout with A and a retry of the rotation still work.
//
// A caller that cannot know whether B reaches the holder asks for `untilUsed`. The grace period
// then begins only when B is validated or rotated, as for a refresh token.
//
// Repeated rotations form a chain of links (`Chain.swift`).
//
// Logins. A rotation that follows reauthentication counts as a login. A may have been stolen
// before it, so other requests with A do not receive the secret of B. While A may still get B, a
// login with A or a rotation without grace replaces B, and so ends both.
//
// A rotation must never:
// - lead to a session outside the chain
// - extend the absolute timeout
// - give an old id more rights than it had
// - reveal a secret to a caller without the previous secret
// - report success for a request without a grace period, if a copy of A may have got B

package import Bytes
package import Keyspace

package struct RotateSession: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var successor: SessionHandle
    package var successorDigest: SecretDigest
    /// The successor's secret, encrypted with a key derived from the old secret, so that only the
    /// owner of the old secret can recover it. At most `Limits.sealedSecretBytes`.
    package var sealedSecret: ArraySlice<UInt8>
    /// How long the old id stays valid; zero invalidates it immediately. Capped at
    /// `Limits.rotationGrace`, unless it is `untilUsed`.
    package var grace: Milliseconds
    /// The assurance level that a new login reached; `nil` to keep the old one.
    package var assurance: UInt8?
    /// The new binding of the session after a new login; `nil` to keep the old one.
    package var client: ClientInfo?
    /// The methods of a new login; `nil` to keep the old ones.
    package var methods: ArraySlice<UInt8>?
    /// The seed of the successor, if its handle follows from a request's key; see `CreateSession`.
    package var seed: Seed?

    /// Whether the holder has logged in again.
    package var isLogin: Bool { assurance != nil || client != nil || methods != nil }

    /// The grace period that lasts until the new id is used. From level 7 on.
    package static let untilUsed = Milliseconds(.max)

    /// Whether copies of the old id must not get the new one.
    fileprivate var excludesCopies: Bool { isLogin || grace == .zero }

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

    var level: ClusterLevel {
        client?.place != nil ? .fifth : methods == nil && seed == nil ? .first : .third
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(digest)
        writer.write(successor)
        writer.write(successorDigest)
        writer.writeLengthPrefixed(sealedSecret)
        writer.writeVarint(grace.count)
        writer.writeOptional(assurance) { $0.write($1) }
        writer.writeOptional(client) { $0.write($1) }
        guard level >= .third else { return }
        writer.writeOptional(methods) { $0.writeLengthPrefixed($1) }
        writer.writeOptional(seed) { $0.write($1) }
        if let place = client?.place { writer.writeLengthPrefixed(place[...]) }
    }

    init(from reader: inout ByteReader, at level: ClusterLevel) throws(DecodeError) {
        handle = try reader.readHandle()
        digest = try reader.readDigest()
        successor = try reader.readHandle()
        successorDigest = try reader.readDigest()
        sealedSecret = try reader.readLengthPrefixed(limit: Limits.sealedSecretBytes)
        grace = Milliseconds(try reader.readVarint())
        assurance = try reader.readFlag() ? try reader.readUInt8() : nil
        client = try reader.readFlag() ? try reader.readClient() : nil
        guard level >= .third else { return }
        methods = try reader.readOptionalLabel()
        seed = try reader.readFlag() ? try reader.readSeed() : nil
        guard level >= .fifth else { return }
        guard client != nil else { throw .invalid("a place without a client") }
        client?.place = try reader.readPlace()
    }
}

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
    /// The authentication methods; `nil` if they are the session's.
    package var methods: ArraySlice<UInt8>?

    /// Returns the lower level and the earlier time of the two logins, to cap the rights of a
    /// rotated id. The methods are those of this login, if it has its own.
    package func limited(to other: Login) -> Login {
        Login(
            assurance: min(assurance, other.assurance),
            at: min(at, other.at),
            methods: methods ?? other.methods
        )
    }
}

struct SuccessorLink: Equatable, Sendable {
    var rotatedSequence: UInt64
    var handle: SessionHandle
    var sequence: UInt64
    /// The end of the old id's grace period.
    var graceEndsAt: MachineTime
    /// The old id's login. It caps the old id's rights, even if a successor gains a higher level.
    var login: Login
    /// The handle of the id before the rotated one.
    var predecessor: SessionHandle?
    /// The successor's encrypted secret; empty if it must not be returned to later callers, or no
    /// longer.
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
        if isSession(record) { return replaceID(of: record, by: rotate) }
        guard level.has(.safeSessions) else { return outcomeForEndedID(rotate, record) }
        // The first attempt may have replaced a later id of the chain.
        if let first = tombstone(linkingTo: rotate.successor, from: record) {
            return outcomeForEndedID(rotate, first)
        }
        guard rotate.excludesCopies, let live = sharedSuccessor(of: record) else {
            return outcomeForEndedID(rotate, record)
        }
        return replaceID(of: live, by: rotate)
    }

    private mutating func replaceID(of record: RecordID, by rotate: RotateSession) -> Outcome {
        let successorHash = hash(rotate.successor)
        guard unexpiredRecord(rotate.successor, hash: successorHash) == nil else {
            return .handleTaken
        }
        guard !records.isFull else { return .refused(.recordLimitReached) }
        let old = SessionView(payload: records.payload(record))
        guard !old.hasRefreshTokens else { return .refused(.hasRefreshToken) }
        if let client = rotate.client, let refusal = refusal(of: old, boundTo: client) {
            return .refused(refusal)
        }
        let isChainFull = old.rotations == Limits.rotations
        guard !isChainFull || level.has(.unlimitedRotations) else {
            return .refused(.rotationLimitReached)
        }
        var view = successor(of: old, by: rotate)
        // A new address, user agent or list of methods may push the session over its size limit.
        guard view.bytes <= Limits.sessionBytes else { return .refused(.tooLarge) }
        if isChainFull {
            var tail = view.tail
            tail.oldest = dropOldestLink(of: old)
            view = view.with(tail)
        }
        let link = link(from: old, by: rotate)
        if rotate.isLogin {
            let label = policy(of: old).hasPlaces ? rotate.client?.place : nil
            view = view.afterStepUp(of: old, from: rotate.client?.ip, label: label?[...] ?? [])
        }
        view = retainingAgent(of: view)
        beginGrace(before: old)
        rename(child: old, to: rotate.successor)
        if rotate.excludesCopies { disownChildren(of: old) }
        end(record, .rotated(link))
        let new = insertRecord(view.payload, deadline: view.timer)
        sessions.insert(new, hash: successorHash)
        subjects.append(
            new,
            subject: view.subject,
            hash: hash(view.subject, in: view.application),
            in: records
        )
        if rotate.assurance != nil { raiseDevice(of: view) }
        nextSequence += 1
        counters.rotated &+= 1
        return .rotated(
            Rotated(
                info: info(of: view),
                successor: rotate.successor,
                sealedSecret: link.sealedSecret
            )
        )
    }

    private func successor(of old: SessionView, by rotate: RotateSession) -> SessionView {
        let id = NewID(
            handle: rotate.successor,
            digest: rotate.successorDigest,
            sequence: nextSequence
        )
        let login = Login(
            assurance: rotate.assurance ?? old.assurance,
            at: rotate.isLogin ? time : old.loggedInAt,
            methods: rotate.methods
        )
        let seed = rotate.seed.map {
            KeptSeed(seed: $0, until: time.advanced(by: Limits.retryWindow))
        }
        let tail = old.tail
        return SessionLayout.reissued(
            old,
            as: id,
            at: time,
            login,
            rotate.client,
            SessionTail(
                parent: tail.parent,
                children: tail.children,
                isUnused: waitsForUse(rotate),
                device: tail.device,
                places: tail.places,
                seed: seed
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
        let mismatch = policy.binding.mismatch(
            of: session,
            agent: agent(of: session),
            client,
            at: time
        )
        .subtracting(.key)
        return policy.binding.action == .refuse && !mismatch.isEmpty ? .bindingMismatch : nil
    }

    private func waitsForUse(_ rotate: RotateSession) -> Bool {
        rotate.grace == RotateSession.untilUsed && !rotate.isLogin && level.has(.safeSessions)
    }

    private func link(from old: SessionView, by rotate: RotateSession) -> SuccessorLink {
        let graceMax = policy(of: old).grace ?? Limits.rotationGrace
        let grace = min(rotate.grace, graceMax, Limits.rotationGrace)
        let graceEndsAt = waitsForUse(rotate) ? .latest : time.advanced(by: grace)
        let canRevealSecret = graceEndsAt > time && !rotate.isLogin
        var login = old.login
        if rotate.methods != nil { login.methods = old.methods }
        return SuccessorLink(
            rotatedSequence: old.sequence,
            handle: rotate.successor,
            sequence: nextSequence,
            graceEndsAt: graceEndsAt,
            login: login,
            predecessor: old.predecessor,
            sealedSecret: canRevealSecret ? rotate.sealedSecret : []
        )
    }

    /// Returns the result for a rotation of an id that has ended. If the id was rotated, a retry of
    /// that rotation gets the existing successor. In the grace period, so does a concurrent request
    /// that proposes a different successor.
    private mutating func outcomeForEndedID(_ rotate: RotateSession, _ old: RecordID) -> Outcome {
        let tombstone = TombstoneView(payload: records.payload(old))
        guard let link = tombstone.link else { return .ended(tombstone.end) }
        guard let next = record(of: link) else { return .ended(.rotated) }
        // A retry presents the successor's own secret, or the key from which its handle follows. So
        // it is answered even after the grace period.
        let digest = SessionLayout.digest(of: records.payload(next))
        let isSeeded =
            rotate.seed != nil && isSession(next)
            && info(of: SessionView(payload: records.payload(next))).origin != nil
        let isRetry =
            link.handle == rotate.successor && (digest == rotate.successorDigest || isSeeded)
        guard isRetry || rotate.seed != nil || link.handle != rotate.successor else {
            return .handleTaken
        }
        guard isRetry || link.graceEndsAt > time, let live = liveSuccessor(of: link) else {
            return .ended(.rotated)
        }
        let view = SessionView(payload: records.payload(live))
        // An old id must not gain rights: it cannot be used for a login, and it does not get its
        // successor if the session has since had a later login or a higher assurance level.
        let isSameLogin = view.login == link.login.limited(to: view.login)
        guard isRetry || !rotate.isLogin && isSameLogin else { return .ended(.rotated) }
        if level.has(.strictRepeats) {
            guard rotate.grace > .zero || link.graceEndsAt <= tombstone.endedAt else {
                return .refused(.idJustReplaced)
            }
            let hasOtherLevel = live == next && rotate.assurance ?? view.assurance != view.assurance
            if hasOtherLevel || rotate.isLogin && !link.sealedSecret.isEmpty { return .handleTaken }
            if !waitsForUse(rotate) {
                endGrace(of: old, by: time.advanced(by: min(rotate.grace, Limits.rotationGrace)))
            }
        }
        return .rotated(
            Rotated(
                info: info(of: view),
                successor: link.handle,
                sealedSecret: link.sealedSecret
            )
        )
    }

    /// Begins the grace period of the previous id, if that has waited for a use of this one.
    mutating func beginGrace(before session: SessionView) {
        guard session.isUnused, let handle = session.predecessor,
            let old = storedRecord(handle, hash: hash(handle)), !isSession(old)
        else { return }
        endGrace(of: old, by: time.advanced(by: policy(of: session).refreshGrace))
    }

    private mutating func endGrace(of record: RecordID, by end: MachineTime) {
        let tombstone = TombstoneView(payload: records.payload(record))
        guard var link = tombstone.link, end < link.graceEndsAt else { return }
        link.graceEndsAt = end
        let payload = tombstone.payload(with: link, tombstone.tail)
        replaceRecord(record, with: payload, deadline: records.deadline(record))
        scheduleErasure(in: record)
    }
}
