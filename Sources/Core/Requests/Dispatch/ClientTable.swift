// The dispatchers of a reactor's clients, and the events that concern them all.

import Routing

package final class ClientTable {
    /// By the low bits of their ids, so that a lookup needs no hash. At least half are free.
    private var cells = [Dispatcher?](repeating: nil, count: 16)
    private var lastID: UInt64 = 0
    package private(set) var count = 0
    private(set) var pauses: PauseWatch
    /// The clients whose waiting writes the next turn withdraws, in one pass over each queue.
    var gone: Set<UInt64> = []
    /// Whether a group of any reactor has got a leader since the last turn.
    package var hasNewLeader = false

    init(_ pauses: PauseWatch) { self.pauses = pauses }

    package subscript(id: UInt64) -> Dispatcher? {
        guard let found = cells[cell(of: id)], found.id == id else { return nil }
        return found
    }

    private func cell(of id: UInt64) -> Int { Int(truncatingIfNeeded: id) & (cells.count - 1) }

    /// Returns an id that no client has had, and whose cell is free.
    func nextID() -> UInt64 {
        if 2 * count >= cells.count {
            let old = cells
            cells = Array(repeating: nil, count: 2 * old.count)
            for case let client? in old { cells[cell(of: client.id)] = client }
        }
        repeat { lastID += 1 } while cells[cell(of: lastID)] != nil
        return lastID
    }

    func add(_ client: Dispatcher) {
        cells[cell(of: client.id)] = client
        count += 1
    }

    func remove(_ client: Dispatcher) {
        cells[cell(of: client.id)] = nil
        count -= 1
    }

    package func closeAll() { for case let dispatcher? in cells { dispatcher.client?.close() } }

    package func tick() { for case let client? in cells { client.tick() } }

    /// Doubts all unanswered requests if the loop has not run for a while, and then returns `true`:
    /// the caller withdraws all writes that it has not forwarded yet. Call this at each tick,
    /// before each turn, and before forwarded writes leave the node.
    package func checkForPause(atMilliseconds now: UInt64, tick: Int) -> Bool {
        guard pauses.hasPaused(before: now, tick: tick) else { return false }
        for case let client? in cells { client.paused() }
        return true
    }

    package var needsTurn: Bool { hasNewLeader || !gone.isEmpty }

    package func beginTurn(of host: any RequestHost) {
        if !gone.isEmpty {
            let clients = gone
            gone = []
            host.withdrawWrites(of: clients)
        }
        guard hasNewLeader else { return }
        hasNewLeader = false
        for case let client? in cells { client.submitPostponed() }
    }
}
