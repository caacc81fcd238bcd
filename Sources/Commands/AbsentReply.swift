// Replies to arguments that cannot be a session id or a stored key, such as the cookie of another
// application. The reply is the same as for a session or key that does not exist, and no group has
// to be queried.

import HoldfastWire

/// The reply to a command on a session or key that cannot exist.
package enum AbsentReply: Hashable, Sendable {
    /// A map with the status `unknown`, for `SESSION VALIDATE`, `RENEW` and `ROTATE`.
    case unknownSession
    case null
    case integer(Int64)
    /// `none`, the reply of TYPE.
    case noType

    static let zero = AbsentReply.integer(0)
}

extension ReplyWriter {
    /// Writes the reply for a session or key that does not exist.
    package mutating func absent(_ reply: AbsentReply) {
        switch reply {
        case .unknownSession:
            map(1)
            pair("status", "unknown")
        case .null: null()
        case .integer(let number): integer(number)
        case .noType: status("none")
        }
    }
}
