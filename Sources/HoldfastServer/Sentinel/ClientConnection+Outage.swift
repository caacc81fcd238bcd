// Sends the clients of a standalone port back to the Sentinel ports while this node knows no
// leader. Clients retry after a broken connection or a timeout, but not after an error reply.
//
//     the connection was opened   a request that fails
//     before the outage           closes it, without a reply
//     during the outage           waits as long as it may; then the error, which names the cause,
//                                 is the last reply

import ClusterConfig
import HoldfastWire
import RaftCore
import Routing

extension ClientConnection {
    var mayUseSentinels: Bool {
        port == .standalone && channel != nil && reactor.node.localNode.sentinelPort != nil
    }

    /// Returns whether `error` must not be sent, because the request waits or the connection ends.
    func withholds(_ error: ErrorReply, _ target: ReplyTarget) -> Bool {
        guard mayUseSentinels, error.code == "UNAVAILABLE",
            let outage = reactor.node.board.directory.entries.compactMap(\.leaderlessSince).min()
        else { return false }
        if openedAt < outage {
            close()
        } else if error.isNotLeader, !isOverdue(target) {
            retry(target)
        } else {
            closeWhenDone()
            return false
        }
        return true
    }
}
