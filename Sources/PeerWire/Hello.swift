// Defines the handshake that opens a link: the sender's cluster, id, incarnation and versions.
//
// A build that only supports version 1 closes the connection on any other hello format. So newer
// fields follow in a second frame, the supplement, which such a build decodes and ignores. The
// supplement is encoded as an append response for group 0 in term 0. No leader has term 0, so it
// cannot be mistaken for a real response.
//
//     append response, rejected     previous index   bits 0...2: the highest supported version;
//                                                    3...7: the highest cluster level minus 1;
//                                                    above: the origin of the data
//                                                    (DataOrigin.swift)
//                                   hint's term      the incarnation's upper 32 bits
//                                   hint's index     its lower 32 bits; 0 and 0: none
//
// A decoder of a later version waits for the frame after the hello before it returns the hello. A
// version 1 node sends no supplement, so its hello is returned when its first message arrives.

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
    package var cluster: ClusterID
    package var node: NodeID
    /// Both sides must distribute the slots over the same number of groups.
    package var groupCount: UInt16
    /// The highest version that the sender supports. The decoder replaces a version unknown to this
    /// build by the latest known one.
    package var version: CodecVersion
    /// The highest cluster level that the sender supports; `.first` if its release sends no level.
    package var level: ClusterLevel
    /// `nil` if the release does not send it.
    package var incarnation: Incarnation?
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
    /// The incarnation is sent as two 32-bit words.
    private static let upperWordShift: UInt64 = 32
    private static let wordMask = UInt64(UInt32.max)
    private static let codecBits: UInt64 = 3
    /// The bits of version and level together.
    private static let versionBits: UInt64 = 8

    /// Whether any field cannot be expressed in a version 1 hello.
    var needsSupplement: Bool {
        version > .v1 || level > .first || incarnation != nil || origin != .bootstrapped
    }

    /// Returns the message that follows the hello to `peer`.
    func supplement(to peer: NodeID) -> Message {
        let bits = incarnation?.rawValue ?? 0
        let hint = LogPosition(
            term: Term(bits >> Self.upperWordShift),
            index: LogIndex(bits & Self.wordMask)
        )
        let versions = UInt64(level.rawValue - 1) << Self.codecBits | UInt64(version.rawValue)
        let previous = LogIndex(origin.number << Self.versionBits | versions)
        return Message(
            from: node,
            to: peer,
            term: .zero,
            body: .appendResponse(.rejected(previous: previous, hint: hint))
        )
    }

    /// Reads the supplement from the frame after the hello. Returns `false` if that frame is not a
    /// supplement.
    mutating func readSupplement(_ message: Message) throws(DecodeError) -> Bool {
        guard message.term == .zero,
            case .appendResponse(.rejected(let previous, let hint)) = message.body
        else { return false }
        let versions = previous.rawValue % (1 << Self.versionBits)
        origin = DataOrigin(number: previous.rawValue >> Self.versionBits)
        level = ClusterLevel(rawValue: UInt8(versions >> Self.codecBits) + 1)
        let codec = versions % (1 << Self.codecBits)
        guard message.from == node, let version = CodecVersion(negotiatedWith: codec),
            hint.term.rawValue <= Self.wordMask, hint.index.rawValue <= Self.wordMask
        else { throw .invalid("supplement does not match its hello") }
        self.version = version
        let bits = hint.term.rawValue << Self.upperWordShift | hint.index.rawValue
        incarnation = Incarnation(rawValue: bits)
        return true
    }
}
