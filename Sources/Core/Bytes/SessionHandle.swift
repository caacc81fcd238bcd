// Represents session handles, the public half of session ids, as two 64-bit words. `HoldfastWire`
// parses and formats their text form.

/// The public half of a session id: 114 random bits, then the session's Redis Cluster hash slot in
/// 14 bits.
package struct SessionHandle: Hashable, Comparable, Sendable {
    /// The first 64 of the random bits.
    package let high: UInt64
    /// The remaining 50 random bits, followed by the 14-bit slot.
    package let low: UInt64

    /// Creates a handle from its two words; all values are valid.
    @inlinable
    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    package static func < (left: SessionHandle, right: SessionHandle) -> Bool {
        left.high == right.high ? left.low < right.low : left.high < right.high
    }
}
