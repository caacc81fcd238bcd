// What a `Dispatcher` passes to the connection to another node, and what comes back.

package import HoldfastWire
package import NIOCore
package import RaftCore

/// A step on its way to another node.
package struct Forward {
    /// The connection that carries it. A peer replies in order, and no read should wait for a disk,
    /// and no write for a queue of scripts.
    package struct Lane: Hashable, Sendable {
        package var peer: NodeID
        package var isForWrites: Bool
        package var isForScripts: Bool
    }

    package var lane: Lane
    package var bytes: ByteBuffer
    package var target: ReplyTarget
    package var ticket: ForwardTicket?
}

/// The result of a forwarded request.
package enum ForwardResult {
    case reply(RESPValue)
    /// The request was certainly not executed.
    case notDone
    /// The request was not executed, because too many requests are queued for the leader.
    case busy
    /// The connection broke after the request was sent.
    case lost
}
