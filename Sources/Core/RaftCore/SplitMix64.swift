// A small seeded generator (Steele, Lea, Flood 2014), for election timeouts and request tokens. The
// simulator and the tests draw all their randomness from it, too: the same seed always gives the
// same numbers.

/// A seeded random number generator. Not for secrets.
package struct SplitMix64: Sendable {
    private var state: UInt64

    package init(_ seed: UInt64) { state = seed }

    package mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        return Self.mix(state)
    }

    /// Returns a number below `bound`. The bias for small bounds does not matter.
    package mutating func below(_ bound: Int) -> Int {
        precondition(bound >= 1)
        return Int(next() % UInt64(bound))
    }

    /// Makes each bit of the result depend on all bits of `word`.
    package static func mix(_ word: UInt64) -> UInt64 {
        var mixed = word
        mixed = (mixed ^ (mixed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }
}
