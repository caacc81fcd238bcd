// The versions of the peer protocol, and how a sender learns which version its receiver supports,
// so that the nodes of a cluster can be upgraded one by one.
//
// Links (connections between nodes) are mostly one-way, so a node learns a peer's highest version
// from the handshake (`Hello`) on the peer's incoming link. Until that hello arrives, and again
// after the peer's last link has closed, the peer may run any release that the cluster's level
// allows.

package import Bytes
package import RaftCore

/// A version of the frames. Each belongs to the cluster level with the same number.
package enum CodecVersion: UInt8, Hashable, Comparable, Sendable {
    case v6 = 6
    /// Adds the plain hello and its reply, and a node's progress and consent to a higher level.
    case v7 = 7

    package static let latest = CodecVersion.v7

    package static func < (left: CodecVersion, right: CodecVersion) -> Bool {
        left.rawValue < right.rawValue
    }

    /// Returns the version for a peer that supports at least `level`.
    package init(for level: ClusterLevel) { self = level < .latest ? .v6 : .latest }
}

/// What each connected peer supports. Tracked per node rather than per link, because the peer's
/// hello may arrive on a link that another thread serves.
package struct ConnectedPeers: Sendable {
    package struct Peer: Sendable {
        /// The highest cluster level that it supports.
        package var level: ClusterLevel
        /// From its latest notice; `nil` before the first since its latest hello.
        package var consent: RiseConsent?
        /// The number of open links from the peer.
        fileprivate var links: Int
    }

    private var peers: [NodeID: Peer] = [:]

    package init() {}

    /// Returns `nil` while `node` has no link.
    package subscript(node: NodeID) -> Peer? { peers[node] }

    /// Records a hello. The latest hello counts: a peer that restarted with another release sends a
    /// new one while its old links may still be open.
    package mutating func opened(by hello: Hello) {
        peers[hello.node] = Peer(level: hello.level, links: 1 + (peers[hello.node]?.links ?? 0))
    }

    /// Records the end of a link that had sent a hello.
    package mutating func closed(by node: NodeID) {
        peers[node]?.links -= 1
        if peers[node]?.links == 0 { peers[node] = nil }
    }

    package mutating func received(_ notice: Notice) {
        if let consent = notice.consent { peers[notice.from]?.consent = consent }
    }
}
