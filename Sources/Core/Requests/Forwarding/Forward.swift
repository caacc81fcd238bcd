// What a `Dispatcher` passes to the connection to another node, and what comes back.

import Commands
package import HoldfastWire
import Keyspace
package import NIOCore
package import RaftCore
import Replica
import StateMachine

/// A step on its way to another node.
package struct Forward {
    /// The connection that carries it. A peer replies in order, and no read should wait for a disk,
    /// no login for scripts or for saves that are slowed down, and no save for megabytes of values.
    package struct Lane: Hashable, Sendable {
        enum Kind { case reads, smallWrites, writes, scripts, largeWrites }

        package let peer: NodeID
        let kind: Kind

        init(to peer: NodeID, for action: Action) {
            self.peer = peer
            kind =
                switch action {
                case .script: .scripts
                case .write(.transaction(let transaction), _)
                where transaction.mayReturnSeveralValues: .largeWrites
                case .write(let command, _) where command.isSmall: .smallWrites
                case .write(let command, _) where command.byteCount > Limits.largeWriteBytes:
                    .largeWrites
                default: action.isWrite ? .writes : .reads
                }
        }

        package var isForWrites: Bool { kind != .reads }
    }

    package var lane: Lane
    package var bytes: ByteBuffer
    package var target: ReplyTarget
    package var ticket: ForwardTicket?
    /// Whether it is a write that had waited before this attempt, so that its recall must not.
    package var hasWaited = false
}

package enum ForwardResult {
    case reply(RESPValue)
    /// The request was certainly not executed.
    case notDone
    /// The request was not executed, because too many requests are queued for the leader.
    case busy
    /// The connection broke after the request was sent.
    case lost
}

extension Transaction {
    fileprivate var mayReturnSeveralValues: Bool {
        var (bytes, weight) = (0, 0)
        return calls.contains { call in
            weight += call.pricingWeight
            guard weight <= Limits.lanePricingWeightMax else { return true }
            bytes += Forecast.worstPrice(of: call).reply
            return bytes >= 2 * KeyspaceLimits.valueBytes
        }
    }
}
