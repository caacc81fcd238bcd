// Why a group has not decided a request, and how a node passes that on to another node or a proxy:
// it appends a code to the error, which the receiver removes.
//
//     -UNAVAILABLE no leader for slot 7; nothing was done [holdfast:noLeader]
//     -WRONGTYPE Operation against a key holding the wrong kind of value [holdfast:decided]
//
// So the texts can change, and an error that a script returns is never taken for a node's.

package import Bytes

extension ErrorReply {
    /// Except for `unknown`, the attempt has done nothing.
    package enum Failure: String, Sendable {
        /// The node that was asked knows another leader.
        case moved
        case noLeader
        /// The write was still waiting at its leader when its connection was recalled.
        case recalled
        /// The write has reached the log without its predecessor.
        case early
        /// The group keeps receipts for no further sender.
        case unnumbered
        /// The presented token is an old one. The group acts on that only if it is repeated.
        case unconfirmed
        /// The node that was asked, or the node that asked, is no member anymore.
        case removed
        /// Any other cause for which another node might do better.
        case unavailable
        /// The group's level is too low.
        case oldLevel
        /// A limit, or a missing permission.
        case refused
        /// A write may have been executed, or may still be.
        case unknown
    }

    /// What the error means, unless a group has decided it.
    package var failure: Failure {
        if let mark { return mark }
        return switch code {
        case "MOVED": .moved
        case "OLDLEVEL": .oldLevel
        case "UNAVAILABLE": effect == .unknown ? .unknown : .unavailable
        default: .refused
        }
    }

    package func marked(_ failure: Failure) -> ErrorReply {
        var error = self
        error.mark = failure
        return error
    }

    private static let codeStart = " [holdfast:"
    private static let decidedCode = "decided"

    package func withCode(isDecided: Bool) -> ErrorReply {
        ErrorReply(text + Self.codeStart + (isDecided ? Self.decidedCode : failure.rawValue) + "]")
    }

    /// Reads an error from a node. `isDecided` means that it is the group's own reply.
    package var withoutCode: (error: ErrorReply, isDecided: Bool) {
        let bytes = text.utf8
        guard bytes.last == UInt8(ascii: "]"), let start = bytes.lastIndex(of: UInt8(ascii: " ")),
            bytes[start...].starts(with: Self.codeStart.utf8)
        else { return meaningOfText }
        let error = ErrorReply(Self.string(bytes[..<start]))
        let name = Self.string(bytes[start...].dropFirst(Self.codeStart.utf8.count).dropLast())
        guard name != Self.decidedCode else { return (error, true) }
        // A later release may have further codes.
        return (error.marked(Failure(rawValue: name) ?? error.failure), false)
    }
}

extension ErrorReply {
    package static func moved(slot: UInt16, host: String, port: Int) -> ErrorReply {
        ErrorReply("MOVED \(slot) \(host):\(port)")
    }

    /// The slot and the leader's `host:port` of a well-formed MOVED.
    package var redirect: (slot: UInt16, address: String)? {
        let words = text.utf8.split(separator: UInt8(ascii: " ")).map(Self.string)
        guard words.count >= 3, words[0] == "MOVED", let slot = UInt16(words[1]),
            slot < HashSlot.count
        else { return nil }
        return (slot, words[2])
    }

    package static func noLeader(_ detail: String) -> ErrorReply {
        notDone("UNAVAILABLE no leader \(detail)").marked(.noLeader)
    }

    /// For a forwarded write whose connection is closing.
    package static let recalled = noLeader("on a closing connection").marked(.recalled)
    /// For a numbered write that has arrived without its predecessor. Its node sends both again.
    package static let early = notDone("UNAVAILABLE an earlier write has not been executed").marked(
        .early
    )
    /// A proxy sends the write again, without a number.
    package static let unnumbered = notDone("UNAVAILABLE the cluster cannot number this write")
        .marked(.unnumbered)
    package static let removedNode = notDone(
        "UNAVAILABLE this node was removed from the cluster, connect to another one"
    ).marked(.removed)
    /// The reply to a refresh or a validation that has to be sent again with CONFIRMED. A node does
    /// that itself, so only a refresh on a connection that is closing gets it.
    package static let unconfirmed = notDone(
        "UNAVAILABLE the connection is closing, and the refresh token is not the newest",
        advice: ". Keep the connection open until the reply, or add CONFIRMED"
    ).marked(.unconfirmed)

    package static func oldLevel(needing level: ClusterLevel) -> ErrorReply {
        notDone(
            "OLDLEVEL this needs cluster level \(level)",
            advice:
                ". When all nodes run this release, 'holdfast upgrade finalize' raises the level"
        )
    }
}
