// Limits the memory that a client can make a node hold before it has logged in.
//
// Such a connection has one request at a time, so a request after `AUTH` is parsed only when the
// login is decided. A large request is dropped as it arrives. It gets the error that it would get
// if it were complete, because some clients log in only after that error.

import ClusterConfig
import HoldfastWire
import NIOCore

extension ClientConnection {
    /// Whether the client has not logged in, and the node may require it.
    var isBeforeLogin: Bool {
        guard isAnonymous else { return false }
        switch reactor.loginRule {
        case .notNeeded: return false
        case .neededUnlessLocal: return !isLocal
        case .needed, .removed, .unknown: return true
        }
    }

    /// Whether the connection can accept another request.
    var hasCapacity: Bool {
        guard isBeforeLogin else {
            return pipeline.hasCapacity && (pipeline.isEmpty || !isShortOfMemory)
        }
        return pipeline.isEmpty && socketBytes.unconfirmed == 0
            && writer.buffer.readableBytes < Limits.beforeLoginBytesMax
    }

    /// Drops the incomplete request if it is too large for a client that has not logged in. If the
    /// node does not know its users yet, the request first waits like any other, with its rest
    /// unread. Returns whether the parser can continue.
    func skipLargeRequest() -> Bool {
        let waitingSince = largeRequestTick ?? reactor.ticks
        largeRequestTick = nil
        guard parser.bufferedBytes > Limits.beforeLoginBytesMax, isBeforeLogin else { return false }
        if reactor.loginRule == .unknown,
            reactor.ticks - waitingSince <= reactor.node.configuration.timing.parkingTicks
        {
            largeRequestTick = waitingSince
            return false
        }
        return parser.skipIncompleteRequest(error: refuseBeforeLogin())
    }
}
