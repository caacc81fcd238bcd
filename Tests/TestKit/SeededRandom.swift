import RaftCore

/// The tests' only source of chance, seeded by the test.
package struct SeededRandom: RandomNumberGenerator {
    private var random: SplitMix64

    package init(_ seed: UInt64) { random = SplitMix64(seed) }

    package mutating func next() -> UInt64 { random.next() }

    /// A number in 0..<bound.
    package mutating func below(_ bound: Int) -> Int { random.below(bound) }

    package mutating func bytes(_ count: Int) -> [UInt8] {
        (0..<count).map { _ in UInt8(truncatingIfNeeded: next()) }
    }

    package mutating func pick<Item>(_ items: [Item]) -> Item { items[below(items.count)] }

    package mutating func chance(_ percent: Int) -> Bool { below(100) < percent }
}
