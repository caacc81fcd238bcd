// Tests the limits on the number, the time and the memory of HTTP connections.

import NIOEmbedded
import RaftCore
import Testing

@testable import HoldfastServer
@testable import HttpPort

@Suite("HTTP connections")
struct HttpConnectionsTests {
    private let table = HttpConnections()

    private static func second(_ number: UInt64) -> Instant { Instant(number * 1_000_000_000) }

    private func open(at second: UInt64) -> HttpConnection {
        let connection = HttpConnection(EmbeddedChannel(), at: Self.second(second))
        table.add(connection)
        return connection
    }

    @Test("at the limit, the one that has waited longest gives way, and never a busy one")
    func limit() {
        let (busy, oldest, used, newer) = (open(at: 1), open(at: 2), open(at: 3), open(at: 4))
        busy.enter(.answering, at: Self.second(1))
        #expect(table.takeSurplus(over: 4).isEmpty)
        #expect(table.takeSurplus(over: 3).map(ObjectIdentifier.init) == [ObjectIdentifier(oldest)])
        used.enter(.answering, at: Self.second(5))
        used.enter(.idle, at: Self.second(5))
        #expect(table.takeSurplus(over: 2).map(ObjectIdentifier.init) == [ObjectIdentifier(newer)])
        used.enter(.answering, at: Self.second(6))
        let last = open(at: 7)
        #expect(table.takeSurplus(over: 1).map(ObjectIdentifier.init) == [ObjectIdentifier(last)])
        #expect(table.counts.open == 2 && table.counts.dropped == 3)
    }

    @Test("a slow request ends after seconds, an idle connection after minutes")
    func timeouts() {
        let (idle, slow, pipelining) = (open(at: 0), open(at: 0), open(at: 0))
        for second: UInt64 in [1, 10] {
            slow.enter(.reading, at: Self.second(second))
            pipelining.enter(.answering, at: Self.second(second))
        }
        #expect(table.overdue(at: Self.second(15)).isEmpty)
        #expect(
            table.overdue(at: Self.second(16)).map(ObjectIdentifier.init) == [
                ObjectIdentifier(slow)
            ]
        )
        #expect(!table.overdue(at: Self.second(299)).contains { $0 === idle })
        #expect(table.overdue(at: Self.second(300)).count == 3)
    }

    @Test("large unfinished requests share a budget, which small ones do not need")
    func memory() {
        let (large, other) = (open(at: 0), open(at: 0))
        let small = Limits.httpSmallRequestBytes
        #expect(table.hold(small + Limits.httpLargeRequestsBytesMax, for: large))
        #expect(table.hold(small, for: other))
        #expect(!table.hold(small + 1, for: other))
        table.remove(large)
        #expect(table.hold(small + 2, for: other))
    }
}
