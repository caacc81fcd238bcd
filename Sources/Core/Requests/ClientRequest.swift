// A request from its admission to its reply.

package import Commands
package import HoldfastWire
import Keyspace
import NIOCore
package import RaftCore

/// Identifies the request, and the step of it, that a result belongs to.
package struct ReplyTarget: Hashable, Sendable {
    /// The index of the reactor (event loop) that serves the client.
    package var reactor: Int
    /// The client's id on that reactor.
    package var connection: UInt64
    var sequence: UInt64
    var step = 0
}

/// Selects the latency histogram to which a request belongs, besides that of its command.
package enum RequestKind: Sendable {
    case read
    case write
    /// Any other request, such as PING, INFO or a membership change.
    case local
}

package final class ClientRequest {
    enum State { case waiting, running, answered }

    /// `nil` for a `lookup`.
    package let operation: Operation?
    let lookup: Lookup?
    /// The frame as received, for forwarding.
    package let frame: RequestFrame
    package let demand: Demand
    /// The command's index in the command table.
    package let command: Int
    package let arrival: Instant
    /// The tick of its arrival: timeouts count from it.
    let tick: Int
    /// The identity under which another node has forwarded this write.
    var envelope: Envelope?
    /// That under which a proxy has sent it.
    var once: ProxyWrite?
    /// Whether a proxy wants the key's mark in the reply (`SeenMarks`).
    var returnsMark = false

    // Its place in the pipeline.
    var rule: RequestPipeline.Rule
    var state = State.waiting
    package internal(set) var sequence: UInt64 = 0
    /// The encoded reply, while it waits for earlier ones.
    var reply: ByteBuffer?

    // Its progress.
    var plan: (any Plan)?
    /// The open step, if steps run one after the other.
    var step: RequestStep?
    var stepCount = 0
    /// The error of the latest step that its group has not decided.
    var failure: ErrorReply?
    /// Whether its latest step has ended with an attempt that named the write before it.
    var hasPredecessor = false
    /// Whether another node has sent a part of the reply, or many commands may have copied theirs.
    var hasCopies = false
    /// The id of its client, while it waits as a lookup.
    var client: UInt64 = 0
    /// The hash of a lookup's key in its group, once its record is prefetched.
    var keyHash: UInt32?

    // How it is counted.
    package internal(set) var kind: RequestKind
    package internal(set) var slot: UInt16?
    /// The label of an error reply, if that is not its first word.
    package internal(set) var errorLabel: String?
    /// Whether the strings of the reply are those of this node's store, and no copies.
    package internal(set) var isReplyShared = false

    package init(
        _ operation: Operation,
        _ frame: RequestFrame,
        _ command: CommandSpec,
        tick: Int,
        at arrival: Instant
    ) {
        switch operation {
        case .keyed(let keyed):
            rule = .init(isWrite: keyed.isWrite, isExclusive: false, slot: keyed.slot)
            rule.isMessage = command.handling == .message
            kind = rule.isWrite ? .write : .read
        case .multiGroup(let operation):
            rule = .init(isWrite: operation.isWrite, isExclusive: true)
            kind = rule.isWrite ? .write : .read
        case .local:
            rule = .init(isWrite: false, isExclusive: true)
            kind = .local
        }
        slot = rule.slot
        demand = Demand(command, operation)
        lookup = nil
        self.operation = operation
        self.frame = frame
        self.command = command.number
        self.tick = tick
        self.arrival = arrival
    }

    package init(
        _ lookup: Lookup,
        _ frame: RequestFrame,
        _ command: CommandSpec,
        tick: Int,
        at arrival: Instant
    ) {
        rule = .init(isWrite: false, isExclusive: false, slot: lookup.slot)
        (kind, slot, operation) = (.read, lookup.slot, nil)
        (self.lookup, demand) = (lookup, Demand(command))
        (self.frame, self.command, self.tick, self.arrival) = (frame, command.number, tick, arrival)
    }

    /// Whether the requests after this one are parsed only once it is answered, because it may
    /// change their meaning, or take several steps that they must not overtake.
    package var holdsParsing: Bool {
        guard rule.isExclusive, case .local(let command) = operation else { return false }
        return if case .reply = command { false } else { true }
    }
}
