// Defines the hello, with which a node identifies itself at the start of a connection to a peer.
//
// A hello is sent in up to two frames:
//
//     frame         content
//     hello frame   cluster id, node id, number of groups
//     supplement    codec version, cluster level, origin of the data, incarnation
//
// The hello frame cannot grow: a node that supports only codec version 1 would close the
// connection. So the supplement is encoded as a message that such a node decodes and ignores: a
// rejected append for group 0 in term 0. No leader has term 0, so no real rejection looks like it.
// (No release used version 1. It exists to test upgrades; see `CodecVersion`.)
//
//     field of the rejection   bits     content
//     previous                 0...2    highest supported codec version
//                              3...7    highest supported cluster level, minus 1
//                              8...61   origin of the data (`DataOrigin.number`)
//     hint.term                0...31   upper half of the incarnation
//     hint.index               0...31   lower half; both halves are 0 if there is no incarnation
//
// The hello frame does not show whether a supplement follows. So `FrameDecoder` holds a hello back
// until the next frame arrives. From a version 1 node, that is its first ordinary message.

package import Bytes
package import RaftCore

/// The identity of a data directory: 64 random bits, drawn when it is created. A node that returns
/// with another incarnation has lost its votes and log entries.
package struct Incarnation: RawRepresentable, Hashable, Sendable {
    package let rawValue: UInt64

    /// Returns `nil` for 0, which encodes "none".
    package init?(rawValue: UInt64) {
        guard rawValue != 0 else { return nil }
        self.rawValue = rawValue
    }
}

/// The handshake with which a node identifies itself to a peer.
package struct Hello: Hashable, Sendable {
    // Sent in the hello frame.

    /// The sender's cluster.
    package var cluster: ClusterID
    /// The sender's id.
    package var node: NodeID
    /// The number of Raft groups. Both sides must distribute the hash slots over the same number.
    package var groupCount: UInt16

    // Sent in the supplement.

    /// The highest codec version that the sender supports; `.v1` if it sends no supplement. A
    /// version that this node does not know is decoded as `.latest`.
    package var version: CodecVersion
    /// The highest cluster level (generation of stored formats and rules) that the sender supports;
    /// `.first` if the sender's release is too old to send it.
    package var level: ClusterLevel
    /// The identity of the sender's data directory; `nil` if its release is too old to send it.
    package var incarnation: Incarnation?
    /// Whether the sender's data started empty, came from a backup, or is still to be received.
    package var origin: DataOrigin

    package init(
        cluster: ClusterID,
        node: NodeID,
        groupCount: UInt16,
        version: CodecVersion,
        level: ClusterLevel = .first,
        incarnation: Incarnation?,
        origin: DataOrigin = .bootstrapped
    ) {
        self.cluster = cluster
        self.node = node
        self.groupCount = groupCount
        self.version = version
        self.level = level
        self.incarnation = incarnation
        self.origin = origin
    }
}

extension Hello {
    /// The incarnation is sent as two 32-bit words, because decoders reject terms and indexes above
    /// 2^62.
    private static let upperWordShift: UInt64 = 32
    private static let wordMask = UInt64(UInt32.max)

    // The layout of `previous`, from its lowest bit: version, level, origin.
    private static let versionBits: UInt64 = 3
    private static let levelBits: UInt64 = 5
    private static let originShift: UInt64 = versionBits + levelBits

    /// Whether a field of the supplement differs from the value that a receiver assumes without
    /// one.
    var needsSupplement: Bool {
        version > .v1 || level > .first || incarnation != nil || origin != .bootstrapped
    }

    /// Encodes the supplement as a message to `peer`.
    func supplement(to peer: NodeID) -> Message {
        let bits = incarnation?.rawValue ?? 0
        let hint = LogPosition(
            term: Term(bits >> Self.upperWordShift),
            index: LogIndex(bits & Self.wordMask)
        )
        // Minus 1, so that the zero bits from a release that sends no level mean level 1.
        let levelField = UInt64(level.rawValue - 1)
        let versionAndLevel = levelField << Self.versionBits | UInt64(version.rawValue)
        let previous = LogIndex(origin.number << Self.originShift | versionAndLevel)
        return Message(
            from: node,
            to: peer,
            term: .zero,
            body: .appendResponse(.rejected(previous: previous, hint: hint))
        )
    }

    /// Completes this hello from `message`, the frame after the hello frame. Returns `false` and
    /// changes nothing if `message` is not a supplement. Throws if the supplement is from another
    /// node, has version 0, or has a half of the incarnation that exceeds 32 bits.
    mutating func readSupplement(_ message: Message) throws(DecodeError) -> Bool {
        guard message.term == .zero,
            case .appendResponse(.rejected(let previous, let hint)) = message.body
        else { return false }
        let versionAndLevel = previous.rawValue % (1 << Self.originShift)
        origin = DataOrigin(number: previous.rawValue >> Self.originShift)
        level = ClusterLevel(rawValue: UInt8(versionAndLevel >> Self.versionBits) + 1)
        let versionField = versionAndLevel % (1 << Self.versionBits)
        guard message.from == node, let version = CodecVersion(negotiatedWith: versionField),
            hint.term.rawValue <= Self.wordMask, hint.index.rawValue <= Self.wordMask
        else { throw .invalid("supplement does not match its hello") }
        self.version = version
        let bits = hint.term.rawValue << Self.upperWordShift | hint.index.rawValue
        incarnation = Incarnation(rawValue: bits)
        return true
    }
}
