// Bounds the memory that all RESP clients together make a node hold: requests, open transactions,
// subscriptions, and replies that are not sent yet.
//
//     above half of the limit    clients that hold much wait, and large reads slow down;
//                                a client that stalls within a large request is closed
//     above the limit            the largest client of the application that holds most is closed
//
// `MemoryGovernor` sets that limit. It is apart from the limit on data, so that a client that does
// not read cannot stop the logins.

import StateMachine

/// A connection among those of all reactors.
package struct ClientID: Hashable, Sendable {
    package let reactor: Int
    package let connection: UInt64

    package init(reactor: Int, connection: UInt64) {
        (self.reactor, self.connection) = (reactor, connection)
    }
}

/// What each client holds, unless that is only a few KiB.
package struct ClientMemory: Sendable {
    private var held: [ClientID: (bytes: Int, application: Int)] = [:]
    /// The clients that are being closed. Their last reports do not count.
    private var closing: Set<ClientID> = []
    package private(set) var bytes = 0
    package private(set) var evictedCount = 0

    /// `application` is the index of the client's.
    mutating func record(_ count: Int, of client: ClientID, in application: Int = 0) {
        guard !closing.contains(client) else { return }
        bytes += count - (held[client]?.bytes ?? 0)
        held[client] = count > 0 ? (count, application) : nil
    }

    /// Returns the clients to close, so that the rest fit `limit`.
    mutating func shrink(to limit: Int) -> [ClientID] {
        var evicted: [ClientID] = []
        while bytes > limit, let largest {
            evict(largest)
            evicted.append(largest)
        }
        return evicted
    }

    /// The order of the dictionary must not decide between equals.
    private var largest: ClientID? {
        var sums = Array(repeating: 0, count: ApplicationID.count)
        for client in held.values { sums[client.application] += client.bytes }
        return held.max {
            (sums[$0.value.application], $0.value.bytes, $0.key.connection, $0.key.reactor)
                < (sums[$1.value.application], $1.value.bytes, $1.key.connection, $1.key.reactor)
        }?.key
    }

    package mutating func evict(_ client: ClientID) {
        bytes -= held.removeValue(forKey: client)?.bytes ?? 0
        if closing.insert(client).inserted { evictedCount += 1 }
    }

    package mutating func closed(_ client: ClientID) {
        bytes -= held.removeValue(forKey: client)?.bytes ?? 0
        closing.remove(client)
    }
}

/// Lets a reactor's clients send their large requests one after the other while memory is short. If
/// all sent a part, none could finish.
package struct LargeRequestGate {
    private var holder: (connection: UInt64, tick: Int, busyTick: Int)?
    private var waiting: Set<UInt64> = []

    /// Returns whether the connection may read on. If not, a later `leave` returns it.
    package mutating func enter(_ connection: UInt64, at tick: Int) -> Bool {
        if let holder, tick - holder.busyTick < Limits.largeRequestTicks {
            if holder.connection != connection { waiting.insert(connection) }
            return holder.connection == connection
        }
        holder = (connection, tick, tick)
        return true
    }

    /// Extends the turn of a connection whose request waits for its reply: the memory is not free
    /// before that.
    package mutating func extendTurn(of connection: UInt64, at tick: Int) {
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
package struct UnaskedInput {
    private var bytes = 0
    private var current: UInt64?

    /// Returns `false` if the connection must be dropped. One that has begun may finish.
    package mutating func admit(_ count: Int, of connection: UInt64) -> Bool {
        guard current == connection || bytes < Limits.unaskedBytesMax else { return false }
        current = connection
        bytes += count
        return true
    }
}
