// Keeps track of the connections of the HTTP port, and bounds their number, their time and their
// memory. At the limit, the connection that has waited longest for a request gives way to a new
// one, so that idle connections never lock a proxy or a health check out.
//
// One periodic sweep enforces the time limits. A timer for each connection would make each request
// slower with every idle connection, because NIO searches all timers to cancel one.

import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import RaftCore

final class HttpConnection: Sendable {
    enum Phase {
        /// No byte of the next request has arrived.
        case idle
        case reading
        case answering
    }

    fileprivate struct State {
        var phase = Phase.idle
        var since: Instant
        /// The bytes of an unfinished request that count against the shared budget.
        var largeBytes = 0
    }

    let channel: any Channel
    fileprivate let state: NIOLockedValueBox<State>

    init(_ channel: any Channel, at now: Instant) {
        self.channel = channel
        state = NIOLockedValueBox(State(since: now))
    }

    /// Starts the time limit of `phase`. Further bytes of a request do not start it again.
    func enter(_ phase: Phase, at now: Instant = MonotonicClock.now()) {
        state.withLockedValue { state in
            guard phase != state.phase || phase == .answering else { return }
            (state.phase, state.since) = (phase, now)
        }
    }

    /// Closes the connection once it owes no reply.
    func finish() { channel.pipeline.fireUserInboundEventTriggered(HttpHandler.Finish()) }

    /// The time since which it has waited for a request; `nil` while it answers one.
    fileprivate var waitingSince: Instant? {
        state.withLockedValue { $0.phase == .answering ? nil : $0.since }
    }
}

final class HttpConnections: Sendable {
    struct Counts {
        var open = 0
        /// Connections that were closed because of the limit on their number.
        var dropped = 0
        /// Requests that were malformed or too large.
        var unreadable = 0
    }

    private struct State {
        var all: [ObjectIdentifier: HttpConnection] = [:]
        /// The connections that were waiting at the last search, the longest last. It spares a
        /// search of all connections for each new one.
        var candidates: [(connection: HttpConnection, since: Instant)] = []
        var largeBytes = 0
        var dropped = 0
        var unreadable = 0
    }

    private let state = NIOLockedValueBox(State())

    var counts: Counts {
        state.withLockedValue {
            Counts(open: $0.all.count, dropped: $0.dropped, unreadable: $0.unreadable)
        }
    }

    var all: [HttpConnection] { state.withLockedValue { Array($0.all.values) } }

    func add(_ connection: HttpConnection) {
        state.withLockedValue { $0.all[ObjectIdentifier(connection)] = connection }
    }

    func remove(_ connection: HttpConnection) {
        _ = hold(0, for: connection)
        state.withLockedValue { $0.all[ObjectIdentifier(connection)] = nil }
    }

    func countUnreadable() { state.withLockedValue { $0.unreadable += 1 } }

    /// Notes the size of a connection's unfinished request. Returns `false` if it is large, and
    /// large requests together exceed their budget.
    func hold(_ byteCount: Int, for connection: HttpConnection) -> Bool {
        let large = max(0, byteCount - Limits.httpSmallRequestBytes)
        let growth =
            large - connection.state.withLockedValue { exchange(&$0.largeBytes, with: large) }
        return growth == 0 || changeLargeBytes(by: growth)
    }

    /// Counts more or fewer bytes of large requests. Returns `false` if they grow beyond their
    /// budget; they are counted nevertheless.
    @discardableResult
    func changeLargeBytes(by growth: Int) -> Bool {
        state.withLockedValue { state in
            state.largeBytes += growth
            return growth < 0 || state.largeBytes <= Limits.httpLargeRequestsBytesMax
        }
    }

    /// Removes and returns the connections beyond `limit`: those that have waited longest for a
    /// request. If all others are busy, that is the newest one.
    func takeSurplus(over limit: Int) -> [HttpConnection] {
        state.withLockedValue { state in
            var surplus: [HttpConnection] = []
            while state.all.count > limit {
                if state.candidates.isEmpty {
                    state.candidates = state.all.values
                        .compactMap { connection in connection.waitingSince.map { (connection, $0) }
                        }
                        .sorted { $0.since > $1.since }
                }
                guard let (connection, since) = state.candidates.popLast() else { break }
                guard connection.waitingSince == since,
                    state.all.removeValue(forKey: ObjectIdentifier(connection)) != nil
                else { continue }
                surplus.append(connection)
            }
            state.dropped += surplus.count
            return surplus
        }
    }

    /// Returns the connections that have exceeded their time limit.
    func overdue(at now: Instant) -> [HttpConnection] {
        // The candidates would keep closed connections in memory.
        state.withLockedValue { $0.candidates = [] }
        return all.filter { connection in
            let state = connection.state.withLockedValue { $0 }
            let limit =
                state.phase == .idle ? Limits.httpIdleMilliseconds : Limits.httpRequestMilliseconds
            return now.milliseconds(since: state.since) >= limit
        }
    }
}
