// Describes a caller to `AccessPolicy`.

package import StateMachine

package enum ClientPort: Sendable {
    /// RESP. Replies MOVED if another node leads the group.
    case cluster
    /// RESP. Serves all groups, as the HTTP port does.
    case standalone
    case http
    /// The HTTP routes for proxies.
    case gateway

    var isHTTP: Bool { self == .http || self == .gateway }
}

package struct Principal: Sendable {
    /// What the caller has shown.
    package enum Proof: Equatable, Sendable {
        case anonymous
        /// The client name of a node, which any client can send.
        case nodeName
        case user(UserRole)
        /// An address of `gateway.trusted-proxies`.
        case trustedProxy
        /// The secret keys that all nodes share: it is a node, or the operator's tool.
        case keys
        /// The same, but it is no member anymore. It may not know that, and has outdated users.
        case removedNode
    }

    package var proof: Proof
    package let port: ClientPort
    /// Whether the caller is on the node's host.
    package let isLocal: Bool

    package init(_ proof: Proof, at port: ClientPort, isLocal: Bool) {
        self.proof = proof
        self.port = port
        self.isLocal = isLocal
    }

    package var isAnonymous: Bool { proof == .anonymous || proof == .nodeName }
    package var hasKeys: Bool { proof == .keys || proof == .removedNode }
}
