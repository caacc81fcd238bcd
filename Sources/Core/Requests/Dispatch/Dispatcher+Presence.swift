// Drops the writes that their clients have given up (`Presence`).
//
// A refresh or a validation can also wait in the network, which no node notices, while its client
// gets a new id from another node. If it ran later, its token would be taken for a thief's. But the
// end of a connection follows its data at once. So the group first only reports an old token. The
// client's node listens, and confirms the request if the connection is still open.

import Commands
import HoldfastWire
import RaftCore
import Routing

extension Dispatcher {
    /// Whether the client's socket must be read, to see whether its input has ended.
    package var isListening: Bool {
        // A write that waits at its group is withdrawn only if the end is seen behind the unread
        // data.
        presence.isListening || proxy.needsSign
            || presence.isStalled && pipeline.running(pipeline.front)?.kind == .write
    }

    /// Notes bytes from the client, before it parses them. `haveWaited`: they were read long ago.
    package func received(byteCount: Int, haveWaited: Bool = false) {
        presence.received(byteCount: byteCount)
        forwarder.received(isIdle: isIdle)
        if !presence.isListening { proxy.needsSign = false }
        if haveWaited || node.clients.pauses.isResuming(at: node.ticks) { presence.doubt() }
    }

    func checkDelay(of write: ProxyWrite) {
        let patience = node.patienceTicks * node.tickMilliseconds
        if proxy.isDelayed(lag: write.lag, patience: patience) { presence.doubt() }
    }

    /// Takes the waiting writes back if the client has given them up. Call this when its input
    /// ends.
    package func checkPresence() {
        noteEndOfInput()
        if presence.hasGivenUp { withdrawWrites() }
    }

    private func noteEndOfInput() {
        presence.hasInputEnded = client?.hasInputEnded ?? true
        // The other node recalls its writes (`ForwardQueue`), or this one stops.
        if presence.hasInputEnded, state.isFromNode { presence.doubt() }
        if presence.hasInputEnded, hasLateWrite { presence.doubt() }
    }

    /// A late write that has gone ahead can wait again, and its client may time out at any moment.
    var hasLateWrite: Bool { pipeline.front < lateUntil }

    func withdrawWrites() {
        guard !pipeline.isEmpty else { return }
        node.clients.gone.insert(id)
        host.scheduleTurn()
    }

    private var isIdle: Bool { if case .none = input { true } else { false } }

    private var input: Presence.Input {
        switch pipeline.isEmpty ? client?.unstartedInput ?? .none : .requests {
        case .none: .none
        case .partial: .partial
        case .requests: .waiting(answered: pipeline.front)
        }
    }

    func tick() {
        guard let client else { return }
        presence.tick(input, isReading: client.isReading, patience: node.patienceTicks)
        checkPresence()
        if state.isForwarder || pipeline.running(pipeline.front)?.once != nil, client.isReading,
            !isIdle,
            forwarder.tick(front: pipeline.front, patience: node.patienceTicks)
        {
            withdrawWrites()
        }
        if !client.isReading, isListening { client.serveLater() }
        client.tick()
        submitPostponed()
    }

    func paused() {
        guard !isIdle else { return }
        presence.paused()
        checkPresence()
    }

    /// Returns whether a step may go to its group or its leader now. If not, postpones or ends it.
    func mayWrite(_ step: RequestStep, of request: ClientRequest) -> Bool {
        guard step.isWrite else { return true }
        // After a pause, a node can admit a write just before it learns of its user's removal.
        if step.isWaiting || step.tick < node.ticks, client?.hasLoginEnded == true {
            fail(step, of: request, .loginEnded)
            return false
        }
        noteEndOfInput()
        if presence.isLate { lateUntil = max(lateUntil, request.sequence + 1) }
        let host = host
        let isDoubted = forwarder.doubts(request.sequence)
        switch isDoubted ? .drop : presence.verdictOnWrite(isTickNear: host.isTickNear) {
        // Behind too much unread data, no sign can be seen.
        case .run where proxy.needsSign && client?.isReading == true:
            postponeToListen(step, of: request)
        case .run: return true
        case .wait:
            proxy.needsSign = request.once != nil
            postponeToListen(step, of: request)
        case .drop: fail(step, of: request, state.isFromNode ? .recalled : .givenUp)
        }
        return false
    }

    private func postponeToListen(_ step: RequestStep, of request: ClientRequest) {
        retry(step, of: request)
        client?.serveLater()
    }

    // MARK: Old tokens

    func postponeToConfirm(_ step: RequestStep, of request: ClientRequest) {
        let age = state.origin.openedAt.map(host.now.milliseconds) ?? .max
        step.state = .confirming(isPrompt: age < Limits.newConnectionMilliseconds)
        // The confirmed step is another write.
        step.ticket = nil
        step.writeNumber = request.once?.nextStep() ?? 0
        presence.listen(isTickNear: host.isTickNear)
        postponeToListen(step, of: request)
    }

    /// Returns whether a step may go to its group now. If not, postpones or ends it.
    func mayConfirm(_ step: RequestStep, of request: ClientRequest) -> Bool {
        guard case .confirming(let isPrompt) = step.state else { return true }
        noteEndOfInput()
        guard !presence.isListening || presence.hasInputEnded else {
            postponeToListen(step, of: request)
            return false
        }
        step.state = .postponed
        // Scripts validate with `nc`, which closes its sending side and still reads the reply.
        let isConfirmed =
            !presence.hasInputEnded || !step.isWrite && isPrompt && !presence.hasGivenUp
        guard isConfirmed || !step.isWrite,
            let again = state.reader.repeating(request.frame, isConfirmed: isConfirmed)
        else {
            fail(step, of: request, .unconfirmed)
            return false
        }
        step.operation = again
        return true
    }
}

extension ErrorReply {
    fileprivate static let loginEnded = notDone(
        "UNAVAILABLE the user was changed while the write waited",
        advice: ". Log in again"
    )
    fileprivate static let givenUp = notDone(
        "UNAVAILABLE the connection is closing, and the write has waited",
        advice: ". Keep the connection open until the reply; if the node is stopping, use another"
    )
}
