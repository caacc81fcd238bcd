import RaftCore
import Testing

@testable import Replica

@Suite("The hosts' clocks")
struct HostClocksTests {
    private static let now = Instant(5_000_000_000)

    private static func time(_ milliseconds: Int) -> HostTime {
        HostTime(millisecondsSince1970: UInt64(1_700_000_000_000 + milliseconds))
    }

    /// The first offset is this host's.
    private static func compare(_ offsets: [Int], nodes: Int) -> HostsTime {
        var clocks = HostClocks()
        for (peer, offset) in offsets.enumerated().dropFirst() {
            clocks.record(time(offset), of: NodeID(UInt64(peer)), at: now)
        }
        return clocks.compare(with: time(offsets[0]), at: now, nodes: nodes)
    }

    @Test(
        "a majority within two seconds decides, and no other",
        arguments: [
            ([55_000, 0, 0], 3, .agreed, 0...100), ([0, 0, -55_000], 3, .agreed, 0...0),
            ([0, -1_900], 3, .agreed, -1_900...0), ([0, 55_000], 3, .disputed, 0...55_000),
            ([0, 3_000, 6_000], 3, .disputed, 0...6_000), ([0, 0], 5, .tooFew, 0...0),
            ([9_000, 9_000, 0, 0], 5, .disputed, 0...9_000),
            ([0, 9_000, 9_000, 0, 0], 5, .agreed, 0...0),
            ([0, 0, 9_000, 9_000], 3, .disputed, 0...9_000), ([7], 1, .agreed, 7...7),
        ] as [([Int], Int, HostsTime.Agreement, ClosedRange<Int>)]
    )
    func majority(offsets: [Int], nodes: Int, result: HostsTime.Agreement, range: ClosedRange<Int>)
    {
        let hosts = Self.compare(offsets, nodes: nodes)
        #expect(hosts.agreement == result)
        #expect(
            hosts.range(at: Self.now) == Self.time(range.lowerBound)...Self.time(range.upperBound)
        )
    }

    @Test("only an outvoted host's time is corrected")
    func corrected() {
        func corrected(_ offsets: [Int]) -> HostTime {
            Self.compare(offsets, nodes: 3).corrected(at: Self.now)
        }
        #expect(corrected([-55_000, 0, 0]) == Self.time(0))
        #expect(corrected([-1_000, 0, 0]) == Self.time(-1_000))
        #expect(corrected([-55_000, 0]) == Self.time(-55_000))
    }

    @Test("a peer's latest report counts once, advances, and lapses after a minute")
    func reports() {
        var clocks = HostClocks()
        for offset in [9_000, 9_000, 0] {
            clocks.record(Self.time(offset), of: NodeID(2), at: Self.now)
        }
        var elapsed = 0
        func agreement(after milliseconds: Int, nodes: Int = 3) -> HostsTime.Agreement {
            func compare() -> HostsTime {
                let later = Self.now.advanced(by: UInt64(elapsed) * 1_000_000)
                return clocks.compare(with: Self.time(elapsed), at: later, nodes: nodes)
            }
            while elapsed < milliseconds {
                elapsed += 1_000
                _ = compare()
            }
            return compare().agreement
        }
        #expect(agreement(after: 0, nodes: 5) == .tooFew)
        #expect(agreement(after: 59_000) == .agreed)
        #expect(agreement(after: 61_000) == .tooFew)
    }

    @Test("after a gap in the uptime, earlier reports no longer count")
    func gap() {
        var clocks = HostClocks()
        clocks.record(Self.time(0), of: NodeID(2), at: Self.now)
        #expect(clocks.compare(with: Self.time(0), at: Self.now, nodes: 3).agreement == .agreed)
        let later = Self.now.advanced(by: 30_000_000_000)
        #expect(clocks.compare(with: Self.time(30_000), at: later, nodes: 3).agreement == .tooFew)
    }

    @Test(
        "a date is corrected if a majority refutes it, and a small error also needs this host",
        arguments: [
            ([600, 600, 600], 600), ([-55_000, 9_000, 9_000], 9_000),
            ([0, -3_000, -3_000], -2_900),
            ([400, 400, 400], nil), ([0, -1_500, -1_500], nil), ([9_000, 0, 0], nil),
            ([9_000, 20_000], nil), ([9_000], nil),
        ] as [([Int], Int?)]
    )
    func correction(offsets: [Int], expected: Int?) {
        let hosts = Self.compare(offsets, nodes: 3)
        #expect(hosts.correction(of: Self.time(0), at: Self.now) == expected.map(Self.time))
    }

    @Test("no time of a peer traps", arguments: [0, 1, UInt64.max])
    func extremes(milliseconds: UInt64) {
        var clocks = HostClocks()
        let time = HostTime(millisecondsSince1970: milliseconds)
        for peer in [2, 3] as [UInt64] { clocks.record(time, of: NodeID(peer), at: Self.now) }
        let hosts = clocks.compare(with: Self.time(0), at: Self.now, nodes: 3)
        #expect(hosts.range(at: Instant(.max)).lowerBound >= time)
    }
}
