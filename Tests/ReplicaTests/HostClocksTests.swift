// Tests which time a node uses, given its own and its peers' clocks.

import Keyspace
import RaftCore
import StateMachine
import Testing

@testable import Replica

@Suite("The time of most hosts")
struct HostClocksTests {
    private static let hour: Int64 = 3_600_000

    private var clock = HostClocks()

    /// Returns the time `offset` milliseconds from now.
    private static func time(_ offset: Int64) -> MachineTime {
        MachineTime(millisecondsSince1970: UInt64(1_700_000_000_000 + offset))
    }

    /// Adds a peer's time. Returns the time to use, in milliseconds from now.
    private mutating func report(
        _ offset: Int64,
        from peer: UInt64,
        own: Int64,
        nodes: Int = 3
    ) -> Int64 {
        let time = clock.receive(
            Self.time(offset),
            from: NodeID(peer),
            own: Self.time(own),
            at: Instant(7),
            nodes: nodes
        )
        return Int64(time.millisecondsSince1970) - 1_700_000_000_000
    }

    @Test("a node with a right clock keeps it after the first peer that agrees")
    mutating func right() {
        #expect(report(20_000, from: 2, own: 0) == 0)
        #expect(clock.isAgreed)
        #expect(report(-Self.hour, from: 3, own: 0) == 0)
        #expect(report(20_500, from: 3, own: 0) == 20_000, "two clocks that agree closely win")
    }

    @Test("the earlier time is used until a third node decides", arguments: [-1, 1] as [Int64])
    mutating func wrong(sign: Int64) {
        let own = sign * Self.hour
        #expect(report(0, from: 2, own: own) == min(0, own))
        #expect(!clock.isAgreed)
        #expect(report(1_000, from: 3, own: own) == 0)
        #expect(clock.isAgreed)
    }

    @Test("one peer with a wrong clock is outvoted", arguments: [-1, 1] as [Int64])
    mutating func wrongPeer(sign: Int64) {
        #expect(report(sign * Self.hour, from: 2, own: 5) == min(5, sign * Self.hour))
        #expect(report(0, from: 3, own: 5) == 5)
        #expect(clock.isAgreed)
    }

    @Test("in a cluster of five, three nodes must agree, and each counts once")
    mutating func five() {
        for _ in 0..<5 { #expect(report(0, from: 2, own: Self.hour, nodes: 5) == 0) }
        #expect(report(0, from: 3, own: Self.hour, nodes: 5) == 0)
        #expect(!clock.isAgreed)
        #expect(report(3, from: 4, own: Self.hour, nodes: 5) == 0)
        #expect(clock.isAgreed)
    }

    @Test("in a cluster of five, two nodes that are ahead change nothing")
    mutating func ahead() {
        #expect(report(Self.hour, from: 2, own: 0, nodes: 5) == 0)
        #expect(report(Self.hour, from: 3, own: 0, nodes: 5) == 0)
        #expect(!clock.isAgreed)
    }

    @Test("a reported time advances with the elapsed time")
    mutating func passing() {
        _ = clock.receive(Self.time(0), from: NodeID(2), own: .zero, at: Instant(0), nodes: 3)
        let later = Instant(50_000 * 1_000_000)
        let time = clock.receive(
            Self.time(50_000),
            from: NodeID(3),
            own: .zero,
            at: later,
            nodes: 3
        )
        #expect(time == Self.time(50_000))
        #expect(clock.isAgreed)
    }

    @Test("no time of a peer traps", arguments: [0, 1, UInt64.max])
    mutating func extremes(time: UInt64) {
        let time = MachineTime(millisecondsSince1970: time)
        for (peer, now) in [(2, UInt64.max), (3, 0)] as [(UInt64, UInt64)] {
            let right = clock.receive(
                time,
                from: NodeID(peer),
                own: Self.time(0),
                at: Instant(now),
                nodes: 5
            )
            #expect(right <= max(time, Self.time(0)))
        }
    }
}
