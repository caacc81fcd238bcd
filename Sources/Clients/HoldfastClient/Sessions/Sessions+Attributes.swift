// Stores the application's attributes in a session. Attributes are one Codable value, stored as one
// field for each property (see FieldCoding).
//
// An update reads all fields, applies the caller's change, and writes the fields that changed and
// those that the session lacks. The write succeeds only if the session still has the version that
// was read; otherwise the update starts again.

extension Sessions {
    private static let updateAttemptsMax = 8

    /// Creates a session with attributes. Their JSON must be an object: each property becomes a
    /// field, and takes precedence over one in `options`.
    ///
    /// - Returns: The session with its token, which is returned only here.
    /// - Throws: ``HoldfastError``, as ``create(for:_:deadline:)``; with code `invalidArgument` if
    ///   `attributes` cannot be encoded as a JSON object.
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

    /// Changes a session's attributes. Writes only the properties that `change` modifies and those
    /// that the session lacks. If another request has changed the session meanwhile, `change` is
    /// called again with the new attributes.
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
    ///   - change: Changes the attributes. Runs on the caller's actor, perhaps several times.
    /// - Returns: The attributes after the change; `nil` if the session is not valid.
    /// - Throws: ``HoldfastError``. Its code is `undecodable` if the fields do not decode to
    ///   `Attributes`, for example if the field of a non-optional property is not JSON. Its refusal
    ///   is ``HoldfastError/Refusal/conflict`` in two cases. With outcome `notDone`, other requests
    ///   changed the session during each of eight attempts. With outcome `unknown`, a write was
    ///   resent and then conflicted, perhaps with itself: the update stops at once, since the
    ///   change may already be stored.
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

    /// Changes a session's attributes without an initial value. Missing collections default to
    /// empty; any other missing non-optional property is an error.
    ///
    /// In all else it is like the `update` that takes an initial value.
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

    /// Runs the read-modify-write loop of `update`. Returns the attributes and the session after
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
            // Compare two encodings by this client: `stored` may format the same JSON differently.
            let before = try FieldCoding.fields(of: attributes)
            change(&attributes)
            let after = try FieldCoding.fields(of: attributes)
            var writes = after.filter { before[$0.key] != $0.value }
            // JSON omits a property that became `nil`. Empty its field, which readers then ignore.
            for name in before.keys where after[name] == nil { writes[name] = [] }
            // Store the defaults too, so that a client without them can decode the attributes. An
            // initial value is stored even without a change: the next request may pass another one.
            if !writes.isEmpty || !defaults.isEmpty {
                writes.merge(after.filter { stored[$0.key, default: []].isEmpty }) { new, _ in new }
            }
            if writes.isEmpty { return (attributes, session) }
            do throws(HoldfastError) {
                let version = try await set(
                    writes,
                    in: token,
                    ifVersion: session.state.version,
                    deadline: try budget.remaining()
                )
                guard let version else { return nil }
                session.state.version = version
                for (name, value) in writes { session.exactFields[name] = value }
                return (attributes, session)
            } catch {
                // Start again only if this write certainly stored nothing. A resent write may have
                // conflicted with its own first copy, and `change` would then be applied twice.
                guard error.refusal == .conflict, error.outcome == .notDone,
                    attempt < Self.updateAttemptsMax
                else { throw error }
                attempt += 1
            }
        }
    }

}

extension ValidSession {
    /// Decodes the attributes from the fields. Validate with `fields: .all` to use this.
    ///
    /// - Returns: The attributes. Missing collections default to empty.
    /// - Throws: ``HoldfastError`` with code `undecodable` if the fields do not decode to the type.
    public func attributes<Attributes: Decodable>(
        _ type: Attributes.Type
    ) throws(HoldfastError) -> Attributes {
        try FieldCoding.value(type, of: fields)
    }

    /// Decodes the attributes from the fields. Validate with `fields: .all` to use this.
    ///
    /// - Parameter initial: Supplies the properties that the session lacks.
    /// - Throws: ``HoldfastError`` with code `undecodable` if the fields do not decode to the type.
    public func attributes<Attributes: Codable>(
        _ initial: Attributes
    ) throws(HoldfastError) -> Attributes {
        let defaults = try FieldCoding.fields(of: initial)
        return try FieldCoding.value(Attributes.self, of: fields, defaults: defaults)
    }
}
