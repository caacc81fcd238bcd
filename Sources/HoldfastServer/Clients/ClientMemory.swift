// Bounds the memory that all RESP clients together make a node hold: requests, open transactions,
// subscriptions, and replies that are not sent yet.
//
//     above half of the limit    clients that hold much wait, and large reads slow down;
//                                a client that stalls within a large request is closed
//     above the limit            the client that holds most is closed
//
// It is apart from the limit on data, so that a client that does not read cannot stop the logins.

import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import Replica
import Synchronization

/// A connection among those of all reactors.
struct ClientID: Hashable, Sendable {
    var reactor: Int
    var connection: UInt64
}

/// What each client holds, if that is more than `Limits.uncountedBytes`. It does no I/O.
struct ClientMemory: Sendable {
    private var held: [ClientID: Int] = [:]
    /// The clients that are being closed. Their last reports do not count.
    private var closing: Set<ClientID> = []
    private(set) var bytes = 0
    private(set) var evictedCount = 0

    /// Records what a client holds. Returns the clients to close, so that the rest fit `limit`.
    mutating func record(_ count: Int, of client: ClientID, limit: Int) -> [ClientID] {
        guard !closing.contains(client) else { return [] }
        bytes += count - (held[client] ?? 0)
        held[client] = count > 0 ? count : nil
        return shrink(to: limit)
    }

    /// Returns the clients to close, so that the rest fit `limit`.
    mutating func shrink(to limit: Int) -> [ClientID] {
        var evicted: [ClientID] = []
        while bytes > limit, let largest = held.max(by: { $0.value < $1.value })?.key {
            evict(largest)
            evicted.append(largest)
        }
        return evicted
    }

    mutating func evict(_ client: ClientID) {
        bytes -= held.removeValue(forKey: client) ?? 0
        if closing.insert(client).inserted { evictedCount += 1 }
    }

    mutating func closed(_ client: ClientID) {
        bytes -= held.removeValue(forKey: client) ?? 0
        closing.remove(client)
    }
}

/// Lets a reactor's clients send their large requests one after the other while memory is short. If
/// all sent a part, none could finish.
struct LargeRequestGate {
    private var holder: (connection: UInt64, tick: Int, busyTick: Int)?
    private var waiting: Set<UInt64> = []

    /// Returns whether the connection may read on. If not, a later `leave` returns it.
    mutating func enter(_ connection: UInt64, at tick: Int) -> Bool {
        if let holder, tick - holder.busyTick < Limits.largeRequestTicks {
            if holder.connection != connection { waiting.insert(connection) }
            return holder.connection == connection
        }
        holder = (connection, tick, tick)
        return true
    }

    /// Extends the turn of a connection whose request waits for its reply: the memory is not free
    /// before that.
    mutating func extendTurn(of connection: UInt64, at tick: Int) {
        guard let holder, holder.connection == connection,
            tick - holder.tick < Limits.busyLargeRequestTicks
        else { return }
        self.holder?.busyTick = tick
    }

    /// Returns the connections that should try again, if this one had its turn.
    mutating func leave(_ connection: UInt64) -> Set<UInt64> {
        guard holder?.connection == connection else { return [] }
        holder = nil
        return takeWaiting()
    }

    mutating func takeWaiting() -> Set<UInt64> {
        defer { waiting = [] }
        return waiting
    }
}

/// Bounds the input that a reactor gets without asking between two turns. When a client closes, NIO
/// reads all that the kernel has buffered, and hundreds of clients can close at once.
struct UnaskedInput {
    private var bytes = 0
    private var current: UInt64?

    /// Returns `false` if the connection must be dropped. One that has begun may finish.
    mutating func admit(_ count: Int, of connection: UInt64) -> Bool {
        guard current == connection || bytes < Limits.unaskedBytesMax else { return false }
        current = connection
        bytes += count
        return true
    }
}

extension ServerLimits {
    /// Maximum memory that the clients hold together. The largest reply always fits.
    var clientBytesMax: Int {
        memoryBytesMax == 0
            ? Limits.clientBytesDefault : max(Limits.clientBytesMin, memoryBytesMax / 4)
    }

    /// The part of that which they keep when the process nears the size of its machine.
    var clientBytesKept: Int { clientBytesMax / 4 }

    /// Returns how much of `held` the clients may keep. The manual asks for a machine with twice
    /// the limit on data; snapshots, the allocator and clients do not fit if all peak at once.
    func clientBytesMax(held: Int, dataBytes: Int, residentBytes: Int) -> Int {
        max(clientBytesKept, held + machineBytes(for: dataBytes) / 8 * 7 - residentBytes)
    }

    /// Returns how much the process may grow in that machine.
    func machineRoom(dataBytes: Int, residentBytes: Int) -> Int {
        guard memoryBytesMax > 0 else { return .max }
        return machineBytes(for: dataBytes) - residentBytes
    }

    private func machineBytes(for dataBytes: Int) -> Int {
        LogBudget.machineBytes(forLimit: max(memoryBytesMax, dataBytes))
    }
}

extension Reactor {
    /// Notices what the clients of other reactors hold. Called each tick.
    func checkClientMemory() {
        let total = node.clientMemory.withLockedValue(\.bytes)
        areClientsShortOfMemory = total > limits.clientBytesMax / 2
        serve(largeRequests.takeWaiting())
        if index == 0 { fitClientsIntoMachine(total) }
    }

    private func fitClientsIntoMachine(_ total: Int) {
        guard limits.memoryBytesMax > 0, total > limits.clientBytesKept,
            let resident = ProcessStatistics.residentBytes
        else { return }
        let data = node.memoryUse.load(ordering: .relaxed)
        let hasLongWork = node.longWorkCount.load(ordering: .relaxed) > 0
        let expected = resident + (hasLongWork ? Price.budget.reply : 0)
        let limit = limits.clientBytesMax(held: total, dataBytes: data, residentBytes: expected)
        evict(node.clientMemory.withLockedValue { $0.shrink(to: limit) }, limit: limit)
    }

    /// Records what a client holds, and closes the largest clients if all hold too much.
    func record(_ bytes: Int, heldBy client: ClientID) {
        let limit = limits.clientBytesMax
        let (before, evicted, total) = node.clientMemory.withLockedValue {
            ($0.bytes, $0.record(bytes, of: client, limit: limit), $0.bytes)
        }
        areClientsShortOfMemory = total > limit / 2
        evict(evicted, limit: limit)
        // A reply from another node can grow by dozens of MiB within one tick.
        if total >> 22 > before >> 22 { fitClientsIntoMachine(total) }
    }

    private func evict(_ clients: [ClientID], limit: Int) {
        for client in clients {
            let owner = reactors[client.reactor]
            owner.loop.execute { owner.connections[client.connection]?.evict(limit: limit) }
        }
    }

    func endLargeRequest(of connection: UInt64) { serve(largeRequests.leave(connection)) }

    private func serve(_ ids: Set<UInt64>) { for id in ids { connections[id]?.serveLater() } }
}
