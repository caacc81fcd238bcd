// Records the incarnation of each admitted peer, and decides which peers to admit. An incarnation
// is the random id of a node's data directory, sent in its handshake (`Hello`).
//
// A node's votes and log entries are on its disk. If a node loses its disk and returns under its
// old id, it can contradict both, and a group could elect two leaders in one term or lose
// acknowledged entries. Raft cannot detect that, but the new disk has a different incarnation. So
// every node that knows the old incarnation refuses the peer, which must rejoin under a new id.
// Peers whose data has a different origin are also refused (DataOrigin.swift).
//
// The owner stores `encoded` in its data directory. It calls `admit` on a copy, because a peer must
// not count as known until its record is durable:
//
//     var next = known
//     switch next.admit(hello) {
//     case .known: continue
//     case .new: write next.encoded durably, then known = next, then continue
//     case .refused(let refusal): log refusal.reason, close the connection
//     }
//
// The format of `encoded`:
//
//     version u8 (1) | cluster 16 | own id u64 | count u32
//     each peer, ascending:  id u64 | incarnation u64
//     CRC-32C u32 of all of this

package import Bytes
package import RaftCore

package enum Admission: Hashable, Sendable {
    /// The peer is allowed: its incarnation matches the record. The records are unchanged, but a
    /// joining node may have adopted an `origin` that it must store.
    case known
    /// The peer is allowed as soon as the change that `admit` made is durable. Until then, no
    /// message of the peer may be processed.
    case new
    case refused(Refusal)

    package enum Refusal: Hashable, Sendable {
        case otherCluster
        case otherGroupCount(peer: UInt16, own: UInt16)
        case ownID(NodeID)
        /// The peer reconnected with a different data directory.
        case otherIncarnation(NodeID, was: Incarnation, now: Incarnation)
        case otherOrigin(NodeID, peer: DataOrigin, own: DataOrigin)
        /// The peer could serve a group below the floor: its release is older than the previous
        /// one, or this node's data shows that the upgrade to that one was not finished.
        case belowFloor(NodeID)
        /// The peer runs the previous release, and the cluster has left its level.
        case previousRelease(NodeID)
        /// The table already has `Limits.knownPeersMax` peers.
        case tooManyPeers
    }
}

/// The incarnations of all admitted peers.
package struct KnownPeers: Hashable, Sendable {
    private struct Peer: Hashable, Sendable {
        var id: NodeID
        var incarnation: Incarnation
    }

    private let cluster: ClusterID
    private let own: NodeID
    private let groupCount: UInt16
    /// The origin of this node's data. Not in `encoded`: the owner stores it elsewhere.
    package var origin: DataOrigin
    /// The highest cluster level of this node's data; the floor if it has none. Not in `encoded`
    /// either.
    package var level = ClusterLevel.floor
    /// Ascending by id.
    private var peers: [Peer] = []

    /// Creates an empty table. `hello` is this node's own.
    package init(own hello: Hello) {
        cluster = hello.cluster
        own = hello.node
        groupCount = hello.groupCount
        origin = hello.origin
    }

    package var count: Int { peers.count }

    package subscript(node: NodeID) -> Incarnation? {
        peers.first { $0.id == node }?.incarnation
    }

    /// Checks a hello and records the incarnation of a new peer. A joining node adopts the
    /// `origin` of the first restored peer, and then refuses peers that were restored from a
    /// different state.
    package mutating func admit(_ hello: Hello) -> Admission {
        guard hello.cluster == cluster else { return .refused(.otherCluster) }
        guard hello.groupCount == groupCount else {
            return .refused(.otherGroupCount(peer: hello.groupCount, own: groupCount))
        }
        guard hello.node != own else { return .refused(.ownID(own)) }
        guard origin.isCompatible(with: hello.origin, isKnown: self[hello.node] != nil) else {
            return .refused(.otherOrigin(hello.node, peer: hello.origin, own: origin))
        }
        if hello.level < .latest {
            guard level < .latest else { return .refused(.previousRelease(hello.node)) }
            guard min(hello.level, level) >= .floor else {
                return .refused(.belowFloor(hello.node))
            }
        }
        if case (.joining, .restored) = (origin, hello.origin) { origin = hello.origin }
        if let was = self[hello.node] {
            let now = hello.incarnation
            return was == now ? .known : .refused(.otherIncarnation(hello.node, was: was, now: now))
        }
        guard peers.count < Limits.knownPeersMax else { return .refused(.tooManyPeers) }
        let index = peers.firstIndex { $0.id > hello.node } ?? peers.endIndex
        peers.insert(Peer(id: hello.node, incarnation: hello.incarnation), at: index)
        return .new
    }
}

// MARK: Error messages

extension Admission.Refusal {
    /// The cause of the refusal and its remedy, for the log.
    package var reason: String {
        switch self {
        case .otherCluster:
            "it belongs to another cluster; check 'cluster-id' on both nodes"
        case .otherGroupCount(let peer, let own):
            "it has \(peer) groups, this node \(own); set 'groups' to the same number on all nodes"
        case .ownID(let id):
            "it uses the id \(id.rawValue) of this node; check 'id' on both nodes"
        case .otherIncarnation(let id, let was, let now):
            """
            node \(id.rawValue) came back with another disk: its data directory was \
            \(was.hexadecimal) and is \(now.hexadecimal). The votes and the data of the old one \
            are missing, so the node cannot rejoin under this id. Put the old directory back, or \
            empty the new one and let the node join under a new id that replaces \(id.rawValue): \
            'holdfast members replace'
            """
        case .otherOrigin(let id, let peer, let own) where peer.hasSkipped || own.hasSkipped:
            """
            node \(id.rawValue) and this node have not skipped the same commands. Give both the \
            same 'skip-commands', with all items, and restart the one that lacked some. A node \
            that has skipped a command which the others keep, or that has lost its disk, must be \
            replaced ('holdfast members replace')
            """
        case .otherOrigin(let id, .restored, .restored):
            """
            node \(id.rawValue) and this node were restored from different backups, or with other \
            flags, another list of ended sessions or another configuration. Stop the wrong one, \
            move its data directory away, and run 'holdfast restore' for it exactly as for \
            the other nodes
            """
        case .otherOrigin(let id, _, .restored):
            """
            this node was restored from a backup, and node \(id.rawValue) was not. If node \
            \(id.rawValue) has run in this cluster and lost its disk, do not restore it again: \
            replace it ('holdfast members replace'). If node \(id.rawValue) is new, stop it, \
            move its data directory away, and run 'holdfast restore' for it with the same backup \
            and flags as here, or start it with --join or 'join: true'. If it is in use, this \
            node needs another 'cluster-id'
            """
        case .otherOrigin(let id, _, _):
            """
            node \(id.rawValue) was restored from a backup, and this node was not. If this node's \
            data is in another directory, start it with that. If it has run in this cluster and \
            lost its disk, do not restore it again: replace it ('holdfast members replace'). If \
            this node is new, stop it, move its data directory away, and run 'holdfast restore' \
            for it with the same backup and flags as for node \(id.rawValue), or start it with \
            --join or 'join: true'. If this node is in use, node \(id.rawValue) needs another \
            'cluster-id'
            """
        case .belowFloor(let id):
            "node \(id.rawValue) runs an older release. " + Self.upgradeRemedy
        case .previousRelease(let id):
            """
            node \(id.rawValue) runs an older release, which does not support this cluster's \
            format (level \(ClusterLevel.latest)). Start it with the release of the other nodes
            """
        case .tooManyPeers:
            "this node has met \(Limits.knownPeersMax) peers, the maximum, removed ones included"
        }
    }
}

extension Incarnation {
    /// Sixteen hexadecimal digits.
    package var hexadecimal: String { rawValue.hexadecimal }
}

// MARK: Encoding

extension KnownPeers {
    private static let formatVersion: UInt8 = 1

    /// The bytes that the owner stores in a file.
    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 33 + 16 * peers.count)
        writer.write(Self.formatVersion)
        writer.write(cluster)
        writer.write(own.rawValue)
        writer.write(UInt32(peers.count))
        for peer in peers {
            writer.write(peer.id.rawValue)
            writer.write(peer.incarnation.rawValue)
        }
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes
    }

    /// Decodes `encoded`. `hello` is this node's own; bytes of another node or cluster are rejected
    /// like damaged ones. After an error, the caller must not continue with an empty table.
    package init(encoded bytes: ArraySlice<UInt8>, own hello: Hello) throws(DecodeError) {
        self.init(own: hello)
        var reader = try ByteReader(checked: bytes)
        let version = try reader.readUInt8()
        guard version == Self.formatVersion else { throw .unknownTag(version) }
        guard try reader.readClusterID() == cluster else {
            throw .invalid("written by a node of another cluster")
        }
        guard try reader.readUInt64() == own.rawValue else {
            throw .invalid("written by another node")
        }
        let count = try reader.readUInt32()
        guard count <= Limits.knownPeersMax else { throw .tooLarge(Int(count)) }
        for _ in 0..<count {
            let id = NodeID(try reader.readUInt64())
            guard let incarnation = Incarnation(rawValue: try reader.readUInt64()),
                peers.last.map({ $0.id < id }) ?? true
            else { throw .invalid("malformed list of peers") }
            peers.append(Peer(id: id, incarnation: incarnation))
        }
        try reader.expectEnd()
    }
}
