// The digest of a group's state, which replicas compare through the log.
//
// Each record contributes a hash of its bytes and deadline. The sum of all contributions (mod 2^64)
// does not depend on their order, and a write subtracts the old contribution and adds the new one.
// The rest of the state, such as the clock and the counters, is mixed in when the digest is read.
//
// The digest finds bugs, and memory faults that a later write copied; `RecordTable.scrub` finds
// other memory faults. It does not protect against tampering: the constants are public.
//
// The hash is a folded multiply (as in wyhash), 16 bytes per step: about 20 ns for 300 bytes.

/// A 64-bit digest of a machine's state.
package struct StateDigest: Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

package enum DigestFunction {
    private static let salt0: UInt64 = 0xa076_1d64_78bd_642f
    private static let salt1: UInt64 = 0xe703_7ed1_a0b4_28db
    private static let salt2: UInt64 = 0x8ebc_6af0_9c88_c6e3
    private static let salt3: UInt64 = 0x5899_65cc_7537_4cc3

    /// Returns what one record adds to the sum. `deadline` is `nil` for a record without expiry.
    package static func contribution(_ payload: [UInt8], deadline: MachineTime?) -> UInt64 {
        contribution(hash: hash(payload), deadline: deadline)
    }

    /// Returns the same for bytes that are in no array and do not expire.
    package static func contribution(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        contribution(hash: hash(bytes.bytes), deadline: nil)
    }

    static func contribution(hash: UInt64, deadline: MachineTime?) -> UInt64 {
        mix(hash, deadline?.millisecondsSince1970 ?? UInt64.max)
    }

    static func hash(_ payload: [UInt8]) -> UInt64 { payload.withUnsafeBytes { hash($0.bytes) } }

    private static func hash(_ span: RawSpan) -> UInt64 {
        var state = UInt64(truncatingIfNeeded: span.byteCount) ^ salt0
        var offset = 0
        while offset + 16 <= span.byteCount {
            state = fold(span.word(at: offset) ^ state, span.word(at: offset + 8) ^ salt1)
            offset += 16
        }
        if offset + 8 <= span.byteCount {
            state = fold(span.word(at: offset) ^ state, salt2)
            offset += 8
        }
        return fold(span.tail(from: offset) ^ state, salt3)
    }

    /// Mixes two words into one; each bit of both affects the whole result.
    @inline(__always)
    package static func mix(_ left: UInt64, _ right: UInt64) -> UInt64 {
        fold(fold(left ^ salt0, right ^ salt1) ^ salt2, salt3)
    }

    @inline(__always)
    private static func fold(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let product = left.multipliedFullWidth(by: right)
        return product.high ^ product.low
    }
}
