// Drops the writes that their clients have given up (`Presence`).
//
// A refresh or a validation can also wait in the network, which no node notices, while its client
// gets a new id from another node. If it ran later, its token would be taken for a thief's. But the
// end of a connection follows its data at once. So the group first only reports an old token. The
// client's node listens, and confirms the request if the connection is still open.

import ClusterConfig
import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import NIOCore
import RaftCore
import Replica
import Routing

extension ClientConnection {
    /// Whether the connection holds anything that its client has sent.
    private var input: Presence.Input {
        guard pipeline.isEmpty, heldFrame == nil, !isQueued else {
            return .waiting(answered: pipeline.front)
        }
        return parser.bufferedBytes > 0 ? .partial : .none
    }

    private func checkCaller() {
        if call?.caller?.hasLeft.withLockedValue({ $0 }) == true { presence.hasInputEnded = true }
    }

    func tickPresence() {
        checkCaller()
        presence.tick(
            input,
            isReading: channel == nil || !needsRead,
            patience: reactor.node.configuration.timing.patienceTicks
        )
        withdrawIfGivenUp()
    }

    func withdrawIfGivenUp() {
        if presence.hasGivenUp, !pipeline.isEmpty { reactor.withdrawWrites(of: id) }
    }

    fileprivate func paused() {
        if case .none = input { return }
        presence.paused()
        checkCaller()
        withdrawIfGivenUp()
    }

    /// Returns whether a write may go to its group or its leader now. If not, postpones or answers
    /// it.
    func mayWrite(_ target: ReplyTarget) -> Bool {
        checkCaller()
        let reactor = reactor
        switch presence.verdictOnWrite(isTickNear: reactor.isTickNear) {
        case .run: return true
        case .wait: postponeToListen(target)
        case .drop: complete(target, with: RESPValue(.givenUp))
        }
        return false
    }

    private func postponeToListen(_ target: ReplyTarget) {
        retry(target)
        serveLater()
    }

    // MARK: Old tokens

    /// Postpones a request if `reply` asks for a confirmation. Returns whether it did.
    func postponeToConfirm(_ request: Received, _ target: ReplyTarget, _ reply: RESPValue) -> Bool {
        guard reply.asError == .unconfirmed, request.doubt == .none, !isFromNode else {
            return false
        }
        request.doubt = .raised(isPrompt: isPrompt)
        presence.listen(isTickNear: reactor.isTickNear)
        postponeToListen(target)
        return true
    }

    /// Returns whether a request may go to its group now. If not, postpones or answers it.
    func mayConfirm(_ request: Received, _ target: ReplyTarget) -> Bool {
        guard case .raised(let isPrompt) = request.doubt else { return true }
        checkCaller()
        guard !presence.isListening || presence.hasInputEnded else {
            postponeToListen(target)
            return false
        }
        request.doubt = .decided
        let isRefresh = request.operation.rule.isWrite
        // Scripts validate with `nc`, which closes its sending side and still reads the reply.
        let isConfirmed = !presence.hasInputEnded || !isRefresh && isPrompt && !presence.hasGivenUp
        let frame = request.frame.adding(isConfirmed ? "CONFIRMED" : "NOTOUCH")
        guard isConfirmed || !isRefresh, let operation = try? reactor.reader.read(frame) else {
            complete(target, with: RESPValue(.unconfirmed))
            return false
        }
        (request.frame, request.operation) = (frame, operation)
        return true
    }

    /// Whether the network cannot have held a request of this connection, because it is new.
    private var isPrompt: Bool {
        channel != nil
            && MonotonicClock.now().milliseconds(since: openedAt) < Limits.newConnectionMilliseconds
    }
}

extension Reactor {
    fileprivate var isTickNear: Bool {
        let elapsed = MonotonicClock.now().milliseconds(
            since: meter.counts.withLockedValue(\.lastTick)
        )
        return elapsed + Limits.listenMilliseconds > node.configuration.timing.tick
    }

    /// Doubts all unanswered requests if this loop has not run for a while.
    func checkForPause(at now: Instant) {
        guard pauses.hasPaused(before: now.milliseconds(since: .zero), tick: ticks) else { return }
        for connection in connections.values { connection.paused() }
        for (lane, forwarder) in forwarders where lane.isForWrites { forwarder.withdrawAll() }
    }

    /// Takes a client's writes back from the queues of this node, before the next turn's work.
    func withdrawWrites(of connection: UInt64) {
        goneClients.insert(connection)
        scheduleTurn()
    }

    /// Withdraws the writes of all clients that have gone, in one pass over each queue.
    func withdrawWrites() {
        let clients = goneClients
        goneClients = []
        for (lane, forwarder) in forwarders where lane.isForWrites { forwarder.withdraw(clients) }
        for other in reactors {
            guard other !== self else {
                dropParkedWrites(of: clients, at: index)
                continue
            }
            other.loop.execute { [index] in other.dropParkedWrites(of: clients, at: index) }
        }
    }

    private func dropParkedWrites(of clients: Set<UInt64>, at reactor: Int) {
        for case let group? in groups where group.replica.hasParkedRequests {
            group.replica.dropParked(into: &group.effects) { token in
                guard let request = requests[token] else { return false }
                return request.action.isWrite && request.target.reactor == reactor
                    && clients.contains(request.target.connection)
            }
            markDirty(group)
        }
    }
}

extension Timing {
    /// Ticks after which a client may have given a request up.
    var patienceTicks: Int { max(2, electionTicks / 2) }
}

extension ErrorReply {
    fileprivate static let givenUp = notDone(
        "UNAVAILABLE the connection is closing, and the write has waited",
        advice: ". Keep the connection open until the reply"
    )
}
