// Keeps a request that its client has given up from being taken for a thief's.
//
// A refresh can wait in the socket of a paused node, or in the network, while its client gets a
// new pair from another node. If it ran later, its token would be an old one. But a client that
// gives a request up closes the connection, and the end of a connection follows its data at once.
// So the group first only reports an old token. The client's node waits a moment, and confirms the
// request if the connection is still open.

import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import RaftCore

extension ClientConnection {
    /// Postpones a request if `reply` asks for a confirmation. Returns whether it did.
    func postponeToConfirm(_ request: Received, _ target: ReplyTarget, _ reply: RESPValue) -> Bool {
        guard reply.asError == .unconfirmed, request.doubtedAt == nil, !isFromNode,
            let operation = try? reactor.reader.read(request.frame.confirmed)
        else { return false }
        (request.frame, request.operation) = (request.frame.confirmed, operation)
        request.doubtedAt = MonotonicClock.now()
        retry(target)
        return true
    }

    /// Returns whether a request may go to its group now. If not, postpones or answers it.
    func mayConfirm(_ request: Received, _ target: ReplyTarget) -> Bool {
        guard let doubtedAt = request.doubtedAt else { return true }
        if hasInputEnded || call?.hasCallerLeft?.withLockedValue({ $0 }) == true {
            complete(target, with: RESPValue(.unconfirmed))
        } else if MonotonicClock.now().milliseconds(since: doubtedAt) < Limits.confirmMilliseconds {
            retry(target)
        } else {
            return true
        }
        return false
    }
}
