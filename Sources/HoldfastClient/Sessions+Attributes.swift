// Stores a Codable value of the application in a session, one field for each property. An update
// writes only the fields that it changed, if the session still has the version that was read; if
// another request has changed it, the update is retried.

extension Sessions {
    /// Maximum number of attempts of an update.
    private static let updateAttemptsMax = 8

    /// Creates a session with a value.
    ///
    /// - Parameters:
    ///   - subject: The session's owner, 1 to 1,024 bytes of UTF-8.
    ///   - attributes: A value whose JSON is an object. Each property becomes a field.
    ///   - options: Properties of the session. Its fields are merged with `attributes`, which take
    ///     precedence.
    ///   - deadline: Time limit for the whole call.
    /// - Returns: The session with its token, which is returned only here.
    /// - Throws: ``HoldfastError``, as ``create(for:_:deadline:)``.
    public func create(
        for subject: String,
        attributes: some Encodable & Sendable,
        _ options: SessionOptions = SessionOptions(),
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Session {
        var options = options
        options.fields.merge(try FieldCoding.fields(of: attributes)) { $1 }
        return try await create(for: subject, options, deadline: deadline)
    }

    /// Changes the value in a session. Writes only the properties that `change` modifies and those
    /// that the session lacks. If another request has changed the session meanwhile, `change` is
    /// called again with the new value.
    ///
    /// ```swift
    /// try await client.sessions.update(Basket(), of: token) { $0.items.append("a book") }
    /// ```
    ///
    /// - Parameters:
    ///   - initial: Supplies the properties that the session lacks, for example after a login
    ///     without attributes, or if an earlier release of the application created it.
    ///   - token: The session's token.
    ///   - origin: Where the token was presented from, for policies that bind sessions.
    ///   - deadline: Time limit for the whole call.
    ///   - change: Changes the value. Runs on the caller's actor, perhaps several times.
    /// - Returns: The value as it was stored; `nil` if the session is not valid.
    /// - Throws: ``HoldfastError``: with ``HoldfastError/Refusal/conflict`` if other requests
    ///   changed the session each time.
    @discardableResult
    public nonisolated(nonsending) func update<Attributes: Codable & Sendable>(
        _ initial: Attributes,
        of token: SessionToken,
        from origin: Origin = Origin(),
        deadline: Duration? = nil,
        _ change: (inout Attributes) -> Void
    ) async throws(HoldfastError) -> Attributes? {
        try await applyUpdate(initial: initial, token, origin, deadline, change)?.attributes
    }

    /// Changes the value in a session without an initial value. Missing collections default to
    /// empty; any other missing non-optional property is an error.
    ///
    /// - Parameters:
    ///   - type: The type of the value. Fields that are not JSON are ignored.
    ///   - token: The session's token.
    ///   - origin: Where the token was presented from, for policies that bind sessions.
    ///   - deadline: Time limit for the whole call.
    ///   - change: Changes the value. Runs on the caller's actor, perhaps several times.
    /// - Returns: The value as it was stored; `nil` if the session is not valid.
    /// - Throws: ``HoldfastError``: with ``HoldfastError/Refusal/conflict`` if other requests
    ///   changed the session each time, with code `undecodable` if the fields do not decode to the
    ///   type.
    @discardableResult
    public nonisolated(nonsending) func update<Attributes: Codable & Sendable>(
        _ type: Attributes.Type,
        of token: SessionToken,
        from origin: Origin = Origin(),
        deadline: Duration? = nil,
        _ change: (inout Attributes) -> Void
    ) async throws(HoldfastError) -> Attributes? {
        try await applyUpdate(initial: nil, token, origin, deadline, change)?.attributes
    }

    /// Runs the read-modify-write loop of `update`. Returns the stored value and the session after
    /// the write; `nil` if the session is not valid.
    package nonisolated(nonsending) func applyUpdate<Attributes: Codable & Sendable>(
        initial: Attributes?,
        _ token: SessionToken,
        _ origin: Origin,
        _ deadline: Duration?,
        _ change: (inout Attributes) -> Void
    ) async throws(HoldfastError) -> (attributes: Attributes, session: ValidSession)? {
        var defaults: [String: [UInt8]] = [:]
        if let initial { defaults = try FieldCoding.fields(of: initial) }
        let budget = TimeBudget(deadline ?? client.configuration.deadline)
        var attempt = 1
        while true {
            let validation = try await validate(
                token,
                from: origin,
                touch: false,
                fields: .all,
                deadline: try budget.remaining()
            )
            guard case .valid(var session) = validation else { return nil }
            let stored = session.fields
            var attributes = try FieldCoding.value(Attributes.self, of: stored, defaults: defaults)
            let before = try FieldCoding.fields(of: attributes)
            change(&attributes)
            let fields = try FieldCoding.fields(of: attributes)
            let changed = Self.changes(fields, before, stored, hasInitial: !defaults.isEmpty)
            guard !changed.isEmpty else { return (attributes, session) }
            do throws(HoldfastError) {
                let version = try await set(
                    changed,
                    in: token,
                    ifVersion: session.state.version,
                    deadline: try budget.remaining()
                )
                guard let version else { return nil }
                session.state.version = version
                for (name, value) in changed { session.exactFields[name] = value }
                return (attributes, session)
            } catch {
                // If an earlier attempt of this same write may have caused the conflict, applying
                // the change again could apply it twice.
                guard error.refusal == .conflict, error.outcome == .notDone,
                    attempt < Self.updateAttemptsMax
                else { throw error }
                attempt += 1
            }
        }
    }

    /// Returns the fields to write. Fields that the session lacks are written with any change, and
    /// always if there is an initial value: the next request may pass a different initial value.
    private static func changes(
        _ fields: [String: [UInt8]],
        _ before: [String: [UInt8]],
        _ stored: [String: [UInt8]],
        hasInitial: Bool
    ) -> [String: [UInt8]] {
        var changed = fields.filter { before[$0.key] != $0.value }
        // A property that became `nil` is not in the JSON.
        for name in before.keys where fields[name] == nil { changed[name] = [] }
        guard hasInitial || !changed.isEmpty else { return [:] }
        // Other clients must be able to read the whole value.
        return fields.filter { stored[$0.key, default: []].isEmpty }.merging(changed) { $1 }
    }
}

extension ValidSession {
    /// Decodes the fields to an application value. Validate with `fields: .all` to use this.
    ///
    /// - Parameter type: The type of the value. Missing collections default to empty.
    /// - Returns: The value.
    /// - Throws: ``HoldfastError`` with code `undecodable` if the fields do not decode to the type.
    public func attributes<Attributes: Decodable>(
        _ type: Attributes.Type
    ) throws(HoldfastError) -> Attributes {
        try FieldCoding.value(type, of: fields)
    }

    /// Decodes the fields to an application value. Validate with `fields: .all` to use this.
    ///
    /// - Parameter initial: Supplies the properties that the session lacks.
    /// - Returns: The value.
    /// - Throws: ``HoldfastError`` with code `undecodable` if the fields do not decode to the type.
    public func attributes<Attributes: Codable>(
        _ initial: Attributes
    ) throws(HoldfastError) -> Attributes {
        let defaults = try FieldCoding.fields(of: initial)
        return try FieldCoding.value(Attributes.self, of: fields, defaults: defaults)
    }
}
