// Results of session operations. A session that has ended is a result, not an error.
//
// A session's subject is the user that it belongs to; its holder is the browser or device that
// presents its token.

/// A new session, or one with a new token.
public struct Session: Equatable, Sendable {
    /// The secret for the session's holder. The cluster does not store it, and returns it again
    /// only if the previous token is rotated again within its grace period.
    public var token: SessionToken
    /// The session's properties and timeouts.
    public var state: SessionState
    /// The secret that gets the next token, if ``SessionOptions/issuesRefreshToken`` was set.
    public var refreshToken: RefreshToken?
    /// When ``token`` expires, if there is a refresh token.
    public var tokenExpiresAt: Timestamp?
    /// What has become of ``SessionOptions/guest``; `nil` without one.
    public var guest: Guest?
    /// Whether the login's device is known; `nil` without ``SessionOptions/deviceID``, and after a
    /// rotation or a refresh.
    public var deviceRecognition: DeviceRecognition?

    /// The result for a guest's session. In every case its token has ended.
    public struct Guest: RawRepresentable, Hashable, Sendable {
        /// The result's name as the server sent it. Other than those below, it is the status that
        /// the guest's session had: `expired`, `revoked` or `unknown`.
        public var rawValue: String

        /// Creates a result from its name.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// The new session has the guest's fields.
        public static let adopted = Guest(rawValue: "adopted")
        /// The guest's fields did not fit beside those of the login, and are lost.
        public static let tooLarge = Guest(rawValue: "too-large")
    }
}

/// The properties of a live session.
public struct SessionState: Hashable, Sendable {
    /// The session's public identifier.
    public var handle: SessionHandle
    /// The session's subject.
    public var subject: String
    /// Increases with each change of the session's fields.
    public var version: Int64
    /// When the session was created.
    public var createdAt: Timestamp
    /// When the session ends if it is not used; `nil` if it has no idle timeout.
    public var idleExpiresAt: Timestamp?
    /// When the session ends regardless of use, unless it is renewed.
    public var expiresAt: Timestamp
}

/// Whether a token is valid and, if not, why.
public enum Validation: Hashable, Sendable {
    /// The token is valid.
    case valid(ValidSession)
    /// The session reached its idle or absolute timeout, or a token that came with a refresh token
    /// reached its end; see ``Sessions/check(_:from:touch:fields:deadline:)``.
    case expired
    /// The session was ended.
    case revoked(Revocation)
    /// The session is live, but the token was presented from an origin that does not match.
    case mismatch(Mismatch)
    /// There is no such session; it may have ended too long ago to be remembered.
    case unknown
}

/// The session of a valid token.
public struct ValidSession: Hashable, Sendable {
    /// The session's properties and timeouts.
    public var state: SessionState
    /// When its token was issued: at the login, or at the last rotation.
    public var issuedAt: Timestamp
    /// When the holder last authenticated: at the login, or before a rotation that set the
    /// assurance level or the origin. Check this before an action that needs a recent login.
    public var loggedInAt: Timestamp
    /// The assurance level of the login, 1 to 3; 0 if not given.
    public var assurance: Int
    /// The requested fields that exist, by their exact names.
    public var exactFields: SessionFields
    /// Whether to give the holder a new token with
    /// ``Sessions/rotate(_:grace:assurance:methods:boundTo:deadline:)``: the token has reached the
    /// policy's rotation age, or it was already rotated and its grace period will end soon.
    public var mustRotate: Bool
    /// The parts of the origin that do not match, if the policy's mismatch rule is `warn`.
    public var differences: Set<Mismatch.Part> = []
    /// The methods of the latest login that named any, such as `pwd otp`; empty if none did.
    public var methods = ""
    /// When the token expires, if the session has a refresh token.
    public var tokenExpiresAt: Timestamp?
    /// The change of place since the latest login; `nil` if there was none. Every holder of the
    /// token gets it, until a rotation or a refresh with an assurance level or methods.
    public var placeAlert: PlaceAlert?
}

extension ValidSession {
    /// The requested fields that exist. See ``SessionFields/dictionary`` for how names that Swift
    /// treats as equal are kept apart.
    public var fields: [String: [UInt8]] {
        get { exactFields.dictionary }
        set { exactFields = SessionFields(newValue) }
    }

    package init(_ session: Session, with options: SessionOptions) {
        self.init(
            state: session.state,
            issuedAt: session.state.createdAt,
            loggedInAt: session.state.createdAt,
            assurance: options.assurance ?? 0,
            exactFields: SessionFields(options.fields),
            mustRotate: false,
            methods: options.methods ?? "",
            tokenExpiresAt: session.tokenExpiresAt
        )
    }
}

/// How a session was ended.
public struct Revocation: Hashable, Sendable {
    /// When the session was ended.
    public var at: Timestamp
    /// The reason given by the caller that ended the session; empty if not given.
    public var reason: String
    /// Who ended it; empty if not given.
    public var by: String
}

/// The result of a renewal.
public enum Renewal: Hashable, Sendable {
    /// The session was renewed.
    case renewed(SessionState)
    /// The session had reached its idle or absolute timeout.
    case expired
    /// The session had been ended.
    case revoked
    /// There is no such session.
    case unknown
}

/// One session in a list. It has no token, so a list gives no access.
public struct SessionInfo: Hashable, Sendable {
    /// The session's public identifier.
    public var handle: SessionHandle
    /// Increases with each change of the session's fields.
    public var version: Int64
    /// When the session was created.
    public var createdAt: Timestamp
    /// When its token was issued: at the login, or at the last rotation.
    public var issuedAt: Timestamp
    /// When the holder last authenticated.
    public var loggedInAt: Timestamp
    /// When the session was last used. A use shortly after the previous one is not recorded.
    public var lastUsedAt: Timestamp
    /// When the session ends if it is not used; `nil` if it has no idle timeout.
    public var idleExpiresAt: Timestamp?
    /// When the session ends regardless of use, unless it is renewed.
    public var expiresAt: Timestamp
    /// The holder's network address; empty if not given.
    public var ip: String
    /// The holder's user agent; empty if not given.
    public var agent: String
    /// The device's label; empty if not given.
    public var device: String
    /// The assurance level of the login, 1 to 3; 0 if not given.
    public var assurance: Int
    /// The name of the session's policy; empty for `default`.
    public var policy: String
    /// The methods of the latest login that named any; empty if none did.
    public var methods = ""
    /// The address recorded with the latest place; empty if not given, and `nil` without
    /// ``Policy/tracksPlaces``.
    public var lastIP: String?
    /// The label of the latest place; empty if it has none, and `nil` without
    /// ``Policy/tracksPlaces``.
    public var lastPlace: String?
    /// As ``ValidSession/placeAlert``.
    public var placeAlert: ValidSession.PlaceAlert?
    /// Whether it is a middleware's key that `SESSION ATTACH` has given an owner. Its uses are not
    /// recorded.
    public var isAttached = false
    /// The handle of its ``SessionOptions/parent``.
    public var parent: SessionHandle?
    /// The fields that were requested and exist.
    public var fields: [String: [UInt8]] = [:]
}

/// The fields of a session to return.
public enum FieldSelection: Hashable, Sendable {
    /// No fields.
    case none
    /// The named fields, if they exist. Requires at least one name.
    case named([String])
    /// All fields.
    case all
}
