// The source of all randomness in a run. Each purpose has its own stream derived from the seed, so
// an extra draw in one stream does not shift the others. For example, changing the faults does not
// change the clients' random numbers.

import RaftCore

/// The purpose of a stream.
enum StreamPurpose: UInt64 {
    case options = 1
    case network
    case disk
    case clocks
    case faults
    case clients
    case scheduling
    case stalls
    case elections
    case membership
    case healing
    case aimed
    case requests
    case sickness
    case memory
    case wrongClocks
    case copies
}

/// A seeded random number generator.
struct Stream: Sendable {
    private var random: SplitMix64

    /// Creates the stream of `part` (a node, a client) for a purpose.
    init(seed: UInt64, _ purpose: StreamPurpose, _ part: UInt64 = 0) {
        let state = SplitMix64.mix(seed &+ 0x5851_f42d_4c95_7f2d &* purpose.rawValue)
        random = SplitMix64(SplitMix64.mix(state ^ part &* 0x9e37_79b9_7f4a_7c15))
    }

    mutating func next() -> UInt64 { random.next() }

    /// Returns a number below `bound`. Modulo bias does not matter here.
    mutating func below(_ bound: UInt64) -> UInt64 {
        precondition(bound >= 1)
        return next() % bound
    }

    mutating func below(_ bound: Int) -> Int { Int(below(UInt64(bound))) }

    mutating func between(_ range: ClosedRange<UInt64>) -> UInt64 {
        range.lowerBound + below(range.upperBound - range.lowerBound + 1)
    }

    mutating func between(_ range: ClosedRange<Int>) -> Int {
        range.lowerBound + below(range.upperBound - range.lowerBound + 1)
    }

    mutating func chance(permille: UInt64) -> Bool { below(1_000 as UInt64) < permille }

    /// Returns `true` once in `count` calls on average; never if `count` is 0.
    mutating func oneIn(_ count: UInt64) -> Bool { count > 0 && below(count) == 0 }

    mutating func pick<Item>(_ items: [Item]) -> Item { items[below(items.count)] }

    /// Returns a random index, with a probability proportional to its weight.
    mutating func weighted(_ weights: [Int]) -> Int {
        var rest = below(weights.reduce(0, +))
        for (index, weight) in weights.enumerated() {
            if rest < weight { return index }
            rest -= weight
        }
        preconditionFailure("the draw must be below the sum of the weights")
    }

    /// Returns a roughly log-uniform number: all orders of magnitude are equally likely.
    mutating func logUniform(_ range: ClosedRange<UInt64>) -> UInt64 {
        var low = max(range.lowerBound, 1)
        let doublings = 63 - low.leadingZeroBitCount
        let doublingsMax = 63 - max(range.upperBound, 1).leadingZeroBitCount
        let shift = between(doublings...max(doublings, doublingsMax))
        low = max(low, UInt64(1) << UInt64(shift))
        let high = min(range.upperBound, (UInt64(1) << UInt64(shift)) * 2 - 1)
        return between(min(low, high)...max(low, high))
    }

    mutating func shuffle<Item>(_ items: inout [Item]) {
        guard items.count > 1 else { return }
        for index in stride(from: items.count - 1, to: 0, by: -1) {
            items.swapAt(index, below(index + 1))
        }
    }
}

/// Durations of simulated time, in nanoseconds.
enum Time {
    static let microsecond: UInt64 = 1_000
    static let millisecond: UInt64 = 1_000_000
    static let second: UInt64 = 1_000_000_000
}
