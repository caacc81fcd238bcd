// Bounds the memory that all RESP clients together make a node hold: requests, open transactions,
// subscriptions, and replies that are not sent yet.
//
//     above half of the limit    clients that hold much wait, and large reads slow down;
//                                a client that stalls within a large request is closed
//     above the limit            the client that holds most is closed
//
// `MemoryGovernor` sets that limit. It is apart from the limit on data, so that a client that does
// not read cannot stop the logins.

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
    private var held: [ClientID: Int] = [:]
    /// The clients that are being closed. Their last reports do not count.
    private var closing: Set<ClientID> = []
    package private(set) var bytes = 0
    package private(set) var evictedCount = 0

    mutating func record(_ count: Int, of client: ClientID) {
        guard !closing.contains(client) else { return }
        bytes += count - (held[client] ?? 0)
        held[client] = count > 0 ? count : nil
    }

    /// Returns the clients to close, so that the rest fit `limit`.
    mutating func shrink(to limit: Int) -> [ClientID] {
        var evicted: [ClientID] = []
        while bytes > limit, let largest = held.max(by: Self.isSmaller)?.key {
            evict(largest)
            evicted.append(largest)
        }
        return evicted
    }

    /// The order of the dictionary must not decide between equals.
    private static func isSmaller(_ one: (ClientID, Int), _ other: (ClientID, Int)) -> Bool {
        (one.1, one.0.connection, one.0.reactor) < (other.1, other.0.connection, other.0.reactor)
    }

    package mutating func evict(_ client: ClientID) {
        bytes -= held.removeValue(forKey: client) ?? 0
        if closing.insert(client).inserted { evictedCount += 1 }
    }

    package mutating func closed(_ client: ClientID) {
        bytes -= held.removeValue(forKey: client) ?? 0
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
