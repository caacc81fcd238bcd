// The only error that the client throws. `code` says what happened, `outcome` whether the call may
// have taken effect. It must never report `notDone` unless that is certain, and never contain a
// session token or a value.

/// The reason why a call has no result.
///
/// A normal outcome, such as a revoked session, is a result and not an error. ``outcome`` says
/// whether the cluster may have executed the call although it failed.
public struct HoldfastError: Error, Hashable, Sendable {
    /// What happened. Later versions may add codes, so a `switch` over them needs a `default`.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        private let name: String

        /// The cluster understood the call and refused it; see ``HoldfastError/refusal``.
        public static let refused = Code(name: "refused")
        /// The connection was lost, or the leader changed, after the call was sent. The call may
        /// have taken effect, and it is not safe to retry automatically.
        public static let outcomeUnknown = Code(name: "outcomeUnknown")
        /// The call's deadline passed. ``HoldfastError/message`` describes the last failure.
        public static let deadlineExceeded = Code(name: "deadlineExceeded")
        /// The calling task was cancelled.
        public static let cancelled = Code(name: "cancelled")
        /// The client is shut down, or about to be.
        public static let shutdown = Code(name: "shutdown")
        /// The client cannot read the server's reply.
        public static let protocolViolation = Code(name: "protocolViolation")
        /// An argument is outside its documented range. The call changed nothing.
        public static let invalidArgument = Code(name: "invalidArgument")
        /// The session's fields do not decode to the requested type.
        public static let undecodable = Code(name: "undecodable")
        /// No node can be reached, because their certificates fail verification or the client's TLS
        /// settings do not fit. ``HoldfastError/message`` names the cause.
        public static let tlsFailed = Code(name: "tlsFailed")

        /// The code's name.
        public var description: String { name }
    }

    /// Whether a call took effect.
    public enum Outcome: Hashable, Sendable {
        /// The call changed nothing, and no delayed attempt can take effect later.
        case notDone
        /// The call may have taken effect, or may still do so.
        case unknown
    }

    /// The first word of the server's error, such as `CONFLICT`. Newer servers may send others.
    public struct Refusal: Hashable, Sendable, CustomStringConvertible {
        /// The error prefix as the server sent it.
        public var rawValue: String

        /// Creates a refusal from its raw value.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// The data to change has a newer version, or a new token is already taken by a live or
        /// ended session.
        public static let conflict = Refusal(rawValue: "CONFLICT")
        /// The subject has reached its session limit.
        public static let limit = Refusal(rawValue: "LIMIT")
        /// The cluster's memory is full: it accepts no new data but keeps what it has.
        public static let full = Refusal(rawValue: "OOM")
        /// The user lacks the permission for this call.
        public static let notPermitted = Refusal(rawValue: "NOPERM")
        /// The user's name or password is wrong, or the user is disabled.
        public static let wrongPassword = Refusal(rawValue: "WRONGPASS")
        /// The cluster serves only clients that log in, and this one has no credentials.
        public static let loginRequired = Refusal(rawValue: "NOAUTH")
        /// The call is invalid; the message says why.
        public static let error = Refusal(rawValue: "ERR")

        /// The raw value.
        public var description: String { rawValue }
    }

    /// What happened.
    public var code: Code
    /// Whether the call took effect. A read-only call never changes anything.
    public var outcome: Outcome
    /// A sentence for logs, without secrets. Its wording may change.
    public var message: String
    /// The server's error prefix if ``code`` is `refused`; otherwise `nil`.
    public var refusal: Refusal?
    /// Whether the node of the last attempt refuses this client, or fails its checks.
    package var isLockedOut = false

    /// Creates an error; useful in tests of code that calls this client.
    public init(_ code: Code, outcome: Outcome, message: String, refusal: Refusal? = nil) {
        self.code = code
        self.outcome = outcome
        self.message = message
        self.refusal = refusal
    }
}

extension HoldfastError: CustomStringConvertible {
    /// Code, outcome and message on one line.
    public var description: String {
        let effect = outcome == .notDone ? "nothing was done" : "the outcome is unknown"
        return "\(code) (\(effect)): \(message)"
    }
}

extension HoldfastError {
    static func invalid(_ message: String) -> HoldfastError {
        HoldfastError(.invalidArgument, outcome: .notDone, message: message)
    }
}
