// Describes the HTTP client for which a command runs: its connection, its user and its application.
// Each request copies these values several times, so each has only one reference.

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

/// The caller for whom a command runs, and the application in which.
struct HttpSender: Sendable {
    /// For the node's own reads.
    static let node = HttpSender(Principal(.keys, at: .http, isLocal: true))

    private(set) var principal: Principal
    /// `nil` if the request has needed no login.
    var user: User? { login.first }
    var name: ArraySlice<UInt8>? { user?.name }
    /// Empty, or one user. Each request copies its sender often, and an array is one reference.
    private var login: [User] = []
    var application = ApplicationID.default

    init(_ principal: Principal, _ user: User? = nil) {
        self.principal = principal
        guard let user else { return }
        self.principal.proof = .user(user.role)
        login = [user]
        application = user.application
    }
}
