// Refresh tokens, for holders that stay logged in for months. A repeated refresh is harmless, so it
// needs no request number.

import HoldfastWire

extension Session {
    /// The secret that gets a session's next token. Each use replaces it, and it opens no page.
    ///
    /// To prevent accidental logging, its description contains only the handle. Refresh tokens are
    /// compared in constant time.
    public struct RefreshToken: Equatable, Sendable, CustomStringConvertible, CustomReflectable {
        let secret: RefreshSecret

        /// Reads a refresh token as its holder presents it. It has 81 characters that are safe in
        /// headers and forms.
        ///
        /// - Returns: `nil` if the text cannot be a refresh token; the cluster need not be asked.
        public init?(rawValue: String) {
            guard let secret = RefreshSecret(parsing: Array(rawValue.utf8)) else { return nil }
            self.secret = secret
        }

        /// The text, for the session's holder only.
        public var rawValue: String { String(decoding: secret.ascii, as: UTF8.self) }
        /// The session's handle.
        public var handle: SessionHandle { SessionHandle(secret.handle) }
        /// The handle and a placeholder for the secret.
        public var description: String { secret.description }
        /// A mirror without the secret, for `dump` and the like.
        public var customMirror: Mirror { Mirror(self, children: ["handle": handle]) }
    }

    /// A device's signature of a refresh token.
    public struct DeviceProof: Sendable {
        /// The device's P-256 key: 65 bytes (SEC 1, uncompressed).
        public var publicKey: [UInt8]
        /// ECDSA with SHA-256 over the refresh token's text: DER, or r and s in 64 bytes.
        public var signature: [UInt8]

        /// Creates a proof.
        public init(publicKey: [UInt8], signature: [UInt8]) {
            (self.publicKey, self.signature) = (publicKey, signature)
        }
    }

    /// The result of a refresh.
    public enum Refresh: Equatable, Sendable {
        /// The session continues. Send both of its new tokens to the holder.
        case refreshed(Session)
        /// The session had reached its idle or absolute timeout.
        case expired
        /// The session had been ended.
        case revoked(Revocation)
        /// The refresh token is an old one, so somebody has copied it. The policy's
        /// ``Policy/reuse`` decides whether that has ended the session.
        case reused
        /// The origin or the device's proof does not match. The refresh token stays usable.
        case mismatch(Mismatch)
        /// There is no such session.
        case unknown
    }
}

extension Sessions {
    /// Exchanges a refresh token for a new token and a new refresh token, and restarts the idle
    /// timeout. The session must have been created with ``SessionOptions/issuesRefreshToken``.
    ///
    /// The presented refresh token stays usable until one of the new ones is used, so the holder
    /// can repeat a refresh whose reply was lost, however much later.
    ///
    /// - Parameters:
    ///   - token: The refresh token that the holder presented.
    ///   - origin: The origin of the request. A policy may bind sessions to it.
    ///   - assurance: The level of a new login, 1 to 3. Set it only if the holder has just
    ///     authenticated; the session is then also bound to `origin`.
    ///   - methods: The methods of a new login, such as `pwd otp`.
    ///   - proof: The device's signature, which a policy with ``Policy/proofEvery`` requires.
    ///   - deadline: Time limit for the whole call.
    /// - Returns: The session with its new tokens, or why there are none.
    /// - Throws: ``HoldfastError``. It is always safe to call again. The refusal `conflict` means
    ///   that a refresh with a login and one without have met.
    public func refresh(
        _ token: Session.RefreshToken,
        from origin: Origin = Origin(),
        assurance: Int? = nil,
        methods: String? = nil,
        proof: Session.DeviceProof? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Session.Refresh {
        var arguments = Arguments("SESSION", "REFRESH", token.rawValue)
        arguments.addOrigin(origin)
        try arguments.addLogin(assurance, methods)
        if let proof {
            arguments.addOption("PROOF", Base64URL.encode(proof.publicKey))
            arguments.add(Base64URL.encode(proof.signature))
        }
        let reply = try await send(arguments, token.secret.handle.slot, .idempotent, deadline)
        let map = try ReplyMap(reply, "SESSION REFRESH")
        guard map.has("status") else { return .refreshed(try Session(map)) }
        guard try map.text("status") != "reused" else { return .reused }
        switch try Validation(map) {
        case .expired: return .expired
        case .revoked(let revocation): return .revoked(revocation)
        case .mismatch(let mismatch): return .mismatch(mismatch)
        case .unknown: return .unknown
        case .valid: throw .malformedReply("SESSION REFRESH: status")
        }
    }

    /// Permanently ends a session, by any refresh token that it has had.
    ///
    /// - Returns: Whether the final attempt ended the session. In either case it has ended.
    @discardableResult
    public func revoke(
        refreshToken: Session.RefreshToken,
        reason: String? = nil,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Bool {
        try await revoke(refreshToken.rawValue, refreshToken.handle, reason, actor, deadline)
    }
}
