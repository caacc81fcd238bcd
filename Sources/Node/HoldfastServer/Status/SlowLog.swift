// Keeps the node's latest slow requests for SLOWLOG. All of the node's threads share one log.
//
// Unlike in Redis, an entry does not contain the request's arguments: keys, values and session ids
// are secret. It has the slot and the size of the request instead.

import Keyspace
import NIOConcurrencyHelpers
import RaftCore
import Replica
import Requests
import StateMachine

/// An entry of the slow log: a request that took at least `Limits.slowLogThreshold` microseconds.
struct SlowRequest: Sendable {
    /// The entry's number, assigned by `SlowLog.add`.
    var id: Int64 = 0
    /// The time of day of the reply.
    var answeredAt: HostTime
    /// The time from the request's arrival to its reply.
    var durationMicroseconds: UInt64
    /// The command's name.
    var command: String
    /// The slot of the key or session, if the request has one.
    var slot: UInt16?
    var requestBytes: Int
    /// The client's IP address and port, as `address:port`.
    var clientAddress: String
    /// The name that the client set for its connection; empty if it set none.
    var clientName: [UInt8]
    var user: ArraySlice<UInt8>
    var application: ApplicationID
}

/// The latest slow requests, at most `Limits.slowRequestsKept`.
final class SlowLog: Sendable {
    private struct State {
        var requests: [SlowRequest] = []
        var nextID: Int64 = 0
    }

    private let state = NIOLockedValueBox(State())

    /// The entries, the newest first.
    var requests: [SlowRequest] { state.withLockedValue { $0.requests } }

    /// Adds an entry with the next id. Drops the oldest entry if the log is full.
    func add(_ request: SlowRequest) {
        state.withLockedValue { state in
            var request = request
            request.id = state.nextID
            state.nextID += 1
            state.requests.insert(request, at: 0)
            if state.requests.count > Limits.slowRequestsKept { state.requests.removeLast() }
        }
    }

    /// Removes all entries. As in Redis, the ids do not restart at zero.
    func removeAll() { state.withLockedValue { $0.requests = [] } }
}
