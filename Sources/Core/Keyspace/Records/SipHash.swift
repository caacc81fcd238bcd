// SipHash-1-3 (Aumasson and Bernstein, 2012; the 1-3 variant as in Rust and Swift): a keyed hash
// for tables whose keys come from untrusted clients. The key is chosen per group and replicated, so
// all replicas agree, and attackers cannot craft colliding keys. Swift's own `Hasher` is seeded per
// process and cannot be used here.

package import Bytes

/// The secret key of a group's hash tables: the same on every replica, and fixed when the group is
/// created.
package struct HashSeed: Equatable, Sendable {
    package let low: UInt64
    package let high: UInt64

    package init(low: UInt64, high: UInt64) {
        self.low = low
        self.high = high
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(low)
        writer.write(high)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        low = try reader.readUInt64()
        high = try reader.readUInt64()
    }
}

package struct SipHash {
    private var v0: UInt64
    private var v1: UInt64
    private var v2: UInt64
    private var v3: UInt64

    private init(_ seed: HashSeed) {
        v0 = seed.low ^ 0x736f_6d65_7073_6575
        v1 = seed.high ^ 0x646f_7261_6e64_6f6d
        v2 = seed.low ^ 0x6c79_6765_6e65_7261
        v3 = seed.high ^ 0x7465_6462_7974_6573
    }

    package static func hash(_ bytes: ArraySlice<UInt8>, seed: HashSeed) -> UInt64 {
        bytes.withUnsafeBytes { hash(raw: $0, seed: seed) }
    }

    static func hash(raw bytes: UnsafeRawBufferPointer, seed: HashSeed) -> UInt64 {
        let span = bytes.bytes
        var state = SipHash(seed)
        var offset = 0
        while offset + 8 <= span.byteCount {
            state.absorb(span.word(at: offset))
            offset += 8
        }
        let length = UInt64(truncatingIfNeeded: span.byteCount) << 56
        state.absorb(span.tail(from: offset) | length)
        return state.finish()
    }

    package static func hash(_ handle: SessionHandle, seed: HashSeed) -> UInt64 {
        var state = SipHash(seed)
        state.absorb(handle.high)
        state.absorb(handle.low)
        state.absorb(16 << 56)
        return state.finish()
    }

    @inline(__always)
    private mutating func absorb(_ word: UInt64) {
        v3 ^= word
        round()
        v0 ^= word
    }

    @inline(__always)
    private mutating func finish() -> UInt64 {
        v2 ^= 0xff
        round()
        round()
        round()
        return v0 ^ v1 ^ v2 ^ v3
    }

    @inline(__always)
    private mutating func round() {
        v0 &+= v1
        v1 = v1.rotated(by: 13) ^ v0
        v0 = v0.rotated(by: 32)
        v2 &+= v3
        v3 = v3.rotated(by: 16) ^ v2
        v0 &+= v3
        v3 = v3.rotated(by: 21) ^ v0
        v2 &+= v1
        v1 = v1.rotated(by: 17) ^ v2
        v2 = v2.rotated(by: 32)
    }
}

extension UInt64 {
    @inline(__always)
    fileprivate func rotated(by count: UInt64) -> UInt64 {
        (self << count) | (self >> (64 - count))
    }
}
