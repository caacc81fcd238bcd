// The errors that a node recognizes in another node's reply (`StepResult`), beyond their effect.
// Released nodes compare these texts, some of them whole, so they must never change.

package import Bytes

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
        notDone("UNAVAILABLE no leader \(detail)")
    }

    /// Whether the node did nothing because it does not lead the group.
    package var isNotLeader: Bool { code == "MOVED" || starts(with: "UNAVAILABLE no leader") }

    /// For a forwarded write whose connection is closing. All releases repeat it after this error.
    package static let recalled = noLeader("on a closing connection")
    /// For a numbered write that has arrived without its predecessor. Its node sends both again.
    package static let early = notDone("UNAVAILABLE an earlier write has not been executed")
    /// A proxy sends the write again, without a number.
    package static let unnumbered = notDone("UNAVAILABLE the cluster cannot number this write")
    package static let removedNode = notDone(
        "UNAVAILABLE this node was removed from the cluster, connect to another one"
    )
    /// The reply to a refresh or a validation that has to be sent again with CONFIRMED. A node does
    /// that itself, so only a refresh on a connection that is closing gets it.
    package static let unconfirmed = notDone(
        "UNAVAILABLE the connection is closing, and the refresh token is not the newest",
        advice: ". Keep the connection open until the reply, or add CONFIRMED"
    )

    // MARK: Older releases

    package static let syntax = ErrorReply("ERR syntax error")
    package var isUnknownCommand: Bool { starts(with: "ERR unknown command") }
    package var isUnknownSubcommand: Bool { starts(with: "ERR unknown subcommand") }

    package static func oldLevel(needing level: ClusterLevel) -> ErrorReply {
        notDone(
            "OLDLEVEL this needs cluster level \(level)",
            advice:
                ". When all nodes run this release, 'holdfast upgrade finalize' raises the level"
        )
    }

    /// For a node whose release lacks the level. After OLDLEVEL it would repeat a write, and then
    /// report an outage. It passes this error on.
    package static func finalOldLevel(needing level: ClusterLevel) -> ErrorReply {
        ErrorReply("ERR " + oldLevel(needing: level).text)
    }

    /// The level in either of these two errors.
    package var neededLevel: ClusterLevel? {
        let word = cause.utf8.split(separator: UInt8(ascii: " ")).last.map(Self.string)
        guard let number = word.flatMap({ UInt8($0) }) else { return nil }
        let level = ClusterLevel(rawValue: number)
        return [.oldLevel(needing: level), .finalOldLevel(needing: level)].contains(self)
            ? level : nil
    }
}
