// A request that a connection holds until it is answered.

import ClusterStatus
import Commands
import HoldfastWire
import Keyspace
import RaftCore
import StateMachine

extension ClientConnection {
    /// Where a running request is.
    enum Place: Equatable {
        /// At this node's replica, or on the way.
        case here
        case postponed
        case forwarded(NodeID)
    }

    /// Whether the group has asked to confirm a request (`+Presence`).
    enum Doubt: Equatable {
        case none
        case raised(isPrompt: Bool)
        case decided
    }

    /// A parsed request. It is a class because it is large and used in several places.
    final class Received {
        var operation: Operation
        /// The frame as received, for forwarding.
        var frame: RequestFrame
        let access: Access
        /// The command's index in the command table.
        let command: Int
        /// The tick at which the request arrived or made its latest part: timeouts count from it.
        var tick: Int
        /// The exact time at which it arrived.
        let arrival = MonotonicClock.now()
        /// Whether an attempt to pass the request to a leader has failed.
        var wasPostponed = false
        var place = Place.here
        var doubt = Doubt.none
        var lazyExpire: LazyExpire?
        /// The identity under which another node has forwarded this write.
        var envelope: Envelope?
        /// Takes the reply to `operation`. Returns the client's reply, or `nil` after it has
        /// started the next step (`run`).
        var continuation: ((RESPValue) -> RESPValue?)?
        /// How an error reply is counted, if not by its first word.
        var errorLabel: String?
        private var ticket: ForwardTicket?
        private var partTickets: [Int: ForwardTicket] = [:]

        var replySource: LargeReply.Source {
            if case .local = operation { return .copy }
            return if case .forwarded = place { .copy } else { .store }
        }

        /// The ticket under which this node forwards the write, or one part of it.
        subscript(ticketOf target: ReplyTarget) -> ForwardTicket? {
            get { if let part = target.part { partTickets[part] } else { ticket } }
            set {
                if let part = target.part {
                    partTickets[part] = newValue
                } else {
                    ticket = newValue
                }
            }
        }

        init(_ operation: Operation, _ frame: RequestFrame, _ command: CommandSpec, tick: Int) {
            self.operation = operation
            self.frame = frame
            access = command.access
            self.command = command.number
            self.tick = tick
        }
    }
}

extension Operation {
    /// Whether this is the HELLO with which another node's `Forwarder` identifies itself.
    var isNodeHello: Bool {
        guard case .local(.hello(let hello)) = self else { return false }
        return hello.name == Array(Forwarder.clientName.utf8)
    }

    /// Whether this is a HELLO with which another node begins to forward requests or to probe.
    var announcesNode: Bool {
        guard case .local(.hello(let hello)) = self else { return false }
        return isNodeHello || hello.name == Array(NodeProbe.clientName.utf8)
    }

    /// Whether the requests after this one are parsed only once it is answered, because it may
    /// change their meaning, or take several steps that they must not overtake.
    var holdsParsing: Bool {
        guard case .local(let command) = self else { return false }
        return if case .reply = command { false } else { true }
    }

    var isInfo: Bool { if case .local(.info) = self { true } else { false } }

    /// How the request is ordered relative to the others on its connection.
    var rule: RequestPipeline<ClientConnection.Received>.Rule {
        switch self {
        case .keyed(let operation):
            .init(
                isWrite: operation.isWrite,
                isExclusive: false,
                slot: operation.slot,
                isMessage: operation.isWrite
                    && operation.action.call?.command === ClientConnection.publish
            )
        case .multiGroup(let operation): .init(isWrite: operation.isWrite, isExclusive: true)
        case .local: .init(isWrite: false, isExclusive: true)
        }
    }
}
