// Repeats a forwarded write whose reply was lost, from cluster level 3 on. The write keeps its
// `ForwardTicket`, also if this node has become the leader meanwhile. So the death of another node
// gives the client a pause, and no error.

import Bytes
import Commands
import HoldfastWire
import RaftCore
import Routing
import StateMachine

extension ClientConnection {
    /// Returns the ticket with which `part` is forwarded; `nil` if it cannot have one.
    func ticket(
        for part: KeyedOperation,
        _ frame: RequestFrame,
        _ target: ReplyTarget,
        of request: Received
    )
        -> ForwardTicket?
    {
        if let ticket = request[ticketOf: target] { return ticket }
        guard part.isWrite,
            let numbers = reactor.forwardNumbers(of: reactor.directory.group(ofSlot: part.slot))
        else { return nil }
        let lane = id &* UInt64(HashSlot.count) &+ UInt64(part.slot)
        let ticket = ForwardTicket(for: part.action, frame, lane: lane, numbers)
        request[ticketOf: target] = ticket
        return ticket
    }

    /// Returns what this node's replica executes for `part`: a write that was forwarded, by another
    /// node or by this one, has its id.
    func action(for part: KeyedOperation, _ target: ReplyTarget, of request: Received)
        throws(ErrorReply) -> Action
    {
        guard let ticket = request[ticketOf: target] else {
            guard target.part ?? 0 == 0, let envelope = request.envelope else { return part.action }
            return envelope.applied(to: part.action)
        }
        let envelope = ticket.nextEnvelope()
        // The reply needs the secrets that the first attempt has derived.
        guard envelope.hasSeed,
            case .keyed(let again) = try reactor.reader.reader(for: envelope).read(ticket.frame)
        else { return envelope.applied(to: part.action) }
        return envelope.applied(to: again.action)
    }

    /// Whether a later write to the same slot was sent before this one, and may have taken effect.
    func isBehindLostWrite(_ target: ReplyTarget) -> Bool {
        guard let request = pipeline.running(target.sequence), let slot = request.operation.slot
        else { return false }
        let number = request[ticketOf: target]?.number ?? .max
        return pipeline.hasStartedWrite(after: target.sequence) { sequence, later in
            guard let ticket = later[ticketOf: self.target(of: sequence)] else { return false }
            return later.operation.slot == slot && ticket.wasLost && ticket.number ?? .max < number
        }
    }
}

extension ClientConnection.Received {
    /// Ends the ticket of a write, and returns its final reply. If an attempt was lost, only the
    /// state machine can say that nothing was done. EXECABORT may come from the leader instead.
    func endTicket(of target: ReplyTarget, with reply: RESPValue) -> RESPValue {
        guard let ticket = self[ticketOf: target] else { return reply }
        self[ticketOf: target] = nil
        guard ticket.wasLost, let error = reply.asError, error.effect == .notDone,
            error != .unconfirmed,
            !["ERR", "WRONGTYPE", "CONFLICT", "LIMIT"].contains(error.code)
        else { return reply }
        return RESPValue(.unknown(ErrorReply.lostLeader, detail: error.cause))
    }
}

extension ErrorReply {
    static let lostLeader = "the connection to the leader was lost"
}

extension Reactor {
    /// Returns `nil` below level 3, because the leader may not know envelopes.
    fileprivate func forwardNumbers(of group: GroupID) -> ForwardNumbers? {
        if let numbers = forwardNumbers[group] { return numbers }
        guard node.board.snapshot()[Int(group.rawValue)].level >= .third else { return nil }
        forwardNumbers[group] = ForwardNumbers()
        return forwardNumbers[group]
    }
}
