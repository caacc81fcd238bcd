// Writes the elements of replies and requests: lines with a number, and bulk strings. Each write to
// a ByteBuffer checks its ownership and capacity, which costs more than writing a short element; so
// callers reserve space once for all elements that belong together.
//
// The reserved space must be large enough for all elements: compute it with `lineBytesMax` and
// `bulkBytesMax`.

import NIOCore

/// Writes elements into space that is reserved at the end of a buffer.
@usableFromInline
struct RESPWriter {
    /// The longest line: a type, `DecimalText.byteCountMax` and the line end.
    @inlinable static var lineBytesMax: Int { 23 }

    /// Returns the maximum encoded size of a bulk string of `count` bytes.
    static func bulkBytesMax(_ count: Int) -> Int { lineBytesMax + count + 2 }

    @usableFromInline let bytes: UnsafeMutableRawBufferPointer
    /// The number of bytes written so far.
    @usableFromInline var end = 0

    fileprivate init(_ bytes: UnsafeMutableRawBufferPointer) { self.bytes = bytes }

    /// Writes a line with a type byte and a number: `*3`, `$11`, `:-1`.
    @inlinable @inline(__always)
    mutating func line(_ type: Unicode.Scalar, _ number: Int64) {
        // Unsafe buffers have no bounds checks in release builds, so check once here.
        precondition(bytes.count - end >= Self.lineBytesMax, "not enough reserved space")
        put(UInt8(ascii: type))
        if 0...99 ~= number {
            if number > 9 { put(UInt8(ascii: "0") + UInt8(number) / 10) }
            put(UInt8(ascii: "0") + UInt8(number) % 10)
        } else {
            end &+= Self.write(number, to: .init(rebasing: bytes[end...]))
        }
        lineEnd()
    }

    @usableFromInline static func write(_ number: Int64, to text: UnsafeMutableRawBufferPointer)
        -> Int
    { DecimalText.write(number, to: text) }

    /// Writes a line with a type byte and a text, in which CR and LF become spaces.
    mutating func line(_ type: Unicode.Scalar, _ text: UnsafeBufferPointer<UInt8>) {
        precondition(bytes.count - end >= text.count + 3, "not enough reserved space")
        put(UInt8(ascii: type))
        for byte in text {
            put(byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n") ? UInt8(ascii: " ") : byte)
        }
        lineEnd()
    }

    @inline(__always)
    mutating func bulk(_ text: some Collection<UInt8>) { text.withRawBytes { bulk(raw: $0) } }

    @inlinable @inline(__always)
    mutating func bulk(raw text: UnsafeRawBufferPointer) {
        // On a copy, which stays in registers: any stored byte could change `self`.
        var copy = self
        copy.line("$", Int64(text.count))
        precondition(copy.bytes.count &- copy.end >= text.count + 2, "not enough reserved space")
        UnsafeMutableRawBufferPointer(rebasing: copy.bytes[copy.end...]).copyMemory(from: text)
        copy.end &+= text.count
        copy.lineEnd()
        end = copy.end
    }

    @inlinable mutating func lineEnd() {
        bytes.storeBytes(of: UInt16(0x0d0a).bigEndian, toByteOffset: end, as: UInt16.self)
        end &+= 2
    }

    @inlinable mutating func put(_ byte: UInt8) {
        bytes[end] = byte
        end &+= 1
    }
}

extension ByteBuffer {
    /// Reserves `bytesMax` bytes and writes elements into them.
    @inline(__always)
    mutating func writeRESP(bytesMax: Int, _ body: (inout RESPWriter) -> Void) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: bytesMax) { bytes in
            var writer = RESPWriter(bytes)
            body(&writer)
            return writer.end
        }
    }

    /// Writes a line with a type byte and a number: `*3`, `$11`, `:-1`.
    mutating func writeRESPLine(_ type: Unicode.Scalar, _ number: Int64) {
        writeRESP(bytesMax: RESPWriter.lineBytesMax) { $0.line(type, number) }
    }

    mutating func writeRESPBulk(_ bytes: some Collection<UInt8>) {
        writeRESP(bytesMax: RESPWriter.bulkBytesMax(bytes.count)) { $0.bulk(bytes) }
    }

    mutating func writeLineEnd() { writeInteger(UInt16(0x0d0a)) }
}
