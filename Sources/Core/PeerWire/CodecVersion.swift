// The versions of the peer protocol, and how a sender learns which version its receiver supports,
// so that the nodes of a cluster can be upgraded one by one.
//
// No release used version 1, and no node could be upgraded from it in place, because the log's own
// format changed at the same time. Version 1 exists to test the next upgrade: the simulator runs
// clusters in which some nodes only support version 1.
//
// Links (connections between nodes) are mostly one-way, so a node learns a peer's highest version
// from the handshake (`Hello`) on the peer's incoming link. Until that hello arrives, and again
// after the peer's last link has closed, the node sends version 1: every node can read it, and a
// peer may reconnect with an older release.

package import Bytes
package import RaftCore

/// A version of the frames after the hello. A node can read all versions up to the one in its
/// hello.
package enum CodecVersion: UInt8, Hashable, Comparable, Sendable {
    /// Elections, appends of commands, heartbeats: one frame for each message.
    case v1 = 1
    /// Adds membership entries, snapshots, fingerprints, log repair, loss checks and notices, and
    /// combines the heartbeats of all groups in one frame.
    case v2 = 2
    /// Adds the read requests of followers, heartbeats that are not for a lease, and the notices of
    /// placed groups.
    case v3 = 3
    /// Adds the ports of the sender to its notices.
    case v4 = 4
    /// Adds vitals.
    case v5 = 5
    /// Adds the group's time, a follower's room and uses, and the present symptoms of a node.
    case v6 = 6

    package static let latest = CodecVersion.v6

    package static func < (left: CodecVersion, right: CodecVersion) -> Bool {
        left.rawValue < right.rawValue
    }

    /// Returns the latest version that this build shares with a peer that supports `number`; `nil`
    /// for 0, which is invalid.
    init?(negotiatedWith number: UInt64) {
        guard number > 0 else { return nil }
        let shared = min(number, UInt64(Self.latest.rawValue))
        self.init(rawValue: UInt8(shared))
    }

    /// Returns the first version that can encode `body`.
    init(neededBy body: Message.Body) {
        switch body {
        case .uses:
            self = .v6
        case .readRequest, .readResponse:
            self = .v3
        case .snapshotChunk, .snapshotResponse, .fingerprint, .repairRequest, .repairResponse,
            .lossCheckRequest, .lossCheckResponse:
            self = .v2
        case .appendRequest(let request):
            self = request.entries.contains(where: \.isMembership) ? .v2 : .v1
        case .preVoteRequest, .preVoteResponse, .voteRequest, .voteResponse, .appendResponse,
            .heartbeat, .heartbeatResponse, .timeoutNow:
            self = .v1
        }
    }
}

extension Entry {
    fileprivate var isMembership: Bool {
        if case .membership = content { true } else { false }
    }
}

/// The version to use for each peer. Tracked per node rather than per link, because the peer's
/// hello may arrive on a link that another thread serves.
package struct PeerVersions: Sendable {
    private struct Peer {
        var id: NodeID
        var version: CodecVersion
        var level: ClusterLevel
        /// The number of open links from the peer.
        var links: Int
    }

    private let own: CodecVersion
    private var peers: [Peer] = []

    /// Creates an empty table. `own` is the highest version that this node sends.
    package init(own: CodecVersion) { self.own = own }

    /// Records a hello. The latest hello counts: a peer that restarted with another release sends a
    /// new one while its old links may still be open.
    package mutating func opened(by hello: Hello) {
        if let index = peers.firstIndex(where: { $0.id == hello.node }) {
            peers[index].version = hello.version
            peers[index].level = hello.level
            peers[index].links += 1
        } else {
            peers.append(
                Peer(id: hello.node, version: hello.version, level: hello.level, links: 1)
            )
        }
    }

    /// Records the end of a link that had sent a hello. After the last one the peer's version is
    /// unknown.
    package mutating func closed(by node: NodeID) {
        guard let index = peers.firstIndex(where: { $0.id == node }) else { return }
        peers[index].links -= 1
        if peers[index].links == 0 { peers.remove(at: index) }
    }

    /// The version to use for `node`: the lower of its version and this node's, or version 1 if its
    /// version is unknown.
    package subscript(node: NodeID) -> CodecVersion {
        guard let peer = peers.first(where: { $0.id == node }) else { return .v1 }
        return min(own, peer.version)
    }

    /// The highest cluster level that `node` understands; `nil` while it has no link.
    package func level(of node: NodeID) -> ClusterLevel? { peers.first { $0.id == node }?.level }
}
