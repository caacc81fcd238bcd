// Reserves connections beyond the limit of clients for other nodes and operators: an application
// that leaks connections must not lock them out. A connection is "on trial" for a short time, until
// a request identifies it. A login alone does not.
//
//     on trial -> admitted    by a request of a node or an operator, if a reservation is free
//     on trial -> closed      by any other request, a timeout, or too many newer connections
//     admitted -> on trial    by a request that access control refuses

import NIOCore

package struct ConnectionReserve {
    private var trials = CircularBuffer<(id: UInt64, tick: Int)>()
    private var admitted: Set<UInt64> = []

    /// Puts a connection opened at `tick` on trial. If too many are on trial, returns the oldest,
    /// which the caller must close.
    package mutating func open(_ id: UInt64, at tick: Int) -> UInt64? {
        trials.append((id, tick))
        return trials.count > Limits.trialsMax ? trials.popFirst()?.id : nil
    }

    /// Admits a connection on trial. Returns `false` if all reserved connections are taken.
    package mutating func admit(_ id: UInt64) -> Bool {
        if admitted.contains(id) { return true }
        guard admitted.count < Limits.reservedConnections else { return false }
        trials.removeAll { $0.id == id }
        admitted.insert(id)
        return true
    }

    /// Puts an admitted connection back on trial.
    package mutating func withdraw(_ id: UInt64, at tick: Int) {
        if admitted.remove(id) != nil { trials.append((id, tick)) }
    }

    package mutating func close(_ id: UInt64) {
        trials.removeAll { $0.id == id }
        admitted.remove(id)
    }

    /// Removes and returns the connections whose trial began before `tick`.
    package mutating func expire(before tick: Int) -> [UInt64] {
        var expired: [UInt64] = []
        while let first = trials.first, first.tick < tick {
            expired.append(first.id)
            trials.removeFirst()
        }
        return expired
    }
}
