// Keeps a request that its client has given up from being taken for a thief's.
//
// A refresh or a validation can wait in the socket of a paused node, or in the network, while its
// client gets a new id from another node. If it ran later, its token would be an old one. But a
// client that gives a request up closes the connection, and the end of a connection follows its
// data at once. So the group first only reports an old token. The client's node waits a moment, and
// confirms the request if the connection is still open.

import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import RaftCore

extension ClientConnection {
    /// Postpones a request if `reply` asks for a confirmation. Returns whether it did.
    func postponeToConfirm(_ request: Received, _ target: ReplyTarget, _ reply: RESPValue) -> Bool {
        guard reply.asError == .unconfirmed, request.doubt == .none, !isFromNode else {
            return false
        }
        request.doubt = .since(MonotonicClock.now())
        retry(target)
        return true
    }

    /// Returns whether a request may go to its group now. If not, postpones or answers it.
    func mayConfirm(_ request: Received, _ target: ReplyTarget) -> Bool {
        guard case .since(let doubtedAt) = request.doubt else { return true }
        guard MonotonicClock.now().milliseconds(since: doubtedAt) >= Limits.confirmMilliseconds
        else {
            retry(target)
            return false
        }
        request.doubt = .decided
        let isRefresh = request.operation.rule.isWrite
        let hasLeft = hasInputEnded || call?.hasCallerLeft?.withLockedValue { $0 } == true
        // Scripts validate with `nc`, which closes its sending side and still reads the reply.
        let isConfirmed = !hasLeft || !isRefresh && isPrompt
        let frame = request.frame.adding(isConfirmed ? "CONFIRMED" : "NOTOUCH")
        guard isConfirmed || !isRefresh, let operation = try? reactor.reader.read(frame) else {
            complete(target, with: RESPValue(.unconfirmed))
            return false
        }
        (request.frame, request.operation) = (frame, operation)
        return true
    }

    /// Whether no request of this connection can have waited: it is new, and this node was running
    /// when the client connected.
    private var isPrompt: Bool {
        channel != nil
            && MonotonicClock.now().milliseconds(since: openedAt) < Limits.promptMilliseconds
            && openedAt.milliseconds(since: reactor.resumedAt) > Limits.promptMilliseconds
    }
}
