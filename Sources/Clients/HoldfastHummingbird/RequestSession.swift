// The session of one request, if there is one. Handlers log in and out through it; it collects the
// resulting cookie change for the response.
//
// A browser sends several requests at once and gets their responses in any order. So only a logout
// deletes the cookie: an invalid token is harmless, and a late deletion could remove a newer one.

public import HoldfastClient
import Hummingbird
import Logging
import NIOConcurrencyHelpers

/// The login session of a request.
public final class RequestSession: Sendable {
    enum CookieChange: Sendable {
        case set(SessionToken)
        case delete
    }

    private struct State {
        /// The token of the request or of a new login, valid or not.
        var token: SessionToken?
        var session: ValidSession?
        var mismatch: Mismatch?
        var cookie: CookieChange?
        /// Whether the token came as a bearer token, so that no cookie can replace it.
        var isBearer = false
        var canRefresh = false
        var deviceRecognition: Session.DeviceRecognition?
    }

    private let store: StoreAccess?
    let origin: Origin
    /// Whether a 401 has the challenge for bearer tokens.
    let challenges: Bool
    /// Whether the response has tokens in its body, so that it must not be cached.
    let issuedTokens = NIOLockedValueBox(false)
    /// The request's device cookie: empty if it has none, `nil` if none is configured.
    private let deviceCookie: String?
    /// The device cookie for the response, after a login.
    let issuedDeviceID = NIOLockedValueBox<String?>(nil)
    private let state = NIOLockedValueBox(State())

    /// Creates a placeholder, which the middleware replaces.
    public convenience init() {
        self.init(nil, from: Origin(), challenges: false, deviceCookie: nil)
    }

    init(_ store: StoreAccess?, from origin: Origin, challenges: Bool, deviceCookie: String?) {
        self.store = store
        self.challenges = challenges
        self.origin = origin
        self.deviceCookie = deviceCookie
    }

    // MARK: Identity

    /// The session with all its fields; `nil` if the user is not logged in.
    public var current: ValidSession? { state.withLockedValue { $0.session } }

    /// The session's subject; `nil` if the user is not logged in.
    public var subject: String? { current?.state.subject }

    /// The token from the request's cookie or bearer token, valid or not; after a login or a
    /// step-up, the new token. Use it for `Sessions` methods that this type does not wrap.
    public var token: SessionToken? { state.withLockedValue { $0.token } }

    /// The mismatch, if the token is valid but came from an origin that does not match. If its
    /// `stepUp` is set, the holder can continue after another login; see
    /// ``stepUp(to:methods:)``.
    public var mismatch: Mismatch? { state.withLockedValue { $0.mismatch } }

    /// Whether the token has expired while its session lives, so that its holder should refresh it.
    public var canRefresh: Bool { state.withLockedValue { $0.canRefresh } }

    /// The session's change of place since its latest login, if its policy tracks places. The
    /// session stays valid; ``stepUp(to:methods:)`` clears the alert.
    public var placeAlert: ValidSession.PlaceAlert? { current?.placeAlert }

    /// Whether the device is known, if this request has logged in with a device id: from the
    /// device cookie, or in `SessionOptions.deviceID`.
    public var deviceRecognition: Session.DeviceRecognition? {
        state.withLockedValue { $0.deviceRecognition }
    }

    /// The 401 for a request without a sufficient session.
    private var refusal: HTTPError { makeRefusal(assurance: nil) }

    private func makeRefusal(assurance: Int?) -> HTTPError {
        guard challenges else { return HTTPError(.unauthorized) }
        let state = state.withLockedValue { $0 }
        guard state.isBearer else { return unauthorized(nil) }
        guard state.session == nil else {
            return unauthorized(
                "another login is needed",
                error: "insufficient_user_authentication",
                assurance: assurance
            )
        }
        return unauthorized(state.canRefresh ? "expired; refresh it" : "not valid")
    }

    /// Returns the session if its login has the required assurance level.
    ///
    /// - Parameter assurance: The lowest acceptable assurance level, 1 to 3.
    /// - Throws: 401 if there is no session, or its level is too low. For a bearer token, the
    ///   challenge then has the required level as `acr_values` (RFC 9470).
    public func require(assurance: Int = 1) throws -> ValidSession {
        // A login without an assurance level counts as level 1.
        guard let current, max(1, current.assurance) >= assurance else {
            throw makeRefusal(assurance: assurance)
        }
        return current
    }

    /// Validates the token that the request presents.
    func load(_ text: String, isBearer: Bool) async throws {
        let token = SessionToken(rawValue: text)
        state.withLockedValue { ($0.token, $0.isBearer) = (token, isBearer) }
        guard let token else { return }
        try await validate(token)
    }

    private func validate(_ token: SessionToken) async throws {
        let store = try requireStore()
        let (validation, canRefresh) = try await store.perform { deadline in
            try await store.sessions.check(token, from: origin, fields: .all, deadline: deadline)
        }
        state.withLockedValue { state in
            state.session = if case .valid(let session) = validation { session } else { nil }
            state.canRefresh = canRefresh
            state.mismatch = if case .mismatch(let mismatch) = validation { mismatch } else { nil }
        }
    }

    /// Rotates the token if the policy requires it. Concurrent requests get the same new token.
    func rotateIfDue(_ logger: Logger) async {
        let tokenToRotate = state.withLockedValue { state in
            state.cookie == nil && !state.isBearer && state.session?.mustRotate == true
                ? state.token : nil
        }
        guard let tokenToRotate, let store else { return }
        do {
            let rotation = try await store.perform { deadline in
                try await store.sessions.rotateUntilUsed(tokenToRotate, deadline: deadline)
            }
            guard case .rotated(let new) = rotation else { return }
            state.withLockedValue { $0.cookie = .set(new.token) }
        } catch {
            // The old token is still valid, and the next request tries again.
            logger.warning(
                "rotating the session failed; the next request will retry",
                metadata: ["error": "\(error)"]
            )
        }
    }

    // MARK: Logging in and out

    /// Logs a user in, always with a new token. Revokes the request's previous session, to prevent
    /// session fixation.
    ///
    /// - Parameters:
    ///   - subject: The session's owner.
    ///   - options: Properties of the session. If address, user agent or place are `nil`, they are
    ///     taken from the request. Set its `guest` to ``token`` to keep a guest's fields.
    /// - Throws: 503 if the store cannot be reached; `HoldfastError` if it refuses.
    public func logIn(as subject: String, _ options: SessionOptions = SessionOptions()) async throws
    {
        guard !options.issuesRefreshToken else {
            throw HoldfastError(
                .invalidArgument,
                outcome: .notDone,
                message: "a cookie cannot carry a refresh token; call logInDevice"
            )
        }
        var options = options
        if options.deviceID == nil, let deviceCookie {
            let id = DeviceCookie.deviceID(from: deviceCookie)
            options.deviceID = id
            issuedDeviceID.withLockedValue { $0 = id }
        }
        _ = try await create(for: subject, options)
    }

    /// Replaces the request's session. Sets the cookie unless the session has a refresh token.
    func create(for subject: String, _ options: SessionOptions) async throws -> Session {
        let store = try requireStore()
        var options = options
        options.ip = options.ip ?? origin.ip
        options.agent = options.agent ?? origin.agent
        options.place = options.place ?? origin.place
        let resolvedOptions = options
        // Revoke first: the subject may have reached its session limit.
        if let token, token != options.guest, token != options.parent {
            _ = try await store.perform { deadline in
                try await store.sessions.revoke(token, reason: "another login", deadline: deadline)
            }
            state.withLockedValue { $0 = State() }
        }
        let created = try await store.perform { deadline in
            try await store.sessions.create(for: subject, resolvedOptions, deadline: deadline)
        }
        state.withLockedValue { state in
            state = State(
                token: created.token,
                session: ValidSession(created, with: resolvedOptions),
                cookie: created.refreshToken == nil ? .set(created.token) : nil,
                isBearer: created.refreshToken != nil,
                deviceRecognition: created.deviceRecognition
            )
        }
        if created.guest == .adopted { try await validate(created.token) }
        return created
    }

    /// Records that the holder authenticated again, with another factor or from a new origin.
    /// The session keeps its fields and gets a new token. The old token ends at once, so requests
    /// in progress with it fail with 401. A session with a refresh token steps up with
    /// ``refresh(_:assurance:methods:proof:)`` instead.
    ///
    /// - Parameters:
    ///   - assurance: The new assurance level, 1 to 3.
    ///   - methods: The methods of the login, such as `pwd otp`; `nil` to keep them.
    /// - Throws: 401 if the session has ended, 503 if the store cannot be reached; `HoldfastError`
    ///   if the policy does not let the session continue.
    public func stepUp(to assurance: Int, methods: String? = nil) async throws {
        let store = try requireStore()
        guard let token else { throw refusal }
        let newOrigin = mismatch == nil ? nil : origin
        let rotation = try await store.perform { deadline in
            // No grace period: an attacker may have the old token (OWASP ASVS 7.2.4).
            try await store.sessions.rotate(
                token,
                grace: .zero,
                assurance: assurance,
                methods: methods,
                boundTo: newOrigin,
                deadline: deadline
            )
        }
        guard case .rotated(let new) = rotation else { throw refusal }
        state.withLockedValue {
            $0 = State(
                token: new.token,
                cookie: $0.isBearer ? nil : .set(new.token),
                isBearer: $0.isBearer,
                deviceRecognition: $0.deviceRecognition
            )
        }
        try await validate(new.token)
    }

    /// Logs out, even if the token's origin does not match.
    ///
    /// - Parameter reason: The reason to record in lists and events.
    /// - Throws: 503 if the store cannot be reached; the user is then still logged in.
    public func logOut(reason: String = "logout") async throws {
        let store = try requireStore()
        guard let token else { return }
        _ = try await store.perform { deadline in
            try await store.sessions.revoke(token, reason: reason, deadline: deadline)
        }
        state.withLockedValue { $0 = State(cookie: $0.isBearer ? nil : .delete) }
    }

    /// Logs out on all devices.
    ///
    /// - Parameter keepsThisOne: Whether the session of this request remains.
    /// - Returns: How many sessions ended.
    /// - Throws: 401 if the user is not logged in, 503 if the store cannot be reached.
    @discardableResult
    public func logOutEverywhere(keepsThisOne: Bool = false) async throws -> Int {
        let store = try requireStore()
        let currentState = try require().state
        let count = try await store.perform { deadline in
            try await store.sessions.revokeAll(
                of: currentState.subject,
                except: keepsThisOne ? currentState.handle : nil,
                reason: "logout everywhere",
                deadline: deadline
            )
        }
        if !keepsThisOne {
            state.withLockedValue { $0 = State(cookie: $0.isBearer ? nil : .delete) }
        }
        return count
    }

    /// Logs out on all devices, and erases the user's devices and history; see `Sessions.forget`.
    ///
    /// - Returns: How many sessions ended.
    /// - Throws: 401 if the user is not logged in, 503 if the store cannot be reached.
    @discardableResult
    public func forget() async throws -> Int {
        let store = try requireStore()
        let subject = try require().state.subject
        let count = try await store.perform { deadline in
            try await store.sessions.forget(subject, deadline: deadline)
        }
        state.withLockedValue { $0 = State(cookie: $0.isBearer ? nil : .delete) }
        return count
    }

    /// Lists the user's sessions, for example to show the devices.
    ///
    /// - Returns: The sessions, without their tokens.
    /// - Throws: 401 if the user is not logged in, 503 if the store cannot be reached.
    public func devices() async throws -> [SessionInfo] {
        let store = try requireStore()
        let subject = try require().state.subject
        return try await store.perform { deadline in
            try await store.sessions.sessions(of: subject, deadline: deadline)
        }
    }

    // MARK: Attributes

    /// Changes the session's attributes, also in ``current``; see `Sessions.update`.
    ///
    /// - Parameters:
    ///   - initial: Supplies the properties that the session lacks, for example after a login.
    ///   - change: Changes the attributes. Runs on the caller's actor, perhaps several times.
    /// - Returns: The attributes after the change.
    /// - Throws: 401 if the user is not logged in, 503 if the store cannot be reached;
    ///   `HoldfastError` if the store refuses, as after a conflict, or the fields do not decode.
    @discardableResult
    public nonisolated(nonsending) func update<Attributes: Codable & Sendable>(
        _ initial: Attributes,
        _ change: (inout Attributes) -> Void
    ) async throws -> Attributes {
        try await applyUpdate(initial: initial, change)
    }

    /// Like the `update` that takes an initial value, but missing collections default to empty. If
    /// other properties may be missing, pass an initial value instead.
    @discardableResult
    public nonisolated(nonsending) func update<Attributes: Codable & Sendable>(
        _ type: Attributes.Type,
        _ change: (inout Attributes) -> Void
    ) async throws -> Attributes {
        try await applyUpdate(initial: nil, change)
    }

    private nonisolated(nonsending) func applyUpdate<Attributes: Codable & Sendable>(
        initial: Attributes?,
        _ change: (inout Attributes) -> Void
    ) async throws -> Attributes {
        let store = try requireStore()
        guard let token else { throw refusal }
        let stored = try await store.perform { deadline in
            try await store.sessions.applyUpdate(initial: initial, token, origin, deadline, change)
        }
        guard let stored else { throw refusal }
        refreshFields(from: stored.session, of: token)
        return stored.attributes
    }

    /// Copies the fields and the version to `current`, unless a concurrent task of this request has
    /// replaced the token or stored a later version.
    private func refreshFields(from updated: ValidSession, of token: SessionToken) {
        state.withLockedValue { state in
            guard state.token == token, let version = state.session?.state.version,
                version < updated.state.version
            else { return }
            state.session?.exactFields = updated.exactFields
            state.session?.state.version = updated.state.version
        }
    }

    // MARK: Helpers

    /// Returns and clears the pending cookie change; `nil` if there is none.
    func takeCookie() -> CookieChange? { state.withLockedValue { $0.cookie.take() } }

    func requireStore() throws -> StoreAccess {
        guard let store else {
            throw HTTPError(
                .internalServerError,
                message: "this route needs HoldfastSessionMiddleware before it"
            )
        }
        return store
    }
}
