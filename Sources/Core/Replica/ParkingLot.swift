// Holds requests while there is no leader. Elections are short, so holding a request is faster than
// making the client retry.

import StateMachine

/// Requests that are waiting for a leader, in arrival order.
struct ParkingLot: Sendable {
    private var parked: [WaitingRequest] = []
    /// The size of the writes among them.
    private var bytes = 0

    var count: Int { parked.count }

    /// Adds a request. Its timeout runs from `arrivedAtTick`, even if it is parked more than once.
    /// Returns `false` if the queue is full.
    mutating func park(_ request: Request, _ token: RequestToken, arrivedAtTick: Int) -> Bool {
        guard parked.count < Limits.parkedRequestsMax, bytes < Limits.waitingBytesMax else {
            return false
        }
        bytes += request.byteCount
        parked.append(WaitingRequest(request: request, token: token, arrivedAtTick: arrivedAtTick))
        return true
    }

    /// Removes and returns the requests that match. Usually there are none.
    mutating func take(where matches: (WaitingRequest) -> Bool) -> [RequestToken] {
        guard parked.contains(where: matches) else { return [] }
        let taken = parked.filter(matches).map(\.token)
        parked.removeAll(where: matches)
        bytes = parked.reduce(0) { $0 + $1.request.byteCount }
        return taken
    }

    /// Removes and returns all requests in order, when there is a leader.
    mutating func takeAll() -> [WaitingRequest] {
        defer { self = ParkingLot() }
        return parked
    }
}

extension Request {
    fileprivate var byteCount: Int {
        if case .write(let command) = self { command.byteCount } else { 0 }
    }
}
