// The requests to a group and their answers, matched by a token. The RESP layer chooses the token.

package import Bytes
package import HoldfastWire
package import RaftCore
package import StateMachine

/// Identifies a request in its answer. Unique among the unanswered requests of one replica.
package struct RequestToken: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt64
    /// Equal for the writes that must keep their order. No part of the token's identity.
    package var client: UInt32 = 0

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package static func == (left: Self, right: Self) -> Bool { left.rawValue == right.rawValue }
    package func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }
}

/// One request to a group. The proof is boxed to keep the queues of reads small.
package enum Request: Sendable {
    /// Changes the state through the log.
    case write(Command)
    /// Reads the state, linearizably.
    case read
    /// Validates a session. This is a read, unless the last logged use is so old that this use must
    /// be logged first.
    indirect case validate(ValidateSession)
}

/// A request that waits for a leader or for a read barrier.
struct WaitingRequest: Sendable {
    var request: Request
    var token: RequestToken
    var arrivedAtTick: Int
}

/// The answer to a request. The large cases are boxed, because each answer is moved several times.
package enum Answer: Sendable {
    /// The write is committed and applied, with this outcome.
    indirect case applied(Outcome)
    /// The state machine can be read now: no newer write was acknowledged anywhere when the read
    /// arrived. If `validUntil` is set, the read relies on a lease: read the state machine, then
    /// check the node's clock. If the lease has expired, resubmit the request instead of replying.
    case readable(validUntil: Instant?)
    /// The result of a validation; everything that must be logged first is in the log. `validUntil`
    /// as above: the state machine was read, but the clock must still be checked.
    indirect case validated(Validation, validUntil: Instant?)
    /// The leader has refused the write without logging it.
    case refused(ErrorReply)
    /// Another node leads; nothing was done here.
    case redirect(NodeID)
    /// No leader was found or confirmed within the timeout, or the entry was refused or replaced
    /// before it committed. Nothing was done.
    case noLeader
    /// Too many requests are waiting; nothing was done.
    case overloaded
    /// This node's disk has too little free space for the request; nothing was done.
    case noSpace
    /// This node's memory is full, and the command would add to the state; nothing was done.
    case noMemory
    /// The write needs a higher level than the group's; nothing was done.
    case levelTooLow(needed: ClusterLevel)
    /// The level was not raised: these members do not support it, or have no link to the leader.
    case levelUnsupported(by: [NodeID])
    /// The write was proposed, but it timed out or a snapshot replaced its entry. It may or may not
    /// take effect.
    case unknown
}

extension Command {
    /// Whether the write may pass those that wait for a snapshot.
    package var isSmall: Bool { byteCount <= Limits.smallWriteBytes }
}
