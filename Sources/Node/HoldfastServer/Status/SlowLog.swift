// Keeps the node's latest slow requests for SLOWLOG. All of the node's threads share one log.
//
// Unlike in Redis, an entry does not contain the request's arguments: keys, values and session ids
// are secret. It has the slot and the size of the request instead.

import HoldfastWire
import NIOConcurrencyHelpers
import StateMachine

/// The latest requests that took at least `Limits.slowLogThreshold` microseconds.
final class SlowLog: Sendable {
    typealias Entry = (reply: RESPValue, application: ApplicationID)

    private struct State {
        var entries: [Entry] = []
        var nextID: Int64 = 0
    }

    private let state = NIOLockedValueBox(State())

    /// The entries, the newest first.
    var entries: [Entry] { state.withLockedValue { $0.entries } }

    /// Adds an entry of the next id and these fields. Drops the oldest entry if the log is full.
    func add(_ fields: [RESPValue], in application: ApplicationID) {
        state.withLockedValue { state in
            state.entries.insert((.array([.integer(state.nextID)] + fields), application), at: 0)
            state.nextID += 1
            if state.entries.count > Limits.slowRequestsKept { state.entries.removeLast() }
        }
    }

    /// Removes all entries. As in Redis, the ids do not restart at zero.
    func removeAll() { state.withLockedValue { $0.entries = [] } }
}
