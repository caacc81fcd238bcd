// Builds session commands and parses their replies. No command here is `atMostOnce`: each one is
// retried even if an attempt may have been executed. A token must never reach a log or an error.

import HoldfastWire

/// The operations on login sessions; see ``HoldfastClient/sessions``.
///
/// Methods throw ``HoldfastError`` if a call is invalid, is refused, or gets no usable reply. An
/// ended session is a result, not an error.
///
/// A call is retried until its deadline. The server recognizes a retry of a creation, a rotation, a
/// lock request or one of a session's latest field writes, and does not apply it twice. Other calls
/// may be executed again: for example, a retried renewal restarts the timeouts again. Calling a
/// method again after an error is a new request, not a retry.
///
/// These arguments have the same meaning in all methods:
///
/// - `deadline` limits the whole call and must be above zero; `nil` means
///   ``HoldfastClient/Configuration/deadline``.
/// - A subject is the owner of sessions, 1 to 1,024 bytes of UTF-8.
/// - An origin is where a token was presented from. A policy may bind sessions to it.
/// - `reason` and `by` say why a session ends and who ends it. Lists and logs record them. Each has
///   at most 256 bytes.
public struct Sessions: Sendable {
    let client: HoldfastClient

    /// Creates a session. A retry finds the session that the first attempt created, and never
    /// creates another.
    ///
    /// - Returns: The session with its token, which is returned only here.
    /// - Throws: ``HoldfastError``; its refusals include `limit` and `full`. If its outcome is
    ///   unknown, there may be a session whose token is lost.
    public func create(
        for subject: String,
        _ options: SessionOptions = SessionOptions(),
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Session {
        let slot = try slot(of: subject)
        if options.issuesRefreshToken || options.guest != nil || options.requestKey != nil {
            let key = options.requestKey ?? Self.requestID() + "." + Self.requestID()
            var arguments = Arguments("SESSION", "CREATE", subject, "REQ", key)
            arguments.list += try options.arguments()
            return try Session(
                ReplyMap(try await send(arguments, slot, .idempotent, deadline), "SESSION CREATE")
            )
        }
        let token = SessionToken(Self.mint(slot: slot))
        return try await create(token, for: subject, options, deadline: deadline)
    }

    /// Creates a session with a token that the caller chose. Tests that check every outcome need to
    /// know the token even if the call fails.
    package func create(
        _ token: SessionToken,
        for subject: String,
        _ options: SessionOptions,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Session {
        var arguments = Arguments("SESSION", "CREATE", subject, "ID", token.rawValue)
        arguments.list += try options.arguments()
        let reply = try await send(arguments, token.id.handle.slot, .idempotent, deadline)
        let map = try ReplyMap(reply, "SESSION CREATE")
        let state = try SessionState(map)
        guard state.handle == token.handle else { throw .malformedReply("SESSION CREATE: handle") }
        return Session(token: token, state: state, deviceRecognition: try map.deviceRecognition())
    }

    /// Checks whether a token is valid. `touch` restarts the session's idle timeout, and `fields`
    /// selects the fields to return.
    ///
    /// - Returns: `valid` only if the cluster confirmed it after this call began.
    public func validate(
        _ token: SessionToken,
        from origin: Origin = Origin(),
        touch: Bool = true,
        fields: FieldSelection = .none,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Validation {
        try await check(token, from: origin, touch: touch, fields: fields, deadline: deadline)
            .validation
    }

    /// Like ``validate(_:from:touch:fields:deadline:)``, but also returns whether a refresh would
    /// help.
    ///
    /// - Returns: The validation. `canRefresh` is `true` if the token has expired while its session
    ///   lives.
    public func check(
        _ token: SessionToken,
        from origin: Origin = Origin(),
        touch: Bool = true,
        fields: FieldSelection = .none,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> (validation: Validation, canRefresh: Bool) {
        var arguments = Arguments("SESSION", "VALIDATE", token.rawValue)
        arguments.addOrigin(origin)
        if !touch { arguments.add("NOTOUCH") }
        switch fields {
        case .none: break
        case .all: arguments.add("GETALL")
        case .named(let names):
            guard !names.isEmpty else { throw .invalid("no field names given") }
            arguments.add("GET")
            for name in names { arguments.add(name) }
        }
        let effect: CallEffect = touch ? .idempotent : .read
        let map = try ReplyMap(
            try await send(arguments, token.id.handle.slot, effect, deadline),
            "SESSION VALIDATE"
        )
        return (try Validation(map), map.has("refresh"))
    }

    /// Renews a session: restarts its idle timeout and, if `lifetime` is given, its absolute
    /// timeout. Both are rounded up to seconds, and `nil` keeps the present value. An `idle` of
    /// zero means no idle timeout. `lifetime` counts from now, and must be above zero.
    ///
    /// - Returns: The renewed session, or how it ended.
    public func renew(
        _ token: SessionToken,
        idle: Duration? = nil,
        lifetime: Duration? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Renewal {
        var arguments = Arguments("SESSION", "RENEW", token.rawValue)
        try arguments.addSeconds("IDLE", idle, minimum: 0)
        try arguments.addSeconds("TTL", lifetime, minimum: 1)
        return try Renewal(try await send(arguments, token.id.handle.slot, .idempotent, deadline))
    }

    /// Permanently ends a session.
    ///
    /// - Returns: Whether the final attempt ended the session. `false` if it had already ended,
    ///   possibly through an earlier attempt of this call. In either case the session has ended.
    @discardableResult
    public func revoke(
        _ token: SessionToken,
        reason: String? = nil,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Bool {
        try await revoke(token.rawValue, token.handle, reason, actor, deadline)
    }

    /// Permanently ends a session, by its handle. If that comes from a user, call
    /// ``revoke(_:of:reason:by:deadline:)`` instead.
    ///
    /// - Returns: Whether the final attempt ended the session. `false` if it had already ended,
    ///   possibly through an earlier attempt of this call. In either case the session has ended.
    @discardableResult
    public func revoke(
        _ handle: SessionHandle,
        reason: String? = nil,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Bool {
        try await revoke(handle.rawValue, handle, reason, actor, deadline)
    }

    /// Permanently ends all sessions of a subject, except `kept` if given.
    ///
    /// - Returns: The number of sessions that the final attempt ended. Sessions ended by earlier
    ///   attempts of this call are not counted.
    /// - Throws: ``HoldfastError``. If its outcome is unknown, and in rare cases after a lost
    ///   connection, a delayed attempt may also end a session that was created after this call.
    @discardableResult
    public func revokeAll(
        of subject: String,
        except kept: SessionHandle? = nil,
        reason: String? = nil,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Int {
        try await revokeAll(subject, [], kept, reason, actor, deadline)
    }

    /// Permanently ends those sessions of a subject in which a field has a value, such as the `sid`
    /// of an identity provider. The devices stay trusted. The value is compared exactly, as UTF-8.
    /// The session `kept` remains.
    ///
    /// - Returns: The number of sessions that the final attempt ended.
    /// - Throws: ``HoldfastError``, as ``revokeAll(of:except:reason:by:deadline:)`` does.
    @discardableResult
    public func revokeAll(
        of subject: String,
        where field: String,
        is value: String,
        except kept: SessionHandle? = nil,
        reason: String? = nil,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Int {
        try await revokeAll(subject, ["WHERE", field, value], kept, reason, actor, deadline)
    }

    private func revokeAll(
        _ subject: String,
        _ condition: [String],
        _ kept: SessionHandle?,
        _ reason: String?,
        _ actor: String?,
        _ deadline: Duration?
    ) async throws(HoldfastError) -> Int {
        var arguments = Arguments("SESSION", "REVOKEALL", subject)
        for word in condition { arguments.add(word) }
        arguments.addOption("EXCEPT", kept?.rawValue)
        arguments.addOption("REASON", reason)
        arguments.addOption("BY", actor)
        return try await send(arguments, slot(of: subject), .idempotent, deadline).count(
            "REVOKEALL"
        )
    }

    /// Lists the live sessions of a subject, in the server's order. `fields` names at most 16
    /// fields, such as push tokens, for ``SessionInfo/fields``.
    public func sessions(
        of subject: String,
        fields: [String] = [],
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> [SessionInfo] {
        var arguments = Arguments("SESSION", "LIST", subject)
        if !fields.isEmpty { arguments.addOption("FIELDS", "\(fields.count)") }
        for name in fields { arguments.add(name) }
        let reply = try await send(arguments, slot(of: subject), .read, deadline)
        guard case .array(let items) = reply else { throw .malformedReply("SESSION LIST") }
        return try items.map(SessionInfo.init)
    }

    // MARK: Helpers

    func revoke(
        _ tokenOrHandle: String,
        _ handle: SessionHandle,
        _ reason: String?,
        _ actor: String?,
        _ deadline: Duration?,
        of subject: String? = nil
    ) async throws(HoldfastError) -> Bool {
        var arguments = Arguments("SESSION", "REVOKE", tokenOrHandle)
        arguments.addOption("SUBJECT", subject)
        if subject == nil, SessionHandle(rawValue: tokenOrHandle) != nil { arguments.add("HANDLE") }
        arguments.addOption("REASON", reason)
        arguments.addOption("BY", actor)
        return try await send(arguments, handle.wire.slot, .idempotent, deadline).count("REVOKE")
            > 0
    }

    func send(
        _ arguments: Arguments,
        _ slot: UInt16?,
        _ effect: CallEffect,
        _ deadline: Duration?
    ) async throws(HoldfastError) -> RESPValue {
        try await client.command(arguments.list, slot: slot, effect: effect, deadline: deadline)
    }

    func slot(of subject: String) throws(HoldfastError) -> UInt16 {
        HashSlot.of(Array(try validatedSubject(subject).utf8))
    }

    func validatedSubject(_ subject: String) throws(HoldfastError) -> String {
        guard 1...1_024 ~= subject.utf8.count else {
            throw .invalid("a subject must have 1 to 1,024 bytes")
        }
        return subject
    }

    /// Generates a session id with the system's secure random source; on Linux that is getrandom.
    static func mint(slot: UInt16) -> SessionID {
        var generator = SystemRandomNumberGenerator()
        var random: [UInt8] = []
        // Each number costs a system call, so use all its bytes.
        while random.count < SessionID.randomByteCount {
            withUnsafeBytes(of: generator.next()) { random += $0 }
        }
        random.removeLast(random.count - SessionID.randomByteCount)
        return SessionID.mint(randomBytes: random, slot: slot)
    }
}
