// Loads, stores and compares eight bytes at a time, for the hash functions and the record layouts.
// All accesses are bounds-checked and little-endian, like everything that Holdfast writes.
//
// An array's `RawSpan` comes from `withUnsafeBytes`: `Array.span` would need macOS 26.

extension RawSpan {
    /// The little-endian word at `offset`.
    @inline(__always)
    package func word(at offset: Int) -> UInt64 {
        // "Unsafe" refers to types with invalid bit patterns; an integer has none, and the standard
        // library checks the bounds.
        UInt64(littleEndian: unsafeLoadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    /// Returns the last 0...7 bytes from `offset` on as a word, padded with zeros.
    @inline(__always)
    package func tail(from offset: Int) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        for index in offset..<byteCount {
            // As above: a byte has no invalid bit patterns, and the bounds are checked.
            let byte = unsafeLoad(fromByteOffset: index, as: UInt8.self)
            value |= UInt64(byte) << shift
            shift += 8
        }
        return value
    }

    /// Whether both hold the same bytes.
    @inline(__always)
    package func isEqual(to other: RawSpan) -> Bool {
        guard byteCount == other.byteCount else { return false }
        var offset = 0
        while offset + 8 <= byteCount {
            guard word(at: offset) == other.word(at: offset) else { return false }
            offset += 8
        }
        return tail(from: offset) == other.tail(from: offset)
    }
}

extension [UInt8] {
    @inline(__always)
    package func word(at offset: Int) -> UInt64 {
        withUnsafeBytes { $0.bytes.word(at: offset) }
    }

    @inline(__always)
    package mutating func setWord(_ value: UInt64, at offset: Int) {
        for index in 0..<8 {
            self[offset + index] = UInt8(truncatingIfNeeded: value >> UInt64(index * 8))
        }
    }
}
