// SESSION REFRESH. A session with refresh tokens has a short-lived id, and a token that gets the
// next pair of id and token (RFC 9700 4.14). Its handle stays, and it leaves no further record.
//
// All tokens of a session share one part, the family. So a token of the family that is neither the
// current nor the previous one is known to be old, without a record for each.
//
//     presented   the last refresh                    result
//     current                                         a new pair
//     previous    is in its grace period              the same pair again, by its seed
//     previous    has not arrived: its id is unused   a new pair; the unused one ends
//     previous    has arrived                         theft
//     older                                           theft
//     unknown     is from before a restore            the session ends: the token may be newer
//
// The last four rows destroy something, and a request that was stuck in a paused node looks the
// same. So a tentative request only reports that it is such a case (`Dispatcher+Presence`).
//
// Processes that share one pair can be suspended at any moment, so the same rows also fit a slow
// process. Such a client sends the time of the newest pair that it knows. It is then warned instead
// of being taken for a thief, and ends an unused pair only if it has named that pair's time.
//
// A refresh with a level or with methods is a new login. The previous token may have been stolen
// before it, so that token gets the earlier login back unless it comes with a login of its own.
//
// A refresh must never extend the absolute timeout, or give an old token or id more rights.

package import Bytes
package import Keyspace

package struct RefreshSession: Equatable, Sendable {
    package var handle: SessionHandle
    /// The two parts of the presented token.
    package var family: ShortDigest
    package var token: ShortDigest
    /// The new pair, which follows from `seed` and the presented token.
    package var nextID: SecretDigest
    package var nextToken: ShortDigest
    package var seed: Seed
    package var client = ClientInfo()
    /// SHA-256 of the public key that has signed the presented token.
    package var key: SecretDigest?
    /// The level and the methods of a new login; `nil` to keep the old ones.
    package var assurance: UInt8?
    package var methods: ArraySlice<UInt8>?
    /// Whether the client may have given the request up.
    package var isTentative = false
    /// When the newest pair that the client knows was issued.
    package var knownIssue: MachineTime?

    var isLogin: Bool { assurance != nil || methods != nil }

    /// Returns why this request must not yet end the session or its newest pair.
    fileprivate func warning(isTheft: Bool, _ session: SessionView) -> Refusal? {
        guard let knownIssue else { return isTentative ? .unconfirmed : nil }
        if isTheft { return .tokenOutdated }
        return knownIssue == session.issuedAt ? nil : .pairPending(session.issuedAt)
    }

    package init(
        handle: SessionHandle,
        family: ShortDigest,
        token: ShortDigest,
        nextID: SecretDigest,
        nextToken: ShortDigest,
        seed: Seed
    ) {
        (self.handle, self.family, self.token) = (handle, family, token)
        (self.nextID, self.nextToken, self.seed) = (nextID, nextToken, seed)
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(family)
        writer.write(token)
        writer.write(nextID)
        writer.write(nextToken)
        writer.write(seed)
        writer.write(client)
        writer.writeOptional(key) { $0.write($1) }
        writer.writeOptional(assurance) { $0.write($1) }
        writer.writeOptional(methods) { $0.writeLengthPrefixed($1) }
        let parts: UInt8 = (knownIssue == nil ? 0 : 2) | (client.place == nil ? 0 : 4)
        writer.write(parts | (isTentative ? 1 : 0))
        if let knownIssue { writer.writeVarint(knownIssue.millisecondsSince1970) }
        if let place = client.place { writer.writeLengthPrefixed(place[...]) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        handle = try reader.readHandle()
        family = try reader.readShortDigest()
        token = try reader.readShortDigest()
        nextID = try reader.readDigest()
        nextToken = try reader.readShortDigest()
        seed = try reader.readSeed()
        client = try reader.readClient()
        key = try reader.readFlag() ? try reader.readDigest() : nil
        assurance = try reader.readFlag() ? try reader.readUInt8() : nil
        methods = try reader.readOptionalLabel()
        let flags = try reader.readUInt8()
        guard flags < 8 else { throw .unknownTag(flags) }
        isTentative = flags & 1 != 0
        if flags & 2 != 0 { knownIssue = try reader.readTime() }
        if flags & 4 != 0 { client.place = try reader.readPlace() }
    }
}

extension SessionView {
    /// Returns when the current or the previous id ends; `nil` without refresh tokens.
    func end(ofID id: SecretDigest) -> MachineTime? {
        tokens.map { id == digest ? $0.idEndsAt : $0.previousIDEndsAt }
    }

    /// When the current id ends at the latest; `nil` without refresh tokens.
    package var idExpiresAt: MachineTime? { tokens.map { min($0.idEndsAt, deadline) } }
}

extension StateMachine {
    mutating func apply(_ refresh: RefreshSession) -> Outcome {
        guard let record = unexpiredRecord(refresh.handle, family: refresh.family) else {
            return .sessionNotFound
        }
        let payload = records.payload(record)
        guard records.kind(record) == .session else {
            _ = apply([Misuse(handle: refresh.handle, kind: .afterEnd, ip: refresh.client.ip)])
            return .notRefreshed(TombstoneView(payload: payload).status)
        }
        var session = SessionView(payload: payload)
        guard let tokens = session.tokens else { return .sessionNotFound }
        // Without its key a token is harmless, so even an old one need not end the session.
        if tokens.needsProof, refresh.key != session.bindingRecord.key?.hash {
            recordEvent(.key, in: record, ip: refresh.client.ip)
            return .notRefreshed(.mismatch(session, .key, .refuse))
        }
        let isRepeat = refresh.token != tokens.current
        let isInGrace = session.seed.map { $0.until > time } ?? false
        let isPrevious = refresh.token == tokens.previous
        if isRepeat, !(isPrevious && isInGrace) {
            let isTheft = !isPrevious || tokens.isUsed
            if let refusal = refresh.warning(isTheft: isTheft, session) { return .refused(refusal) }
            if !isPrevious, session.issuedAt <= signals.restoredAt {
                revoke(record, .restore, at: time)
                return .notRefreshed(TombstoneView(payload: records.payload(record)).status)
            }
            if isTheft { return reportTheft(in: record, refresh) }
        }
        if let refusal = checkBinding(of: record, refresh) { return refusal }
        // The check may have recorded an event in the session.
        session = SessionView(payload: records.payload(record))
        if isRepeat, isInGrace {
            // Another kind of refresh has just replaced the token. Its pair is not the answer, and
            // a second pair would end the one that the phone is about to store.
            let isSame =
                refresh.isLogin == tokens.isLogin
                && refresh.assurance ?? session.assurance == session.assurance
                && refresh.methods ?? session.methods == session.methods
            return isSame ? refreshed(session) : .refused(.tokenJustReplaced)
        }
        guard refresh.knownIssue == nil || time > session.issuedAt else {
            return .refused(.tokenJustReplaced)
        }
        var next = withNewPair(session, tokens, by: refresh, isRepeat: isRepeat)
        // A new address, user agent or list of methods may push the session over its size limit.
        guard next.isWithinSizeLimit else { return .refused(.tooLarge) }
        if session.hasRivals {
            var tail = next.tail
            tail.rivals = settleRivals(of: session)
            next = next.with(tail)
        }
        if refresh.isLogin { disownChildren(of: session) }
        store(retainingAgent(of: noting(refresh, of: session, in: next)), in: record)
        if refresh.assurance != nil { raiseDevice(of: next) }
        agents.release(of: session, in: &keyspace)
        if refresh.key != nil {
            _ = changeBinding(of: record) { binding, time in
                if binding.key?.hash == refresh.key { binding.key?.provenAt = time }
                return .ok
            }
        }
        counters.rotated &+= 1
        if refresh.isLogin || time.duration(since: session.issuedAt) >= Limits.reportInterval {
            let reason = refresh.isLogin ? "login" : "refresh"
            report(.renewed, of: session, reason.utf8, refresh.client.ip)
        }
        return refreshed(next, seed: refresh.seed)
    }

    func refreshed(_ session: SessionView, seed: Seed? = nil) -> Outcome {
        var info = info(of: session, seed: seed)
        info.issuedAt = session.issuedAt
        // A browser would refresh a shorter cookie with every request.
        let end = session.countsUses ? session.tokens?.idEndsAt : info.idExpiresAt
        info.idExpiresIn = (end ?? time).duration(since: time)
        return .refreshed(info)
    }

    private func withNewPair(
        _ session: SessionView,
        _ old: RefreshTokens,
        by refresh: RefreshSession,
        isRepeat: Bool
    ) -> SessionView {
        let policy = policy(of: session)
        let graceEndsAt = time.advanced(by: policy.refreshGrace)
        var tail = session.tail
        var tokens = old
        // The login that belongs to the presented token.
        var login = session.login
        login.methods = session.methods
        if isRepeat {
            login = tail.earlierLogin ?? login
        } else {
            tokens.previous = old.current
            tokens.previousID = ShortDigest(session.digest)
            tokens.previousIDEndsAt = min(old.idEndsAt, graceEndsAt)
            tokens.isReported = false
        }
        tokens.current = refresh.nextToken
        let life = old.isForBrowser ? session.cookieLifetime : policy.idLifetime(idle: session.idle)
        tokens.idEndsAt = time.advanced(by: life)
        (tokens.isUsed, tokens.isLogin) = (false, refresh.isLogin)
        tail.earlierLogin = refresh.isLogin ? login : nil
        var client: ClientInfo?
        if refresh.isLogin {
            // The previous id must not share in the new login.
            tokens.previousIDEndsAt = .zero
            login.assurance = refresh.assurance ?? login.assurance
            login.methods = refresh.methods ?? login.methods
            login.at = time
            client = ClientInfo(
                ip: refresh.client.ip.isEmpty ? session.ip : refresh.client.ip,
                agent: refresh.client.agent.isEmpty ? agent(of: session) : refresh.client.agent
            )
        }
        if level.has(.incidents) {
            let address = refresh.client.ip.prefix(Limits.refreshAddressBytes)
            tail.refreshedFrom = address == client?.ip ?? session.ip ? nil : address
        }
        tail.tokens = tokens
        tail.seed = graceEndsAt > time ? KeptSeed(seed: refresh.seed, until: graceEndsAt) : nil
        let id = NewID(handle: session.handle, digest: refresh.nextID, sequence: session.sequence)
        return SessionLayout.reissued(session, as: id, at: time, login, client, tail)
    }

    /// Checks the client as a validation does, except that each refresh needs its own proof of the
    /// device key. Returns `nil` if the refresh may continue.
    private mutating func checkBinding(of record: RecordID, _ refresh: RefreshSession) -> Outcome? {
        let session = SessionView(payload: records.payload(record))
        let policy = policy(of: session)
        var mismatch = policy.binding.mismatch(
            of: session,
            agent: agent(of: session),
            refresh.client,
            at: time
        )
        mismatch.remove(.key)
        // A new login moves the session to its client.
        if refresh.isLogin, policy.binding.action != .refuse {
            mismatch.formIntersection(policy.missing(in: refresh.client))
        }
        if policy.binding.proofEvery != nil || refresh.key != nil,
            refresh.key == nil || refresh.key != session.bindingRecord.key?.hash
        {
            mismatch.insert(.key)
        }
        guard !mismatch.isEmpty else { return nil }
        _ = apply([Misuse(handle: session.handle, kind: .mismatch(mismatch), ip: refresh.client.ip)]
        )
        guard policy.binding.action != .warn else { return nil }
        return .notRefreshed(.mismatch(session, mismatch, policy.binding.action))
    }

    /// Handles an old token. Two parties have had the session's tokens, and either may be the
    /// thief.
    private mutating func reportTheft(in record: RecordID, _ refresh: RefreshSession) -> Outcome {
        let session = SessionView(payload: records.payload(record))
        let reuse = policy(of: session).reuse
        let ends = reuse == .end || reuse == .tokens && level.has(.safeSessions)
        var tail = session.tail
        if ends || tail.tokens?.isReported == false {
            var event = SessionEvent(.usedAfterEnd, of: session, at: time)
            (event.reason, event.ip) = (ArraySlice("refreshed".utf8), refresh.client.ip)
            event.incident = incident(
                in: session,
                other: tail.refreshedFrom ?? session.ip,
                ends: ends
            )
            events.append(event)
        }
        if ends {
            revoke(record, RevocationReason.reused.note, at: time)
        } else {
            tail.tokens?.isReported = true
            store(session.with(tail), in: record)
        }
        return .tokenReused
    }

    mutating func report(
        _ kind: SessionEvent.Kind,
        of session: SessionView,
        _ reason: some Sequence<UInt8>,
        _ ip: ArraySlice<UInt8>
    ) {
        var event = SessionEvent(kind, of: session, at: time)
        (event.reason, event.ip) = (ArraySlice(reason), ip)
        events.append(event)
    }
}
