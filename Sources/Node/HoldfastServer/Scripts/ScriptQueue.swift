// Decides when the scripts of a group may run at its leader. It does no I/O.
//
// A script runs on the applied state, which lags the log by a commit. If another write changes its
// keys meanwhile, its guards fail, and it must run again. Two rules bound those repeats:
//
//   - A script waits while an earlier one with one of its declared keys is being committed. So N
//     scripts on one key run N times.
//   - After a conflict the script has the group to itself: other writes wait until it is answered.
//     Its next run may still miss a write that was proposed before; the one after that cannot.
//
// The guards alone keep the results correct.

import Keyspace
import NIOCore

struct ScriptQueue<Item: AnyObject> {
    private var runnable = CircularBuffer<Item>()
    /// For each key of a script that is being committed, the scripts that wait for it.
    private var waiting: [DatabaseKey: [Item]] = [:]
    private var claims: [ObjectIdentifier: [DatabaseKey]] = [:]
    /// The scripts that have had a conflict. The first one has the group.
    private var starved = CircularBuffer<Item>()
    private var isFirstStarvedRunning = false

    var holdsWrites: Bool { !starved.isEmpty }
    var hasRunnable: Bool { holdsWrites ? !isFirstStarvedRunning : !runnable.isEmpty }

    mutating func add(_ item: Item) { runnable.append(item) }

    /// Removes the next script that may run. The caller must `finish` or `repeat` it.
    mutating func next(keys: (Item) -> [DatabaseKey]) -> Item? {
        if let first = starved.first {
            defer { isFirstStarvedRunning = true }
            return isFirstStarvedRunning ? nil : first
        }
        while let item = runnable.popFirst() {
            guard let busy = keys(item).first(where: { waiting[$0] != nil }) else { return item }
            waiting[busy]?.append(item)
        }
        return nil
    }

    /// Notes that a script's effects are being committed.
    mutating func claim(_ keys: [DatabaseKey], for item: Item) {
        for key in keys where waiting[key] == nil {
            waiting[key] = []
            claims[ObjectIdentifier(item), default: []].append(key)
        }
    }

    /// Notes that a script's guards have failed.
    mutating func `repeat`(_ item: Item) {
        release(item)
        if starved.first === item { isFirstStarvedRunning = false } else { starved.append(item) }
    }

    /// Notes that a script is answered. Returns whether the writes that were held may continue.
    mutating func finish(_ item: Item) -> Bool {
        release(item)
        guard starved.first === item else { return false }
        starved.removeFirst()
        isFirstStarvedRunning = false
        return true
    }

    private mutating func release(_ item: Item) {
        for key in claims.removeValue(forKey: ObjectIdentifier(item)) ?? [] {
            for next in waiting.removeValue(forKey: key)?.reversed() ?? [] {
                runnable.prepend(next)
            }
        }
    }
}
