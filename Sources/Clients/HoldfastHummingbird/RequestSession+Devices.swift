// Logins of phones and other apps. They get their tokens in the body of a response instead of a
// cookie, and present the short-lived one as `Authorization: Bearer`.

import HTTPTypes
public import HoldfastClient
import Hummingbird
import NIOConcurrencyHelpers

extension RequestSession {
    /// Logs a user in with a short-lived token and a refresh token, and sets no cookie. Revokes the
    /// request's previous session. `options` are as for ``logIn(as:_:)``.
    ///
    /// - Returns: The session, whose two tokens you must send to the device.
    /// - Throws: 503 if the store cannot be reached; `HoldfastError` if it refuses.
    public func logInDevice(as subject: String, _ options: SessionOptions = SessionOptions())
        async throws -> Session
    {
        var options = options
        options.issuesRefreshToken = true
        issuedTokens.withLockedValue { $0 = true }
        return try await create(for: subject, options)
    }

    /// Exchanges a device's refresh token for two new tokens. It does not change ``current``.
    ///
    /// - Parameters:
    ///   - text: The refresh token as the device has sent it.
    ///   - assurance: The level of a new login, 1 to 3; set it only if the holder has just
    ///     authenticated as the owner of this refresh token.
    ///   - methods: The methods of a new login.
    ///   - proof: The device's signature of the refresh token.
    /// - Returns: The session, whose two tokens you must send to the device.
    /// - Throws: 401 if the device must log in again, 409 if another refresh of the device has just
    ///   replaced the token, 503 if the store cannot be reached.
    public func refresh(
        _ text: String,
        assurance: Int? = nil,
        methods: String? = nil,
        proof: Session.DeviceProof? = nil
    ) async throws -> Session {
        let store = try requireStore()
        guard let token = Session.RefreshToken(rawValue: text) else {
            throw unauthorized("this is not a refresh token")
        }
        do {
            let refresh = try await store.perform { deadline in
                try await store.sessions.refresh(
                    token,
                    from: origin,
                    assurance: assurance,
                    methods: methods,
                    proof: proof,
                    deadline: deadline
                )
            }
            guard case .refreshed(let session) = refresh else { throw unauthorized("log in again") }
            issuedTokens.withLockedValue { $0 = true }
            return session
        } catch let error as HoldfastError where error.refusal == .conflict {
            throw HTTPError(.conflict, message: error.message)
        }
    }

    /// Logs a device out by its refresh token, which works however long the device was offline.
    ///
    /// - Throws: 400 if the text is no refresh token; 503 if the store cannot be reached.
    public func logOut(refreshToken text: String) async throws {
        let store = try requireStore()
        guard let token = Session.RefreshToken(rawValue: text) else {
            throw HTTPError(.badRequest, message: "this is not a refresh token")
        }
        _ = try await store.perform { deadline in
            try await store.sessions.revoke(
                refreshToken: token,
                reason: "logout",
                deadline: deadline
            )
        }
    }

    /// Ends one of the user's own sessions; see ``devices()``.
    ///
    /// - Parameter handle: The session's handle. Another user's session is not ended.
    /// - Returns: Whether this call has ended a session.
    /// - Throws: 401 if the user is not logged in, 503 if the store cannot be reached.
    @discardableResult
    public func logOut(device handle: SessionHandle) async throws -> Bool {
        let store = try requireStore()
        let subject = try require().state.subject
        return try await store.perform { deadline in
            try await store.sessions.revoke(
                handle,
                of: subject,
                reason: "logout of a device",
                deadline: deadline
            )
        }
    }

    /// Returns a 401 with the challenge of RFC 6750. `description` must be plain ASCII.
    func unauthorized(
        _ description: String?,
        error: String = "invalid_token",
        assurance: Int? = nil
    ) -> HTTPError {
        let level = assurance.map { #", acr_values="\#($0)""# } ?? ""
        var response = HTTPError(.unauthorized)
        response.headers[.wwwAuthenticate] =
            description.map { #"Bearer error="\#(error)", error_description="\#($0)"\#(level)"# }
            ?? "Bearer"
        return response
    }
}
