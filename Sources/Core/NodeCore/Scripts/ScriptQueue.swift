// Decides when the scripts of a group may run at its leader. It does no I/O.
//
// A script runs on the applied state, which lags the log by a commit. If another write changes its
// keys meanwhile, its guards fail, and it must run again. Three rules bound those repeats:
//
//   - While an earlier script that has written one of its declared keys is being committed, a
//     script builds on that one's `Draft`, or else waits. So N scripts on one key run N times.
//   - After a failure nothing builds on its keys, until all that have written them are answered.
//   - After a conflict the script has the group to itself: other writes wait until it is answered.
//     Its next run may still miss a write that was proposed before; the one after that cannot.
//
// The guards alone keep the results correct.

import Keyspace
import NIOCore

protocol QueuedScript: AnyObject {
    var declaredKeys: [DatabaseKey] { get }
    var mayBuild: Bool { get }
}

struct ScriptQueue<Item: QueuedScript> {
    /// A key that proposed scripts have written.
    private struct Claim {
        var count = 0
        var draft: Draft?
        var waiting: [Item] = []
    }

    private var runnable = CircularBuffer<Item>()
    private var claims: [DatabaseKey: Claim] = [:]
    /// The scripts that have had a conflict. The first one has the group.
    private var starved = CircularBuffer<Item>()
    private var isFirstStarvedRunning = false

    var holdsWrites: Bool { !starved.isEmpty }
    var hasRunnable: Bool { holdsWrites ? !isFirstStarvedRunning : !runnable.isEmpty }

    func draft(of key: DatabaseKey) -> Draft? { claims[key]?.draft }

    mutating func add(_ item: Item) { runnable.append(item) }

    /// Removes the next script that may run. The caller must `finish`, `add` or `starve` it.
    mutating func next() -> Item? {
        if let first = starved.first {
            defer { isFirstStarvedRunning = true }
            return isFirstStarvedRunning ? nil : first
        }
        while let item = runnable.popFirst() {
            let busy = item.declaredKeys.first { key in
                claims[key].map { !item.mayBuild || $0.draft == nil || !$0.waiting.isEmpty } == true
            }
            guard let busy else { return item }
            claims[busy]?.waiting.append(item)
        }
        return nil
    }

    /// Notes that a script's effects are being committed.
    mutating func claim(_ keys: Set<DatabaseKey>, as draft: Draft?) {
        for key in keys {
            claims[key, default: Claim()].count += 1
            claims[key]?.draft = draft
        }
    }

    /// Notes that they are answered.
    mutating func release(_ keys: Set<DatabaseKey>, hasFailed: Bool) {
        var woken: [(key: DatabaseKey, items: [Item])] = []
        for key in keys {
            claims[key]?.count -= 1
            if hasFailed { claims[key]?.draft = nil }
            guard claims[key]?.count == 0, let items = claims.removeValue(forKey: key)?.waiting
            else { continue }
            if !items.isEmpty { woken.append((key, items)) }
        }
        // The order of a set differs between runs.
        woken.sort { $0.key.name.lexicographicallyPrecedes($1.key.name) }
        for (_, items) in woken.reversed() {
            for item in items.reversed() { runnable.prepend(item) }
        }
    }

    /// Notes that the guards of a script that has built on nothing have failed.
    mutating func starve(_ item: Item) {
        if starved.first === item { isFirstStarvedRunning = false } else { starved.append(item) }
    }

    /// Notes that a script is answered. Returns whether the writes that were held may continue.
    mutating func finish(_ item: Item) -> Bool {
        guard starved.first === item else { return false }
        starved.removeFirst()
        isFirstStarvedRunning = false
        return true
    }
}
