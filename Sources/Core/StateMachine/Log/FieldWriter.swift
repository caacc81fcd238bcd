// Writes the fields of commands, records and events, into an array or into a temporary buffer.
//
// Each append to an array checks its owner and its capacity, in 40 to 100 instructions. A login has
// about sixty fields, so it collects them in a `ScratchWriter` and copies them once.

import Bytes

/// The part of `ByteWriter` from which all fields are built.
protocol FieldWriter {
    mutating func write(_ value: UInt8)
    mutating func write(_ flag: Bool)
    mutating func write(_ value: UInt64)
    mutating func writeVarint(_ value: UInt64)
    mutating func writeCount(_ count: Int)
    mutating func writeLengthPrefixed(_ slice: ArraySlice<UInt8>)
}

extension ByteWriter: FieldWriter {}

/// Writes the same bytes as a `ByteWriter` into a buffer that cannot grow. Traps at its end.
struct ScratchWriter: FieldWriter {
    private let buffer: UnsafeMutableRawBufferPointer
    private let capacity: Int
    private var count = 0

    /// Runs `body` with an empty writer. Neither the writer nor its `bytes` may outlive the call.
    @inline(__always)
    static func with<Result>(capacity: Int, _ body: (inout ScratchWriter) -> Result) -> Result {
        withUnsafeTemporaryAllocation(byteCount: capacity, alignment: 1) {
            var writer = ScratchWriter(buffer: $0, capacity: capacity)
            return body(&writer)
        }
    }

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: buffer[..<count]) }

    mutating func write(_ value: UInt8) { buffer[claim(1)] = value }
    mutating func write(_ flag: Bool) { write(flag ? 1 : 0 as UInt8) }

    mutating func write(_ value: UInt64) {
        buffer.storeBytes(of: value.littleEndian, toByteOffset: claim(8), as: UInt64.self)
    }

    @inline(__always)
    mutating func writeVarint(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            write(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        write(UInt8(truncatingIfNeeded: rest))
    }

    @inline(__always)
    mutating func writeCount(_ count: Int) { writeVarint(UInt64(count)) }

    mutating func writeLengthPrefixed(_ slice: ArraySlice<UInt8>) {
        writeCount(slice.count)
        guard !slice.isEmpty else { return }
        let target = UnsafeMutableRawBufferPointer(rebasing: buffer[claim(slice.count)...])
        slice.withUnsafeBytes { target.copyMemory(from: $0) }
    }

    /// Returns the offset of the next bytes, and moves past them.
    @inline(__always)
    private mutating func claim(_ length: Int) -> Int {
        precondition(length <= capacity &- count, "the fields exceed their stated size")
        defer { count &+= length }
        return count
    }
}
