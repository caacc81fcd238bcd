// Notices that a node which has forwarded requests, or a proxy, is frozen or cut off. It cannot
// recall the writes that its clients give up, so this node returns them all.
//
// A node that waits for a reply sends an empty line at each tick (`ForwardQueue.signOfLife`).

struct ForwarderWatch {
    private var silentTicks = 0
    /// Requests before this sequence number may have been sent before a silence.
    private var doubtedUntil: UInt64 = 0

    /// `isIdle`: all that came before these bytes is answered.
    mutating func received(isIdle: @autoclosure () -> Bool) {
        silentTicks = 0
        if doubtedUntil > 0, isIdle() { doubtedUntil = 0 }
    }

    /// Counts a tick in which the connection had unanswered input, and was read. Returns whether
    /// the waiting writes must be withdrawn. `front` is the number of the oldest request.
    mutating func tick(front: UInt64, patience: Int) -> Bool {
        silentTicks += 1
        guard silentTicks > patience else { return false }
        doubtedUntil = front + UInt64(Limits.forwardsInFlightMax)
        return true
    }

    /// New bytes end no doubt: a node that wakes sends before it has noticed its closed clients.
    func doubts(_ sequence: UInt64) -> Bool { sequence < doubtedUntil }
}
