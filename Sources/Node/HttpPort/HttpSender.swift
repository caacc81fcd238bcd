// Describes the HTTP client for which a command runs: its connection, its user and its application.
// Each request copies these values several times, so each has only one reference.

package import NIOCore
package import RaftCore
package import Requests
package import StateMachine
package import Synchronization

/// The HTTP client for which a call runs.
package struct Caller: Sendable {
    package final class Socket: Sendable {
        package let address: SocketAddress?
        /// Becomes `true` when the client closes its side.
        package let hasInputEnded = Atomic(false)

        fileprivate init(_ address: SocketAddress?) { self.address = address }
    }

    /// When the last bytes of its request were read.
    package var sentAt = Instant.zero
    package let socket: Socket

    init(at address: SocketAddress? = nil) { socket = Socket(address) }
}

/// The caller for whom a command runs, and the application in which.
package struct HttpSender: Sendable {
    /// For the node's own reads.
    package static let node = HttpSender(Principal(.keys, at: .http, isLocal: true))

    package private(set) var principal: Principal
    /// `nil` if the request has needed no login.
    package var user: User? { login.first }
    package var name: ArraySlice<UInt8>? { user?.name }
    /// Empty, or one user. Each request copies its sender often, and an array is one reference.
    private var login: [User] = []
    package var application = ApplicationID.default

    init(_ principal: Principal, _ user: User? = nil) {
        self.principal = principal
        guard let user else { return }
        self.principal.proof = .user(user.role)
        login = [user]
        application = user.application
    }
}
