// SESSION CREATE: a login. An ended session leaves a tombstone under its handle. Until that
// expires, a retry of the create cannot revive the session.

package import Bytes
package import Keyspace

/// A login. If the client chooses the id, a retry finds the session that the first attempt created.
package struct CreateSession: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var subject: ArraySlice<UInt8>
    /// The idle timeout; zero for none, `nil` for the policy's default.
    package var idle: Milliseconds?
    /// The absolute timeout from now, greater than zero; `nil` for the policy's default.
    package var lifetime: Milliseconds?
    package var fields: [SessionField] = []
    package var ip: ArraySlice<UInt8> = []
    package var agent: ArraySlice<UInt8> = []
    package var device: ArraySlice<UInt8> = []
    /// Authenticator assurance level, 0...255 (NIST uses 1...3).
    package var assurance: UInt8 = 0
    /// Authentication methods (RFC 8176), as the RESP layer writes them.
    package var methods: ArraySlice<UInt8> = []
    package var cap: SubjectCap = .unlimited
    /// The policy's name; empty for `default`.
    package var policy: ArraySlice<UInt8> = []
    /// SHA-256 of the public key of the holder's device.
    package var key: SecretDigest?
    /// The seed of the id, if the handle follows from a request's key. A retry then has the same
    /// handle and another digest, and gets the first seed.
    package var seed: Seed?
    package var refresh: FirstToken?
    /// Whether a guest's fields will follow (`Guest.swift`).
    package var awaitsGuest = false
    /// Whether each refresh needs a proof of `key`.
    package var needsProof = false
    /// Whether SESSION BIND may follow.
    package var isBindable = false
    /// The label of the client's place.
    package var place: [UInt8]?
    /// A digest of the device's id and the subject.
    package var deviceID: UInt64?
    /// The session with which this one ends (`Parents.swift`).
    package var parent: HashedID?
    package var application = ApplicationID.default

    package init(
        handle: SessionHandle,
        digest: SecretDigest,
        subject: ArraySlice<UInt8>,
        idle: Milliseconds? = nil,
        lifetime: Milliseconds? = nil
    ) {
        self.handle = handle
        self.digest = digest
        self.subject = subject
        self.idle = idle
        self.lifetime = lifetime
    }
}

/// The two parts of a session's first refresh token.
package struct FirstToken: Equatable, Sendable {
    package var family: ShortDigest
    package var token: ShortDigest

    package init(family: ShortDigest, token: ShortDigest) {
        (self.family, self.token) = (family, token)
    }
}

/// The maximum number of live sessions of a subject, and what a login does at that limit.
package enum SubjectCap: Equatable, Sendable {
    /// Only `Limits.sessionsPerSubject` applies.
    case unlimited
    case rejectAbove(UInt32)
    /// The sessions with the oldest ids are revoked.
    case evictAbove(UInt32)
}

extension CreateSession {
    /// Whether it describes an authentication of its own. A child otherwise has its parent's.
    var isLogin: Bool { assurance > 0 || !methods.isEmpty }

    var level: ClusterLevel {
        if parent != nil { return .seventh }
        if needsProof || isBindable || place != nil || deviceID != nil { return .fourth }
        return seed == nil && refresh == nil && !awaitsGuest ? .first : .third
    }

    /// At least the size of the command, and of the session's record without its tail. The numbers,
    /// digests and lengths of either take about 250 bytes, and the two lengths of a field up to 5.
    var encodedBytesMax: Int {
        320 + Limits.placeBytes + SessionLayout.variableBytes(of: self) + 8 * fields.count
    }

    func encode(into writer: inout ByteWriter) {
        ScratchWriter.with(capacity: encodedBytesMax) { scratch in
            writeFields(to: &scratch)
            writer.write(raw: scratch.bytes)
        }
    }

    private func writeFields(to writer: inout ScratchWriter) {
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
        guard level >= .third else { return }
        writer.writeOptional(seed) { $0.write($1) }
        writer.writeOptional(refresh) { $0.write($1) }
        let switches: UInt8 = (awaitsGuest ? 1 : 0) | (needsProof ? 2 : 0) | (isBindable ? 4 : 0)
        let parts: UInt8 = (place == nil ? 0 : 8) | (deviceID == nil ? 0 : 16)
        writer.write(switches | parts | (parent == nil ? 0 : 32))
        if let place { writer.writeLengthPrefixed(place[...]) }
        if let deviceID { writer.write(deviceID) }
        if let parent { writer.write(parent) }
    }

    init(from reader: inout ByteReader, at level: ClusterLevel) throws(DecodeError) {
        handle = try reader.readHandle()
        digest = try reader.readDigest()
        subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        idle = try reader.readOptionalDuration()
        lifetime = try reader.readOptionalDuration()
        ip = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        agent = try reader.readLengthPrefixed(limit: Limits.agentBytes)
        device = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        assurance = try reader.readUInt8()
        methods = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        cap = try reader.readCap()
        policy = try reader.readLengthPrefixed(limit: Limits.policyNameBytes)
        key = try reader.readFlag() ? try reader.readDigest() : nil
        fields = try reader.readFields()
        guard level >= .third else { return }
        seed = try reader.readFlag() ? try reader.readSeed() : nil
        refresh = try reader.readFlag() ? try reader.readFirstToken() : nil
        let flags = try reader.readUInt8()
        guard flags < 64 else { throw .unknownTag(flags) }
        (awaitsGuest, needsProof) = (flags & 1 != 0, flags & 2 != 0)
        isBindable = flags & 4 != 0
        if flags & 8 != 0 { place = try reader.readPlace() }
        if flags & 16 != 0 { deviceID = try reader.readUInt64() }
        if flags & 32 != 0 { parent = try reader.readID() }
    }
}

extension StateMachine {
    /// Creates a session. A retry returns the session that the first attempt created, or `ended` if
    /// that session has ended or was rotated.
    mutating func apply(_ create: CreateSession) -> Outcome {
        guard isStorable(create) else { return .refused(.tooLarge) }
        guard create.lifetime != .zero else { return .refused(.zeroLifetime) }
        let handleHash = hash(create.handle)
        if let existing = unexpiredRecord(create.handle, hash: handleHash) {
            return outcomeForExistingHandle(create, existing)
        }
        guard let policy = policies.policy(named: create.policy) else {
            return .refused(.unknownPolicy)
        }
        let missing = policy.missing(in: create)
        guard missing.isEmpty else { return .refused(.bindingValueMissing(missing)) }
        guard policy.idLifetime == nil || create.refresh != nil else {
            return .refused(.refreshTokenRequired)
        }
        guard !records.isFull else { return .refused(.recordLimitReached) }
        let parent = create.parent.flatMap { self.parent($0, of: create) }
        guard parent != nil || create.parent == nil else { return .refused(.noParent) }
        var create = create
        let parentView = parent.map { SessionView(payload: records.payload($0)) }
        let inherited = create.isLogin ? nil : parentView
        if let inherited {
            (create.assurance, create.methods) = (inherited.assurance, inherited.methods)
            guard isStorable(create) else { return .refused(.tooLarge) }
        }
        let subjectHash = hash(create.subject, in: create.application)
        let device = level.has(.replacedLogins) ? create.replacedDevice : nil
        let earlier = device.map { endLostLogins(of: create.subject, hash: subjectHash, on: $0) }
        guard var evicted = enforceCap(for: create, on: device, under: policy, subjectHash) else {
            recordEvent(.limitReached, create)
            return .limitReached
        }
        if let parent { evicted += admit(child: create.handle, to: parent) }
        var view = SessionLayout.session(
            of: create,
            under: policy,
            at: time,
            sequence: nextSequence,
            agent: retainAgent(create.agent, for: create.application),
            parent: parentView,
            loggedInAt: inherited?.loggedInAt,
            rivals: earlier.map { challenge($0, by: create.handle) }
        )
        let record = insertRecord(view.payload, deadline: view.timer)
        sessions.insert(record, hash: handleHash)
        subjects.append(record, subject: create.subject, hash: subjectHash, in: records)
        nextSequence += 1
        counters.created &+= 1
        recordEvent(.created, create)
        if let device = create.deviceID { view = recognizeDevice(device, of: record) }
        return .created(loginInfo(of: view, for: create), evicted: evicted)
    }

    /// Returns the result of a create whose handle is in use: by the first attempt of the same
    /// request, or by another session.
    private func outcomeForExistingHandle(_ create: CreateSession, _ record: RecordID) -> Outcome {
        let payload = records.payload(record)
        guard create.seed != nil || SessionLayout.digest(of: payload) == create.digest,
            ApplicationID(ofRecord: payload) == create.application
        else {
            return .handleTaken
        }
        guard records.kind(record) == .session else {
            return .ended(TombstoneView(payload: payload).end)
        }
        let view = SessionView(payload: payload)
        guard view.subject == create.subject else { return .handleTaken }
        if level.has(.strictRepeats), create.seed == nil, view.hasOtherRules(than: create) {
            return .handleTaken
        }
        return .created(loginInfo(of: view, for: create), evicted: 0)
    }

    private func loginInfo(of session: SessionView, for create: CreateSession) -> SessionInfo {
        var info = info(of: session)
        // A child is on its parent's device, but has learned nothing new about it.
        if !session.isChild || create.deviceID != nil { info.device = session.loginDevice }
        return info
    }

    /// Describes a session to the request that has issued its id, or to a retry. The seed is
    /// `seed`, or else the stored one while it lasts.
    func info(of session: SessionView, seed: Seed? = nil) -> SessionInfo {
        var info = session.info
        let kept = session.seed.flatMap { $0.until > time ? $0.seed : nil }
        info.origin = (seed ?? kept).map { IDOrigin(seed: $0, digest: session.digest) }
        return info
    }

    private func isStorable(_ create: CreateSession) -> Bool {
        create.subject.count <= Limits.subjectBytes
            && create.fields.count <= Limits.fields
            && SessionLayout.variableBytes(of: create) <= Limits.sessionBytes
    }

    private mutating func recordEvent(_ kind: SessionEvent.Kind, _ create: CreateSession) {
        var event = SessionEvent(kind, create.handle, at: time)
        (event.owner, event.subject) = (EventOwner(create.application), create.subject)
        event.ip = create.ip
        events.append(event)
    }

    /// Applies the subject's session limit. Returns the number of evicted sessions, or `nil` if the
    /// login is rejected. Children, and all but one session of a device, count only toward
    /// `Limits.sessionsPerSubject`.
    private mutating func enforceCap(
        for create: CreateSession,
        on device: UInt64?,
        under policy: SessionPolicy,
        _ subjectHash: UInt32
    ) -> Int? {
        var own = policy.countsOwnSessions ? policy.cap : .unlimited
        var all = policy.countsOwnSessions ? create.cap : create.cap.stricter(policy.cap)
        if create.parent != nil { (own, all) = (.unlimited, .unlimited) }
        let lowest = min(own.sessionsMax, all.sessionsMax)
        guard lowest > 0 else { return nil }
        let listed = subjects.sessions(of: create.subject, hash: subjectHash, in: records)
        // The list may include expired sessions, so its length is an upper bound.
        guard listed.count >= lowest else { return 0 }
        var live = liveSessions(of: create.subject, hash: subjectHash)
        records.steps &+= live.count * Steps.reference
        let total = live.count
        live.removeAll { record in
            let session = SessionView(payload: records.payload(record))
            return session.isChild || device != nil && session.ownDevice == device
                || rivals(of: session).contains { $0.session.sequence < session.sequence }
        }
        var evicted: [RecordID] = []
        if own != .unlimited {
            let isDefault = policy.name == SessionPolicy.builtIn.name
            let same = live.filter {
                let name = SessionView(payload: records.payload($0)).policy
                return name == policy.name || name.isEmpty && isDefault
            }
            guard let oldest = excess(of: same, over: own) else { return nil }
            evicted = oldest
            live.removeAll(where: Set(oldest).contains)
        }
        guard let others = excess(of: live, over: all),
            total - evicted.count - others.count < Limits.sessionsPerSubject
        else { return nil }
        return evict(evicted + others)
    }

    /// Ends sessions for a limit, and returns their number.
    mutating func evict(_ sessions: [RecordID]) -> Int {
        let note = RevocationReason.evicted.note
        for record in sessions where isSession(record) {
            let session = SessionView(payload: records.payload(record))
            revoke(record, note, at: time)
            endRivals(of: session, note) { _ in true }
        }
        counters.evicted &+= UInt64(sessions.count)
        return sessions.count
    }

    /// Returns the sessions that must end before one more fits; `nil` if the cap ends none.
    private func excess(of live: [RecordID], over cap: SubjectCap)
        -> [RecordID]?
    {
        let excess = live.count - cap.sessionsMax + 1
        guard excess > 0 else { return [] }
        guard case .evictAbove = cap else { return nil }
        // The list is in the order of the ids, except that a refresh keeps its session's place.
        var oldest = live.map { (record: $0, session: SessionView(payload: records.payload($0))) }
        if oldest.contains(where: \.session.hasRefreshTokens) {
            oldest.sort { $0.session.issuedAt < $1.session.issuedAt }
        }
        return oldest.prefix(excess).map(\.record)
    }
}

extension SessionView {
    /// Whether a login with this session's id asks for other rules. Timeouts cannot tell: a renewal
    /// changes them. A login with `REQ` needs no check, because its id follows from its arguments.
    fileprivate func hasOtherRules(than create: CreateSession) -> Bool {
        create.policy != policy || create.assurance != assurance && (create.isLogin || !isChild)
            || create.key != bindingRecord.key?.hash || (create.refresh != nil) != hasRefreshTokens
            || (create.parent != nil) != isChild
    }
}
