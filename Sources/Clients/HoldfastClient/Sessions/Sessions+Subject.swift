// Calls on the sessions of one subject: pages of its list, the end of one of its devices, fields
// in all of them, its history, and its erasure.

extension Sessions {
    /// A part of a subject's sessions.
    public struct Page: Hashable, Sendable {
        /// The sessions, oldest first.
        public var sessions: [SessionInfo]
        /// The cursor of the next page; `nil` after the last.
        public var cursor: String?
    }

    /// Lists a page of a subject's live sessions. A session that is rotated between two calls may
    /// appear in both. `cursor` is that of the previous page, or `nil` for the first. A page has at
    /// most `count` sessions, which must be above zero.
    public func page(
        of subject: String,
        after cursor: String? = nil,
        count: Int = 100,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Page {
        var arguments = Arguments("SESSION", "LIST", subject, "COUNT", "\(count)")
        arguments.addOption("AFTER", cursor)
        let reply = try await send(arguments, slot(of: subject), .read, deadline)
        let map = try ReplyMap(reply, "SESSION LIST")
        return Page(
            sessions: try map.items("sessions").map(SessionInfo.init),
            cursor: try map.optionalText("cursor")
        )
    }

    /// Permanently ends a session only if it is this subject's, so the handle may come from a user.
    ///
    /// - Returns: Whether the final attempt ended the session. In either case the subject has no
    ///   live session with this handle.
    @discardableResult
    public func revoke(
        _ handle: SessionHandle,
        of subject: String,
        reason: String? = nil,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Bool {
        let owner = try validatedSubject(subject)
        return try await revoke(handle.rawValue, handle, reason, actor, deadline, of: owner)
    }

    /// Returns the events of a subject that the cluster still keeps. `count` is their maximum
    /// number, 1 to 1,000.
    ///
    /// - Returns: The events, newest first.
    public func history(
        of subject: String,
        count: Int = 100,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> [SessionEvent] {
        guard 1...1_000 ~= count else { throw .invalid("the count must be 1 to 1,000") }
        let arguments = Arguments("SESSION", "HISTORY", subject, "COUNT", "\(count)")
        let reply = try await send(arguments, slot(of: subject), .read, deadline)
        return try ReplyMap(reply, "SESSION HISTORY").items("events").map(SessionEvent.init)
    }

    /// Permanently ends a subject's sessions, deletes its known devices, and erases its name,
    /// addresses and labels from its events.
    ///
    /// One administrative event still names the subject. Backups and audit trails are not changed.
    ///
    /// - Returns: The number of sessions that the final attempt ended.
    /// - Throws: ``HoldfastError``, as ``revokeAll(of:except:reason:by:deadline:)`` does.
    @discardableResult
    public func forget(
        _ subject: String,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Int {
        var arguments = Arguments("SESSION", "FORGET", subject)
        arguments.addOption("BY", actor)
        return try await send(arguments, slot(of: subject), .idempotent, deadline).count("FORGET")
    }

    /// Sets fields in all live sessions of a subject at once, and keeps their other fields. Needs
    /// at least one field.
    ///
    /// - Returns: The number of sessions.
    /// - Throws: ``HoldfastError``. If one session would be too large, none is changed.
    @discardableResult
    public func setAll(_ fields: [String: [UInt8]], of subject: String, deadline: Duration? = nil)
        async throws(HoldfastError) -> Int
    {
        try await setAll(SessionFields(fields), of: subject, deadline: deadline)
    }

    /// Sets fields by their exact names in all live sessions of a subject at once. Needs at least
    /// one field.
    ///
    /// - Returns: The number of sessions.
    /// - Throws: ``HoldfastError``. If one session would be too large, none is changed.
    @discardableResult
    public func setAll(_ fields: SessionFields, of subject: String, deadline: Duration? = nil)
        async throws(HoldfastError) -> Int
    {
        let pairs = fields.values.flatMap { [$0.key, $0.value] }
        return try await changeAll("SETALL", subject, pairs, deadline)
    }

    /// Removes fields from all live sessions of a subject at once. Needs at least one name.
    ///
    /// - Returns: The number of sessions.
    @discardableResult
    public func unsetAll(_ names: [String], of subject: String, deadline: Duration? = nil)
        async throws(HoldfastError) -> Int
    {
        try await changeAll("UNSETALL", subject, names.map { Array($0.utf8) }, deadline)
    }

    private func changeAll(
        _ command: String,
        _ subject: String,
        _ rest: [[UInt8]],
        _ deadline: Duration?
    ) async throws(HoldfastError) -> Int {
        guard !rest.isEmpty else { throw .invalid("no fields given") }
        var arguments = Arguments("SESSION", command, subject, "REQ", Self.requestID())
        arguments.list += rest
        return try await send(arguments, slot(of: subject), .idempotent, deadline).count(command)
    }
}
