// Reads and writes session fields. Each call that writes sends a random request number (`REQ`).
// A session remembers the replies to its latest requests, up to sixteen. If it finds the number of
// a retry among them, it returns the first reply and does not write again.

import HoldfastWire

extension Sessions {
    /// Reads fields without restarting the idle timeout. Without `names`, reads all.
    ///
    /// - Returns: The fields that exist; `nil` if the session is not valid. See
    ///   ``SessionFields/dictionary`` for how names that Swift treats as equal are kept apart.
    public func fields(
        of token: SessionToken,
        named names: [String]? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> [String: [UInt8]]? {
        try await exactFields(of: token, named: names, deadline: deadline)?.dictionary
    }

    /// Reads fields by their exact names, without restarting the idle timeout. Without `names`,
    /// reads all.
    ///
    /// - Returns: The fields that exist; `nil` if the session is not valid.
    public func exactFields(
        of token: SessionToken,
        named names: [String]? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> SessionFields? {
        var arguments = Arguments("SESSION", "GET", token.rawValue)
        if let names {
            guard !names.isEmpty else { throw .invalid("no field names given") }
            for name in names { arguments.add(name) }
        }
        let reply = try await send(arguments, token.id.handle.slot, .read, deadline)
        if case .null = reply { return nil }
        return try ReplyMap.fields(reply, "SESSION GET")
    }

    /// Sets fields and keeps all others. Needs at least one field. If `version` is given and the
    /// session has another, the call is refused with ``HoldfastError/Refusal/conflict``.
    ///
    /// - Returns: The session's new version; `nil` if the session is not valid and nothing was
    ///   stored.
    /// - Throws: ``HoldfastError``. If the outcome is unknown, a retry with the same version may be
    ///   refused because the first call succeeded.
    @discardableResult
    public func set(
        _ fields: [String: [UInt8]],
        in token: SessionToken,
        ifVersion version: Int64? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Int64? {
        let fields = SessionFields(fields)
        return try await set(fields, in: token, ifVersion: version, deadline: deadline)
    }

    /// Sets fields by their exact names, and is otherwise like the `set` that takes a dictionary.
    @discardableResult
    public func set(
        _ fields: SessionFields,
        in token: SessionToken,
        ifVersion version: Int64? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Int64? {
        guard !fields.isEmpty else { throw .invalid("no fields given") }
        guard version ?? 1 > 0 else { throw .invalid("the version must be above zero") }
        // Always send IFVERSION and REQ, or a field with either name would be parsed as an option.
        // IFVERSION 0 accepts any version.
        var arguments = Arguments("SESSION", "SET", token.rawValue, "IFVERSION", "\(version ?? 0)")
        arguments.addOption("REQ", Self.requestID())
        for (name, value) in fields.values { arguments.list += [name, value] }
        return try await sendForInteger(arguments, token, "SESSION SET", deadline)
    }

    /// Removes fields. Needs at least one name.
    ///
    /// - Returns: How many fields existed; `nil` if the session is not valid.
    @discardableResult
    public func unset(
        _ names: [String],
        in token: SessionToken,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Int? {
        guard !names.isEmpty else { throw .invalid("no field names given") }
        var arguments = Arguments("SESSION", "UNSET", token.rawValue, "REQ", Self.requestID())
        for name in names { arguments.add(name) }
        return try await sendForInteger(arguments, token, "SESSION UNSET", deadline).map {
            Int(clamping: $0)
        }
    }

    /// Reads a field and removes it. If several callers take the field, only one gets the value.
    ///
    /// - Returns: The value; `nil` if the field does not exist or the session is not valid.
    /// - Throws: ``HoldfastError``. If its outcome is unknown, the value may be gone.
    public func take(
        _ name: String,
        from token: SessionToken,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> [UInt8]? {
        let arguments = Arguments("SESSION", "TAKE", token.rawValue, "REQ", Self.requestID(), name)
        let reply = try await send(arguments, token.id.handle.slot, .idempotent, deadline)
        if case .null = reply { return nil }
        guard let value = reply.bytes else { throw .malformedReply("SESSION TAKE") }
        return value
    }

    /// Sends an idempotent command and returns its integer reply; `nil` if the session is not
    /// valid.
    func sendForInteger(
        _ arguments: Arguments,
        _ token: SessionToken,
        _ command: String,
        _ deadline: Duration?
    ) async throws(HoldfastError) -> Int64? {
        let reply = try await send(arguments, token.id.handle.slot, .idempotent, deadline)
        switch reply {
        case .null: return nil
        case .integer(let number): return number
        default: throw .malformedReply(command)
        }
    }

    /// Returns a new request number, never zero. Two requests of a session get the same number with
    /// a probability of 1 in 2^63.
    static func requestID() -> String { String(Int64.random(in: 1...Int64.max)) }
}
