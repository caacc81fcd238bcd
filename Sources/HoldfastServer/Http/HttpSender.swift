// Describes the HTTP client for which a command runs: its connection, its user and its application.
// Each request copies these values several times, so each has only one reference.

import Commands
import NIOCore
import RaftCore
import Requests
import StateMachine
import Synchronization

/// The HTTP client for which a call runs.
struct Caller: Sendable {
    final class Socket: Sendable {
        let address: SocketAddress?
        /// Becomes `true` when the client closes its side.
        let hasInputEnded = Atomic(false)

        fileprivate init(_ address: SocketAddress?) { self.address = address }
    }

    /// When the last bytes of its request were read.
    var sentAt = Instant.zero
    let socket: Socket

    init(at address: SocketAddress? = nil) { socket = Socket(address) }
}

/// The user for whom a call runs, and the application in which.
struct HttpSender: Sendable {
    /// `nil` if the request has needed no login.
    var user: User? { login.first }
    var name: ArraySlice<UInt8>? { user?.name }
    /// Empty, or one user. Each request copies its sender often, and an array is one reference.
    private var login: [User] = []
    private(set) var application = ApplicationID.default

    init() {}

    init(_ user: User) {
        login = [user]
        application = user.application
    }

    /// Whether no role keeps it from what an operator may do.
    var isUnrestricted: Bool { user?.role.allows(.admin) != false }

    /// Enters the application that a request names. Returns the problem if it cannot.
    mutating func choose(_ name: String, at node: NodeContext) -> String? {
        let isCurrent = node.users.rule != .unknown
        let id = node.users.applications.id(named: name.utf8)
        guard id == application || isUnrestricted else {
            return "the user does not belong to the application '\(name)'"
        }
        guard id != nil || isCurrent else { return HttpLogin.usersUnknown }
        guard let id else { return "there is no application '\(name)'; see 'holdfast apps list'" }
        application = id
        return nil
    }
}
