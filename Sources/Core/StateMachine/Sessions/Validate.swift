// SESSION VALIDATE. Expiry is always decided by machine time, the latest timestamp applied from the
// log.
//
// `validate` also takes the leader's clock, `now`, which may be ahead of machine time while the
// group is idle. `now` never affects the status, only what the caller must append to the log before
// replying (`FollowUp`). If a deadline has passed by `now` alone, the leader logs the time and
// validates again. If it reported the expiry without logging it, a later leader with a slower clock
// could accept the id again.

package import Bytes
package import Keyspace

/// A presented session id, and the purpose of its validation.
package struct ValidateSession: Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var purpose: ValidatePurpose
    /// The client that presented the id.
    package var client: ClientInfo
    /// Whether the client may have given the request up (`Dispatcher+Presence`).
    package var isTentative: Bool

    @inline(__always)
    package init(
        handle: SessionHandle,
        digest: SecretDigest,
        purpose: ValidatePurpose,
        client: ClientInfo = ClientInfo(),
        isTentative: Bool = false
    ) {
        self.handle = handle
        self.digest = digest
        self.purpose = purpose
        self.client = client
        self.isTentative = isTentative
    }

    /// The request to repeat once its follow-up entry is applied, so that the use is not logged
    /// twice.
    package var withoutCountingUse: ValidateSession {
        var request = self
        if purpose == .use { request.purpose = .peek }
        return request
    }

    @inline(__always)
    fileprivate func belongsIntoBatch(_ view: SessionView, _ now: MachineTime) -> Bool {
        purpose == .use && view.touchRule.isWorthLogging(lastTouch: view.lastTouch, now: now)
            && view.countsUses
    }

    fileprivate var afterEnd: FollowUp { misuse(.afterEnd) }

    /// Returns the follow-up for a misuse, which is logged only if the purpose is `use`.
    fileprivate func misuse(_ kind: Misuse.Kind) -> FollowUp {
        guard purpose == .use else { return .answer }
        return .logMisuse(Misuse(handle: handle, kind: kind, ip: client.ip))
    }
}

extension StateMachine {
    /// Returns the status of a session id.
    ///
    /// A wrong digest returns `unknown`: a caller without the secret must not learn that the handle
    /// exists.
    package func validate(_ request: ValidateSession, now: MachineTime) -> Validation {
        guard let record = storedRecord(request.handle, hash: hash(request.handle)),
            let payload = visiblePayload(record),
            Self.isID(request.digest, of: payload)
        else { return .unknown }
        // The leader's clock may be behind machine time, which a previous leader may have set. The
        // follow-up entry would be applied at the later of the two.
        let now = max(now, time)
        guard payload.first == RecordKind.tombstone.rawValue else {
            return validate(SessionView(payload: payload), request, now)
        }
        let tombstone = TombstoneView(payload: payload)
        if let validation = validate(successorOf: tombstone, request, now) { return validation }
        let followUp = followUp(tombstone, request, now)
        if case .logMisuse = followUp, request.isTentative, tombstone.end == .rotated {
            return Validation(status: tombstone.status, followUp: .answer, isUnconfirmed: true)
        }
        return Validation(status: tombstone.status, followUp: followUp)
    }

    /// Guesses whether `validate` would ask for a touch, for a fraction of its cost.
    package func isTouchDue(for request: ValidateSession, now: MachineTime) -> Bool {
        guard request.purpose == .use,
            let record = storedRecord(request.handle, hash: hash(request.handle)),
            let payload = visiblePayload(record), payload.first != RecordKind.tombstone.rawValue
        else { return false }
        let view = SessionView(payload: payload)
        return view.touchRule.isTouchDue(lastTouch: view.lastTouch, now: now) && view.countsUses
    }

    /// Returns what to log when the id of a live session is presented.
    private func followUp(_ view: SessionView, _ request: ValidateSession, _ now: MachineTime)
        -> FollowUp
    {
        if view.hasRefreshTokens, let tokens = view.tokens {
            guard view.end(ofID: request.digest) ?? .zero > now else { return .logTime }
            let isFirst = !tokens.isUsed && request.digest == view.digest
            if isFirst, request.purpose == .use { return .logFirstUse }
            guard tokens.isForBrowser else { return .answer }
        }
        guard request.purpose == .use else { return .answer }
        if view.isUnused, request.digest == view.digest { return .logFirstUse }
        let isDue = view.touchRule.isTouchDue(lastTouch: view.lastTouch, now: now)
        return isDue ? .logTouch : .answer
    }

    /// Returns what to log when the id of an ended session is presented.
    private func followUp(
        _ tombstone: TombstoneView,
        _ request: ValidateSession,
        _ now: MachineTime
    ) -> FollowUp {
        // Only the first use after the end is logged.
        guard !tombstone.isReported else { return .answer }
        // A rotated id in its grace period is not misused, even if its successor has ended.
        guard isExcused(tombstone, at: time) else { return request.afterEnd }
        return isExcused(tombstone, at: now) ? .answer : .logTime
    }

    /// Checks a session's deadline. Then checks that the client has the address, user agent and
    /// device key to which the policy binds the session.
    private func validate(_ view: SessionView, _ request: ValidateSession, _ now: MachineTime)
        -> Validation
    {
        let deadline = view.deadline
        guard deadline > time else {
            // The timer wheel has not ended this session yet. Reply as if it had: the tombstone
            // would last for `expiredGrace`.
            let isForgotten = deadline.advanced(by: Limits.expiredGrace) <= time
            return isForgotten ? .unknown : Validation(status: .expired, followUp: request.afterEnd)
        }
        let isAlive = effectiveDeadline(of: view) > now
        let idEnd = view.hasRefreshTokens ? view.end(ofID: request.digest) : nil
        if let idEnd, idEnd <= time {
            // A refresh helps only if the session has not expired by the leader's clock too.
            return Validation(
                status: .expired,
                followUp: isAlive ? .answer : .logTime,
                canRefresh: isAlive
            )
        }
        let requiredFollowUp = isAlive ? followUp(view, request, now) : .logTime
        let mustBeLogged = if case .answer = requiredFollowUp { false } else { true }
        // A function, because returning a variable would copy it.
        @inline(__always) func valid() -> Validation {
            Validation(
                status: .valid(view),
                followUp: requiredFollowUp,
                mustBeLogged: mustBeLogged,
                idExpiresAt: idEnd.map { min($0, deadline) },
                unloggedUse: !mustBeLogged && request.belongsIntoBatch(view, now) ? now : nil
            )
        }
        guard request.purpose != .read, !policies.all.isEmpty,
            let policy = policies.record(for: view)?.policy
        else { return valid() }
        var validation = valid()
        if idEnd == nil {
            validation.rotatesAt = policy.rotateAfter.map { view.issuedAt.advanced(by: $0) }
        }
        let binding = policy.binding
        if binding.action != .warn { validation.validUntil = binding.proofEnd(of: view) }
        // The proof of the device key has expired by the leader's clock, but not by machine time.
        if let end = binding.proofEnd(of: view), end > time, end <= now {
            validation.followUp = .logTime
            validation.mustBeLogged = true
        }
        let mismatch = binding.mismatch(of: view, agent: agent(of: view), request.client, at: time)
        guard !mismatch.isEmpty else {
            if policy.hasPlaces { validation.addPlace(of: request, view, now) }
            return validation
        }
        let report = view.isReportDue(at: now) ? request.misuse(.mismatch(mismatch)) : .answer
        // `logTime` takes precedence over the report: the validation is repeated afterwards.
        if binding.action == .warn {
            validation.toleratedMismatch = mismatch
            // The report may replace a touch, because applying it also touches the session.
            if report != .answer, validation.followUp != .logTime,
                validation.followUp != .logFirstUse
            {
                validation.followUp = report
            }
            if policy.hasPlaces { validation.addPlace(of: request, view, now) }
        } else {
            validation.status = .mismatch(view, mismatch, binding.action)
            (validation.mustBeLogged, validation.unloggedUse) = (false, nil)
            // A rejected id does not count as a use: it extends no timeout.
            if validation.followUp != .logTime { validation.followUp = report }
        }
        return validation
    }

    /// Validates a rotated id against its successor. Returns `nil` if the grace period has expired
    /// or there is no live successor.
    private func validate(
        successorOf tombstone: TombstoneView,
        _ request: ValidateSession,
        _ now: MachineTime
    )
        -> Validation?
    {
        guard let link = tombstone.link, link.graceEndsAt > time,
            let end = successor(of: link), let session = liveView(end.record)
        else { return nil }
        var validation = validate(session, request, now)
        // A grace period in the chain has expired by the leader's clock, but not by machine time.
        if end.graceEndsAt <= now {
            validation.followUp = .logTime
            validation.mustBeLogged = true
        }
        validation.oldIDLogin = end.login
        // A step-up clears an alert only for the new id.
        if policy(of: session).hasPlaces, let alert = session.placeAlert(since: end.login.at) {
            validation.placeAlert = alert
        }
        if end.graceEndsAt < validation.validUntil ?? .latest {
            validation.validUntil = end.graceEndsAt
        }
        return validation
    }
}

package enum ValidatePurpose: Equatable, Sendable {
    /// A request from the session's holder; restarts the idle timeout.
    case use
    /// A check that neither restarts the idle timeout nor records a misuse (NOTOUCH).
    case peek
    /// The application reads the session's data. The id is not presented by a client, so its
    /// binding is not checked.
    case read
}

/// The result of a validation, and what to log before returning it.
package struct Validation: Sendable {
    package var status: SessionStatus
    package var followUp: FollowUp
    /// Whether the reply depends on the follow-up entry: without it, an expired id could be
    /// accepted, or the session could end early. If `false`, a leader that cannot append replies
    /// anyway.
    package var mustBeLogged = false
    /// The login of the presented id if that id has been rotated; it caps the id's rights. The
    /// holder should be given the successor id.
    package var oldIDLogin: Login?
    /// The properties that do not match the session's binding, if the policy only warns.
    package var toleratedMismatch: Mismatch?
    /// When the policy requires a new id.
    package var rotatesAt: MachineTime?
    /// When the presented id ends, if the session has refresh tokens.
    package var idExpiresAt: MachineTime?
    /// When the grace period of a rotated id, or the proof of the device key, ends.
    package var validUntil: MachineTime?
    /// Whether only the id has expired, so that a refresh would help.
    package var canRefresh = false
    /// Whether the request is tentative, and would count as the reuse of a rotated id.
    package var isUnconfirmed = false
    package var placeAlert: PlaceAlert?
    /// The time of a use that needs no touch yet, but belongs into a batch of `Uses`.
    package var unloggedUse: MachineTime?

    package static var unknown: Validation { Validation(status: .unknown, followUp: .answer) }

    @inline(__always)
    fileprivate mutating func addPlace(
        of request: ValidateSession,
        _ view: SessionView,
        _ now: MachineTime
    ) {
        let check = view.checkPlace(label: request.client.place, ip: request.client.ip, at: now)
        placeAlert = check.alert
        guard check.isVisitDue, request.purpose == .use, followUp != .logTime else { return }
        followUp = .logVisit(and: followUp)
    }
}

package enum SessionStatus: Equatable, Sendable {
    case valid(SessionView)
    /// Ended by a timeout, up to `Limits.expiredGrace` ago.
    case expired
    /// The session was revoked, or the id was rotated and no longer leads to a live session.
    case revoked(TombstoneView)
    /// The session is alive, and the presented properties do not match its binding.
    case mismatch(SessionView, Mismatch, Binding.Action)
    /// There is no such session, or the secret is wrong.
    case unknown
}

/// What the leader does before it replies to a validation.
package enum FollowUp: Equatable, Sendable {
    /// Reply now.
    case answer
    /// Log a touch of this session, then reply.
    case logTouch
    /// Log that a new id has arrived, then reply.
    case logFirstUse
    /// A deadline (of the session, a grace period or a key proof) has passed by the leader's clock
    /// but not by machine time: log the time and validate again.
    case logTime
    /// Log the misuse of the id, then reply.
    case logMisuse(Misuse)
    /// Log a `Visit`, besides any of the above except the time.
    indirect case logVisit(and: FollowUp)
}
