// Rotates a session: replaces its token, so that a leaked token stops working. The client generates
// the new token, so a retry cannot rotate twice.

import HoldfastWire

extension Sessions {
    /// Gives a session a new token. Call this after a login that adds rights, and periodically.
    ///
    /// The session keeps its fields. The old token remains valid for `grace`, since requests in
    /// progress still present it; rotating it again in that time returns the same new token. After
    /// the grace period it counts as revoked.
    ///
    /// A rotation with `assurance` or `origin` counts as a new login, and has no grace period
    /// unless you ask for one. The old token never gains rights: it neither gets the new assurance
    /// level nor can be exchanged for the new token.
    ///
    /// - Parameters:
    ///   - token: The session's token.
    ///   - grace: How long the old token remains valid, at most ten minutes, rounded up to seconds;
    ///     zero to end it at once, `nil` for the server's default.
    ///   - assurance: The new assurance level, 1 to 3; `nil` to keep it.
    ///   - methods: The methods of the login, such as `pwd otp`; `nil` to keep them. The old token
    ///     keeps its old methods.
    ///   - origin: The origin that the session is bound to from now on; `nil` to keep it. Set it
    ///     only if the holder has just authenticated: otherwise a thief could bind the session to
    ///     their own origin.
    ///   - deadline: Time limit for the whole call.
    /// - Returns: The session with its new token, which you must send to its holder; or how the
    ///   session ended.
    /// - Throws: ``HoldfastError``. If its outcome is unknown, rotate the old token again within
    ///   `grace` to get the new one. With a grace of zero, or if `assurance` or `origin` was given,
    ///   the holder may have lost the session and has to log in again.
    public func rotate(
        _ token: SessionToken,
        grace: Duration? = nil,
        assurance: Int? = nil,
        methods: String? = nil,
        boundTo origin: Origin? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Rotation {
        let new = SessionToken(Self.mint(slot: token.id.handle.slot))
        return try await rotate(
            token,
            to: new,
            grace: grace,
            assurance: assurance,
            methods: methods,
            boundTo: origin,
            deadline: deadline
        )
    }

    /// Gives a session a new token, and keeps the old one valid until the new one is used. Call it
    /// when ``ValidSession/mustRotate`` is set: a lost response then logs no user out.
    ///
    /// - Returns: The session with its new token, or how the session ended.
    /// - Throws: ``HoldfastError``. The old token then stays valid.
    public func rotateUntilUsed(_ token: SessionToken, deadline: Duration? = nil)
        async throws(HoldfastError) -> Rotation
    {
        let arguments = Arguments("SESSION", "ROTATE", token.rawValue, "GRACE", "UNTIL-USED")
        return try Rotation(try await send(arguments, token.id.handle.slot, .idempotent, deadline))
    }

    /// Gives a session a token that the caller chose; see ``create(_:for:_:deadline:)``.
    package func rotate(
        _ token: SessionToken,
        to new: SessionToken,
        grace: Duration? = nil,
        assurance: Int? = nil,
        methods: String? = nil,
        boundTo origin: Origin? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Rotation {
        var arguments = Arguments("SESSION", "ROTATE", token.rawValue, "ID", new.rawValue)
        guard grace ?? .zero <= .seconds(600) else {
            throw .invalid("grace is at most ten minutes")
        }
        try arguments.addSeconds("GRACE", grace, minimum: 0)
        try arguments.addLogin(assurance, methods)
        if let origin {
            arguments.addOrigin(
                Origin(ip: origin.ip ?? "", agent: origin.agent ?? "", place: origin.place)
            )
        }
        return try Rotation(try await send(arguments, token.id.handle.slot, .idempotent, deadline))
    }
}

/// The result of a rotation.
public enum Rotation: Equatable, Sendable {
    /// The session continues with this token.
    case rotated(Session)
    /// The session had reached its idle or absolute timeout.
    case expired
    /// The session had been ended, or the token's grace period was over.
    case revoked
    /// There is no such session.
    case unknown
}

extension Rotation {
    init(_ reply: RESPValue) throws(HoldfastError) {
        let map = try ReplyMap(reply, "SESSION ROTATE")
        let end = try map.end(expired: Self.expired, revoked: .revoked, unknown: .unknown)
        self = if let end { end } else { .rotated(try Session(map)) }
    }
}
