// The secret token and the public handle of a session. The token gives access, the handle only
// identifies the session. A token must never appear in a description, a dump or an error.
//
// The server and HoldfastWire call a token a session id.

import Bytes
import HoldfastWire

/// The secret that a session's holder presents, such as in a cookie. It gives full access to the
/// session.
///
/// To prevent accidental logging, its description contains only the handle. Tokens are compared in
/// constant time.
public struct SessionToken: Sendable {
    let id: SessionID

    init(_ id: SessionID) { self.id = id }

    /// Reads a token as its holder presents it.
    ///
    /// - Parameter rawValue: The text: 69 characters that are safe in URLs and headers.
    /// - Returns: `nil` if the text cannot be a token; the cluster need not be asked.
    public init?(rawValue: String) {
        guard let id = SessionID(parsing: Array(rawValue.utf8)) else { return nil }
        self.id = id
    }

    /// The token's text, for the session's holder only.
    public var rawValue: String { id.text }

    /// The session's handle.
    public var handle: SessionHandle { SessionHandle(id.handle) }
}

extension SessionToken: Equatable {
    /// Compares two tokens in constant time.
    public static func == (left: SessionToken, right: SessionToken) -> Bool { left.id == right.id }
}

extension SessionToken: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    /// The handle and a placeholder for the secret.
    public var description: String { "\(handle).[secret]" }
    /// The same as ``description``.
    public var debugDescription: String { description }
    /// A mirror without the secret, for `dump` and the like.
    public var customMirror: Mirror { Mirror(self, children: ["handle": handle]) }
}

/// The public identifier of a session. It can be shown, listed and revoked, but gives no access.
public struct SessionHandle: Hashable, Sendable {
    let wire: Bytes.SessionHandle

    init(_ wire: Bytes.SessionHandle) { self.wire = wire }

    /// Reads a handle.
    ///
    /// - Parameter rawValue: The text: 22 characters that are safe in URLs and headers.
    /// - Returns: `nil` if the text is not a handle.
    public init?(rawValue: String) {
        guard let wire = Bytes.SessionHandle(Array(rawValue.utf8)) else { return nil }
        self.wire = wire
    }

    /// The handle's text.
    public var rawValue: String { wire.text }
}

extension SessionHandle: CustomStringConvertible {
    /// The handle's text, which is not secret.
    public var description: String { rawValue }
}
