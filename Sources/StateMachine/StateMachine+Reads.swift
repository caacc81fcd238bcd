// Read-only queries of the state machine. Expiry is always decided by machine time, the latest
// timestamp applied from the log.
//
// `validate` also takes the leader's clock, `now`, which may be ahead of machine time while the
// group is idle. `now` never affects the status, only what the caller must append to the log before
// replying (`FollowUp`). If a deadline has passed by `now` alone, the leader logs the time and
// validates again. If it reported the expiry without logging it, a later leader with a slower clock
// could accept the id again.

package import Bytes

extension StateMachine {
    // MARK: Validation

    /// Returns the status of a session id that `client` presented.
    ///
    /// A wrong digest returns `unknown`: a caller without the secret must not learn that the handle
    /// exists.
    package func validate(
        _ handle: SessionHandle,
        _ digest: SecretDigest,
        now: MachineTime,
        purpose: ValidatePurpose,
        client: ClientInfo = ClientInfo()
    ) -> Validation {
        guard let record = storedRecord(handle, hash: hash(handle)),
            let payload = visiblePayload(record),
            SessionLayout.digest(of: payload) == digest
        else { return .unknown }
        // The leader's clock may be behind machine time, which a previous leader may have set. The
        // follow-up entry would be applied at the later of the two.
        let request = ValidationRequest(
            handle: handle,
            now: max(now, time),
            purpose: purpose,
            client: client
        )
        guard payload.first == RecordKind.tombstone.rawValue else {
            return validate(SessionView(payload: payload), request)
        }
        let tombstone = TombstoneView(payload: payload)
        if let validation = validate(successorOf: tombstone, request) { return validation }
        return Validation(
            status: tombstone.end == .expired ? .expired : .revoked(tombstone),
            followUp: followUp(tombstone, request)
        )
    }

    /// Returns what to log when the id of a live session is presented.
    private func followUp(_ view: SessionView, _ request: ValidationRequest) -> FollowUp {
        guard view.deadline > request.now else { return .logTime }
        guard request.purpose == .use, let idle = view.idle else { return .answer }
        let isDue = TouchRule.isTouchDue(lastTouch: view.lastTouch, idle: idle, now: request.now)
        return isDue ? .logTouch : .answer
    }

    /// Returns what to log when the id of an ended session is presented.
    private func followUp(_ tombstone: TombstoneView, _ request: ValidationRequest) -> FollowUp {
        // Only the first use after the end is logged.
        guard !tombstone.isReported else { return .answer }
        // A rotated id in its grace period is not misused, even if its successor has ended.
        guard tombstone.isInGrace(at: time) else { return request.afterEnd }
        return tombstone.isInGrace(at: request.now) ? .answer : .logTime
    }

    /// The arguments of one validation.
    private struct ValidationRequest {
        var handle: SessionHandle
        var now: MachineTime
        var purpose: ValidatePurpose
        var client: ClientInfo

        /// The follow-up if the session has ended.
        var afterEnd: FollowUp { misuse(.afterEnd) }

        /// Returns the follow-up for a misuse, which is logged only if the purpose is `use`.
        func misuse(_ kind: Misuse.Kind) -> FollowUp {
            guard purpose == .use else { return .answer }
            return .logMisuse(Misuse(handle: handle, kind: kind, ip: client.ip))
        }
    }

    /// Checks a session's deadline. Then checks that the client has the address, user agent and
    /// device key to which the policy binds the session.
    private func validate(_ view: SessionView, _ request: ValidationRequest) -> Validation {
        guard view.deadline > time else {
            // The timer wheel has not ended this session yet. Reply as if it had: the tombstone
            // would last for `expiredGrace`.
            let isForgotten = view.deadline.advanced(by: Limits.expiredGrace) <= time
            return isForgotten ? .unknown : Validation(status: .expired, followUp: request.afterEnd)
        }
        let requiredFollowUp = followUp(view, request)
        var validation = Validation(status: .valid(view), followUp: requiredFollowUp)
        validation.mustBeLogged = requiredFollowUp != .answer
        guard request.purpose != .read, let policy = policies.record(for: view)?.policy else {
            return validation
        }
        validation.rotatesAt = policy.rotateAfter.map { view.issuedAt.advanced(by: $0) }
        let binding = policy.binding
        // The proof of the device key has expired by the leader's clock, but not by machine time.
        if let end = binding.proofEnd(of: view), end > time, end <= request.now {
            validation.followUp = .logTime
            validation.mustBeLogged = true
        }
        let mismatch = binding.mismatch(of: view, request.client, at: time)
        guard !mismatch.isEmpty else { return validation }
        let report =
            view.isReportDue(at: request.now)
            ? request.misuse(.mismatch(mismatch)) : FollowUp.answer
        // `logTime` takes precedence over the report: the validation is repeated afterwards.
        if binding.action == .warn {
            validation.toleratedMismatch = mismatch
            // The report may replace a touch, because applying it also touches the session.
            if report != .answer, validation.followUp != .logTime { validation.followUp = report }
        } else {
            validation.status = .mismatch(view, mismatch, binding.action)
            validation.mustBeLogged = false
            // A rejected id does not count as a use: it extends no timeout.
            if validation.followUp != .logTime { validation.followUp = report }
        }
        return validation
    }

    /// Validates a rotated id against its successor. Returns `nil` if the grace period has expired
    /// or there is no live successor.
    private func validate(successorOf tombstone: TombstoneView, _ request: ValidationRequest)
        -> Validation?
    {
        guard let link = tombstone.link, link.graceEndsAt > time,
            let end = successor(of: link), let session = liveView(end.record)
        else { return nil }
        var validation = validate(session, request)
        // A grace period in the chain has expired by the leader's clock, but not by machine time.
        if end.graceEndsAt <= request.now {
            validation.followUp = .logTime
            validation.mustBeLogged = true
        }
        validation.oldIDLogin = end.login
        return validation
    }

    // MARK: Sessions, users, policies and events

    /// Returns a live session by its handle, for callers that need no secret; `nil` if there is
    /// none.
    package func session(_ handle: SessionHandle) -> SessionView? {
        storedRecord(handle, hash: hash(handle)).flatMap { liveView($0) }
    }

    /// Returns the subject's live sessions, in the order in which their ids were issued.
    package func list(_ subject: ArraySlice<UInt8>) -> [SessionView] {
        subjects.sessions(of: subject, hash: hash(subject), in: records)
            .compactMap { liveView($0) }
    }

    /// Whether the group has never had a session and currently stores no values.
    package var isUnused: Bool { nextSequence == 1 && records.count == 0 }

    /// All users, sorted by name.
    package var userList: [User] { users.all }

    /// Whether a node serves only local clients until the first user is added.
    package var isClosed: Bool { users.isClosed }

    /// All policies that were set or whose sessions were ended, sorted by name.
    package var policyList: [SessionPolicy] { policies.all.map(\.policy) }

    /// Returns up to `Limits.eventsPerRead` events after `id`, oldest first; if `id` is `nil`,
    /// starts at the oldest retained event. Includes cluster events only if `includesAdminEvents`
    /// is set. Returns `nil` if requested events were dropped, or if `id` is ahead of this group's
    /// events.
    package func events(
        after id: EventID?,
        limit: Int,
        includesAdminEvents: Bool = false
    ) -> [SessionEvent]? {
        events.events(
            after: id,
            limit: min(limit, Limits.eventsPerRead),
            includesAdminEvents: includesAdminEvents
        )
    }

    /// The id of the most recent event.
    package var lastEvent: EventID { events.lastID }

    // MARK: Plain values

    /// Returns the value of `key`, sharing the record's storage; `nil` if there is none.
    package func get(_ key: Key) -> ArraySlice<UInt8>? {
        liveValue(key).map { ValueLayout.value(of: records.payload($0)) }
    }

    package func exists(_ key: Key) -> Bool { liveValue(key) != nil }

    /// STRLEN: the length of the value, 0 if there is none.
    package func length(_ key: Key) -> Int { get(key)?.count ?? 0 }

    /// TYPE: all plain values are strings.
    package func type(_ key: Key) -> ValueType { liveValue(key) == nil ? .none : .string }

    /// Returns the expiry from which EXPIRETIME, PEXPIRETIME, TTL and PTTL are computed.
    package func expiry(_ key: Key) -> KeyExpiry {
        guard let record = liveValue(key) else { return .missing }
        guard let deadline = records.deadline(record) else { return .persistent }
        return .at(deadline)
    }

    /// DBSIZE: the number of plain values, including expired ones not yet removed, as in Redis.
    package var valueCount: Int { values.count }

    private func liveValue(_ key: Key) -> RecordID? {
        guard let record = value(key, hash: hash(key.bytes)), !isExpired(record) else { return nil }
        return record
    }
}

/// The purpose of a validation.
package enum ValidatePurpose: Equatable, Sendable {
    /// A request from the session's holder; restarts the idle timeout.
    case use
    /// A check that neither restarts the idle timeout nor records a misuse (NOTOUCH).
    case peek
    /// The application reads the session's data. The id is not presented by a client, so its
    /// binding is not checked.
    case read

    /// The purpose for repeating the validation once its follow-up entry is applied, so that the
    /// use is not logged twice.
    package var withoutCountingUse: ValidatePurpose { self == .use ? .peek : self }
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

    static let unknown = Validation(status: .unknown, followUp: .answer)
}

/// The status of a presented session id.
package enum SessionStatus: Sendable {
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
    /// A deadline (of the session, a grace period or a key proof) has passed by the leader's clock
    /// but not by machine time: log the time and validate again.
    case logTime
    /// Log the misuse of the id, then reply.
    case logMisuse(Misuse)
}

package enum ValueType: Equatable, Sendable {
    case none
    case string
}

/// The expiry of a key.
package enum KeyExpiry: Equatable, Sendable {
    case missing
    case persistent
    case at(MachineTime)

    /// PTTL: milliseconds left, at least 0; -1 without expiry, -2 without key. `now` is the
    /// leader's clock.
    package func millisecondsLeft(at now: MachineTime) -> Int64 {
        switch self {
        case .missing: -2
        case .persistent: -1
        case .at(let deadline): Int64(clamping: deadline.duration(since: now).count)
        }
    }

    /// TTL: rounded to the nearest second, as Redis does.
    package func secondsLeft(at now: MachineTime) -> Int64 {
        let milliseconds = millisecondsLeft(at: now)
        return milliseconds < 0 ? milliseconds : roundedSeconds(UInt64(milliseconds))
    }

    /// PEXPIRETIME: milliseconds since 1970, or -1, or -2.
    package var milliseconds: Int64 {
        switch self {
        case .missing: -2
        case .persistent: -1
        case .at(let deadline): Int64(clamping: deadline.millisecondsSince1970)
        }
    }

    /// EXPIRETIME: seconds since 1970 rounded to the nearest, or -1, or -2.
    package var seconds: Int64 {
        milliseconds < 0 ? milliseconds : roundedSeconds(UInt64(milliseconds))
    }

    private func roundedSeconds(_ milliseconds: UInt64) -> Int64 {
        // The sum is at most Int64.max + 500, so it cannot overflow 64 unsigned bits.
        Int64(clamping: (milliseconds + 500) / 1_000)
    }
}
