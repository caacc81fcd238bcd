// Takes a write that a proxy has numbered (`ONCE`), and may have sent to another node before.
//
// Each write step gets a ticket with the proxy's number, also if this node leads. Only the log
// knows what became of an earlier attempt, so it alone may refuse a repeat. After UNAVAILABLE the
// proxy sends the write again elsewhere, so the numbered writes behind it must not run here.

import Commands
import HoldfastWire
import RaftCore
import StateMachine

final class ProxyWrite {
    private(set) var envelope: Envelope
    /// Whether the request has the form of a known command. Otherwise no attempt can have run.
    var isCommand = false
    /// See `ProxyWatch`.
    let lag: Int
    /// The write steps so far.
    private var stepCount = 0

    /// Removes the envelope from a request that arrives at `now`; `nil` if it has none.
    init?(opening frame: inout RequestFrame, at now: Instant, _ origin: ClientOrigin)
        throws(ErrorReply)
    {
        guard let envelope = try Envelope(openingOnce: &frame) else { return nil }
        self.envelope = envelope
        lag = Int(now.milliseconds(since: origin.openedAt ?? now)) - Int(envelope.checkedAt)
    }

    var isRepeat: Bool { envelope.isRepeat }
    /// Whether the proxy sends this EXPIRE only beside others. It does so with all of them until it
    /// may use the flags of this format.
    var isLazyTimeout: Bool { envelope.mayBeRead || !envelope.wantsCode }

    func nextStep() -> Int {
        defer { stepCount += 1 }
        return stepCount
    }

    /// Lets the write keep its order only with those of the same key: `LazyExpire` runs beside the
    /// others.
    func confine(to key: ArraySlice<UInt8>) {
        envelope.id.lane ^= UInt64(truncatingIfNeeded: ClientState.hash(ofKey: key)) << 32
    }

    /// Returns the error that this node may reply.
    fileprivate func refusal(_ error: ErrorReply) -> ErrorReply {
        guard isRepeat, isCommand, stepCount == 0, error.code != "CROSSSLOT" else { return error }
        return .unknown("this node cannot repeat the write", detail: error.cause)
    }
}

extension ClientState {
    /// Returns the reply for an error, and notes whether the proxy will send the write again.
    func finish(_ write: ProxyWrite?, with error: ErrorReply, isDecided: Bool = false) -> ErrorReply
    {
        let reply = write?.refusal(error) ?? error
        let wantsCode = write?.envelope.wantsCode ?? (isForwarder && node.level.hasErrorCodes)
        let isFinal = isDecided && reply == error || write != nil && error.isSameEverywhere
        if write != nil, reply.isUnavailable, !(wantsCode && isFinal) { hasReturnedWrite = true }
        return wantsCode ? reply.withCode(isDecided: isFinal) : reply
    }
}

extension ErrorReply {
    /// Whether another node would refuse the request too, as for a full memory or a missing right.
    var isSameEverywhere: Bool { failure == .refused && code != "OVERLOADED" && !isTooManyClients }
}

extension Dispatcher {
    /// Gives a proxy's write its ticket. Returns `false` if the step has ended instead.
    func number(_ step: RequestStep, of request: ClientRequest) -> Bool {
        guard let write = request.once, step.isWrite else { return true }
        let operation = step.operation
        if step.ticket == nil,
            let envelope = write.envelope.step(
                step.writeNumber,
                operation.action,
                at: operation.slot,
                state.reader
            )
        {
            // Without a seed, only `forward` needs the frame.
            let frame = envelope.hasSeed ? forwardedFrame(step, of: request) : request.frame
            step.ticket = ForwardTicket(ofProxy: envelope, frame)
        }
        if state.hasReturnedWrite {
            fail(step, of: request, .early)
            return false
        }
        // A second touch does no harm.
        if case .write(.touch, _) = operation.action { return true }
        if step.ticket == nil { fail(step, of: request, .syntax) }
        return step.ticket != nil
    }
}
