// Holds one command as received: its bytes and the ranges of its arguments. An argument is copied
// only if the caller asks for a copy, and a forwarded command is sent as it was received.
//
// Printing a frame must never show its arguments: session ids are among them.

public import NIOCore

/// One command: a slice of the received bytes, and the ranges of its arguments.
@usableFromInline
package struct RequestFrame: Sendable {
    /// The range of an argument, relative to the reader index of the bytes.
    struct ArgumentRange: Sendable {
        let start: UInt32
        let count: UInt32

        /// Creates a range. Both values fit: a request is smaller than 2 GiB.
        init(start: Int, count: Int) {
            self.start = UInt32(start)
            self.count = UInt32(count)
        }

        var range: Range<Int> { Int(start)..<Int(start) + Int(count) }
    }

    /// The request as an array of bulk strings: as received, or converted from an inline command.
    @usableFromInline package let bytes: ByteBuffer
    private let ranges: [ArgumentRange]

    init(bytes: ByteBuffer, ranges: [ArgumentRange]) {
        precondition(!ranges.isEmpty)
        self.bytes = bytes
        self.ranges = ranges
    }

    /// Creates a request from its arguments; at least one.
    package init(arguments: [[UInt8]]) { self.init(encoding: arguments) }

    package init(slices: [ArraySlice<UInt8>]) { self.init(encoding: slices) }

    package init(buffers: [UnsafeRawBufferPointer]) { self.init(encoding: buffers) }

    private init(encoding arguments: [some Collection<UInt8>]) {
        let expectedBytes = arguments.reduce(2 * RESPWriter.lineBytesMax) { $0 + $1.count + 12 }
        var bytes = ByteBufferAllocator().buffer(capacity: expectedBytes)
        var ranges: [ArgumentRange] = []
        ranges.reserveCapacity(arguments.count)
        bytes.writeRESPLine("*", Int64(arguments.count))
        for argument in arguments {
            bytes.writeRESPBulk(argument)
            let start = bytes.writerIndex - argument.count - 2
            ranges.append(ArgumentRange(start: start, count: argument.count))
        }
        self.init(bytes: bytes, ranges: ranges)
    }

    /// Returns the request without its first arguments. `bytes` still contains them.
    package func dropFirst(_ count: Int) -> RequestFrame {
        RequestFrame(bytes: bytes, ranges: Array(ranges.dropFirst(count)))
    }

    /// Returns the bytes of the request with more arguments before its own.
    package func bytes(after prefix: [[UInt8]]) -> ByteBuffer {
        var output = ByteBufferAllocator().buffer(capacity: byteCount + 128)
        output.writeRESPLine("*", Int64(prefix.count + count))
        for argument in prefix { output.writeRESPBulk(argument) }
        for range in ranges {
            bytes.withUnsafeReadableBytes {
                output.writeRESPBulk(UnsafeRawBufferPointer(rebasing: $0[range.range]))
            }
        }
        return output
    }

    /// The number of arguments, including the command's name; at least 1.
    package var count: Int { ranges.count }

    /// The length of the whole request.
    package var byteCount: Int { bytes.readableBytes }

    package func byteCount(_ index: Int) -> Int { Int(ranges[index].count) }

    @usableFromInline func range(_ index: Int) -> Range<Int> { ranges[index].range }

    /// Calls `body` with the bytes of an argument. Inlinable, because generic code is not
    /// specialized across modules otherwise.
    @inlinable @inline(__always)
    package func withBytes<Result>(
        _ index: Int,
        _ body: (UnsafeRawBufferPointer) throws -> Result
    ) rethrows -> Result {
        let range = range(index)
        return try bytes.withUnsafeReadableBytes { all in
            try body(UnsafeRawBufferPointer(rebasing: all[range]))
        }
    }

    /// Returns a copy of an argument.
    package func bytes(_ index: Int) -> [UInt8] { withBytes(index) { Array($0) } }

    /// Copies an argument to the start of `target`.
    package func copy(_ index: Int, to target: UnsafeMutableRawBufferPointer) {
        withBytes(index) { target.copyMemory(from: $0) }
    }

    package func slot(_ index: Int) -> UInt16 { withBytes(index) { HashSlot.of($0) } }

    /// Returns an argument as text; invalid UTF-8 is repaired.
    package func string(_ index: Int) -> String {
        withBytes(index) { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns whether an argument equals `keyword`, ignoring the case of ASCII letters. `keyword`
    /// must be in upper case.
    package func equals(_ index: Int, _ keyword: StaticString) -> Bool {
        byteCount(index) == keyword.utf8CodeUnitCount && withBytes(index) { $0.equals(keyword) }
    }

    /// Parses an argument as a number as strictly as Redis does: no spaces, no plus sign, no
    /// leading zeros, 64 signed bits.
    package func integer(_ index: Int) -> Int64? {
        DecimalText.parse(bytes.readableBytesUInt8Span.extracting(ranges[index].range))
    }
}

extension RequestFrame: CustomStringConvertible, CustomReflectable {
    /// The number and size of the arguments, not their contents.
    @usableFromInline package var description: String {
        "request of \(count) arguments in \(bytes.readableBytes) bytes"
    }

    /// A mirror without children: `dump` must not show more than `print`.
    @usableFromInline package var customMirror: Mirror { Mirror(self, children: EmptyCollection()) }
}

extension UnsafeRawBufferPointer {
    /// Returns whether the bytes equal `keyword`, which is in upper case, ignoring ASCII case.
    package func equals(_ keyword: StaticString) -> Bool {
        count == keyword.utf8CodeUnitCount
            && indices.allSatisfy { index in
                let isLowercase =
                    self[index] >= UInt8(ascii: "a") && self[index] <= UInt8(ascii: "z")
                return (isLowercase ? self[index] & 0xdf : self[index]) == keyword.utf8Start[index]
            }
    }
}
