// Reads values from untrusted bytes.
//
// In: a slice of bytes. Out: integers, varints and sub-slices that share the storage of the input.
// All fixed-width integers are little-endian. It must never trap on any input: each read checks the
// remaining length and throws `DecodeError`.

/// Reads values from the front of a byte slice.
package struct ByteReader: Sendable {
    private let bytes: ArraySlice<UInt8>
    private var position: Int

    package init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        self.position = bytes.startIndex
    }

    package init(_ bytes: [UInt8]) {
        self.init(bytes[...])
    }

    /// Verifies and strips a trailing four-byte CRC-32C, and creates a reader for the rest. Throws
    /// if the checksum does not match.
    package init(checked bytes: ArraySlice<UInt8>) throws(DecodeError) {
        let content = bytes.dropLast(4)
        var trailer = ByteReader(bytes.suffix(4))
        guard try trailer.readUInt32() == CRC32C.checksum(content) else { throw .checksumMismatch }
        self.init(content)
    }

    @inline(__always)
    package var remaining: Int { bytes.endIndex - position }

    package var isAtEnd: Bool { remaining == 0 }

    package mutating func readUInt8() throws(DecodeError) -> UInt8 {
        guard remaining >= 1 else { throw .truncated }
        defer { position += 1 }
        return bytes[position]
    }

    /// Reads a byte that is 0 or 1.
    package mutating func readFlag() throws(DecodeError) -> Bool {
        let byte = try readUInt8()
        guard byte <= 1 else { throw .unknownTag(byte) }
        return byte == 1
    }

    /// Reads a one-byte enum; throws for an unknown value.
    package mutating func readEnum<Value: RawRepresentable<UInt8>>(
        _ type: Value.Type
    ) throws(DecodeError) -> Value {
        let byte = try readUInt8()
        guard let value = Value(rawValue: byte) else { throw .unknownTag(byte) }
        return value
    }

    package mutating func readUInt16() throws(DecodeError) -> UInt16 {
        try readFixedWidth(UInt16.self)
    }

    package mutating func readUInt32() throws(DecodeError) -> UInt32 {
        try readFixedWidth(UInt32.self)
    }

    package mutating func readUInt64() throws(DecodeError) -> UInt64 {
        try readFixedWidth(UInt64.self)
    }

    /// Reads an unsigned LEB128 varint of at most ten bytes.
    @inline(__always)
    package mutating func readVarint() throws(DecodeError) -> UInt64 {
        let first = try readUInt8()
        return first < 0x80 ? UInt64(first) : try readVarint(after: first)
    }

    private mutating func readVarint(after first: UInt8) throws(DecodeError) -> UInt64 {
        var value = UInt64(first & 0x7f)
        var shift: UInt64 = 7
        while true {
            let byte = try readUInt8()
            let bits = UInt64(byte & 0x7f)
            // The first nine bytes carry 63 bits, so the tenth may carry only one.
            guard shift < 63 || (shift == 63 && bits <= 1) else { throw .varintOverflow }
            value |= bits &<< shift
            if byte & 0x80 == 0 { return value }
            shift += 7
        }
    }

    /// Reads a varint that is a count or length, at most `limit`.
    package mutating func readCount(limit: Int) throws(DecodeError) -> Int {
        let value = try readVarint()
        guard let count = Int(exactly: value), count <= limit else {
            throw .tooLarge(Int(clamping: value))
        }
        return count
    }

    /// Reads `count` bytes, which share the input's storage.
    @inline(__always)
    package mutating func readBytes(count: Int) throws(DecodeError) -> ArraySlice<UInt8> {
        guard count >= 0, remaining >= count else { throw .truncated }
        defer { position += count }
        return bytes[position..<position + count]
    }

    /// Reads a varint length of at most `limit`, followed by that many bytes.
    package mutating func readLengthPrefixed(limit: Int) throws(DecodeError) -> ArraySlice<UInt8> {
        let count = try readCount(limit: limit)
        return try readBytes(count: count)
    }

    /// Skips so many strings that each begin with a varint length.
    package mutating func skipLengthPrefixed(_ strings: Int) throws(DecodeError) {
        for _ in 0..<strings {
            let count = try readVarint()
            guard count <= remaining else { throw .truncated }
            position += Int(count)
        }
    }

    package mutating func readRest() -> ArraySlice<UInt8> {
        defer { position = bytes.endIndex }
        return bytes[position..<bytes.endIndex]
    }

    /// Throws `DecodeError.trailingBytes` if there are unread bytes.
    package func expectEnd() throws(DecodeError) {
        guard isAtEnd else { throw .trailingBytes(remaining) }
    }

    @inline(__always)
    private mutating func readFixedWidth<T: FixedWidthInteger & BitwiseCopyable>(
        _ type: T.Type
    ) throws(DecodeError) -> T {
        let width = MemoryLayout<T>.size
        guard remaining >= width else { throw .truncated }
        defer { position += width }
        let offset = position - bytes.startIndex
        return bytes.withUnsafeBytes {
            T(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: T.self))
        }
    }
}
