// Holds a link's large appends back, so that a turn encodes only one. Copying and encrypting
// megabytes for each follower at once would delay the heartbeats of all groups.
//
// It must never reorder the messages of a group, except those that `FrameEncoder` sends first too.

import NIOCore
package import RaftCore

package struct AppendPacer: Sendable {
    /// Above an entry with a value of the default limit.
    static let largeBytes = 3 * 512 * 1024
    /// Further messages are lost, which Raft allows. Its windows keep far below this.
    private static let waitingMax = 4_096

    private var waiting = CircularBuffer<(message: Message, group: GroupID)>()

    package init() {}

    package var isEmpty: Bool { waiting.isEmpty }

    /// Returns `false` if the caller sends the message now.
    package mutating func hold(_ message: Message, of group: GroupID) -> Bool {
        switch message.body {
        case .heartbeat, .heartbeatResponse, .readRequest, .readResponse: return false
        default:
            guard
                Self.isLarge(message) || !isEmpty && waiting.contains(where: { $0.group == group })
            else { return false }
        }
        if waiting.count < Self.waitingMax { waiting.append((message, group)) }
        return true
    }

    /// Removes one large append, and the smaller messages behind it.
    package mutating func release() -> [(message: Message, group: GroupID)] {
        var released = waiting.popFirst().map { [$0] } ?? []
        while let next = waiting.first, !Self.isLarge(next.message) {
            released.append(waiting.removeFirst())
        }
        return released
    }

    private static func isLarge(_ message: Message) -> Bool {
        guard case .appendRequest(let append) = message.body else { return false }
        return append.entries.reduce(0) { $0 + $1.payloadBytes } > largeBytes
    }
}
