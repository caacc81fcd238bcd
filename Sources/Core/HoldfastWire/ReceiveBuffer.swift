// Buffers received bytes until they are parsed.
//
// The request parser returns complete requests as slices that share this buffer's storage. While
// such a slice is alive, appending would copy the whole storage (copy-on-write). So after each
// round of parsing, `compact` moves the leftover bytes to storage of their own.
//
// The leftover bytes belong to one incomplete message, and storage is not shared again until that
// message is complete. So copying stays linear however the stream is split.

import NIOCore

/// The bytes of a stream that are received and not yet consumed. Indexes start at 0.
struct ReceiveBuffer: Sendable {
    private(set) var bytes = ByteBuffer()
    /// Number of leftover bytes that `compact` has copied; for tests.
    private(set) var movedBytes = 0

    var count: Int { bytes.readableBytes }
    var storageBytes: Int { bytes.storageCapacity }

    /// Moves all of `incoming` into the buffer. Small reads are copied, because the socket's large
    /// read buffer can only be reused if no slice of it is retained. With TLS, a retained slice
    /// would even cause the whole buffer to be copied before each read.
    mutating func append(_ incoming: inout ByteBuffer) {
        if count == 0, incoming.readableBytes > WireLimits.copiedBytesMax {
            bytes = incoming
        } else {
            // A parser that always has another message left never compacts by itself.
            if count > 0, bytes.readerIndex > max(count, WireLimits.copiedBytesMax) { compact() }
            // Allocates only if a slice of the old bytes is alive, or the new ones do not fit.
            if count == 0 { bytes.clear(minimumCapacity: incoming.readableBytes) }
            incoming.withUnsafeReadableBytes { new in
                _ = bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: new.count) {
                    $0.copyMemory(from: new)
                    return new.count
                }
            }
        }
        incoming = ByteBuffer()
    }

    /// Returns the byte at `index`, which must be in bounds.
    func byte(at index: Int) -> UInt8 { bytes.readableBytesUInt8Span[index] }

    /// Returns a copy of the bytes in `range`, which must be in bounds.
    func copy(_ range: Range<Int>) -> [UInt8] {
        bytes.withUnsafeReadableBytes { Array(UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// Decodes `range`, which must be in bounds, as text. Invalid UTF-8 is repaired.
    func text(_ range: Range<Int>) -> String {
        bytes.withUnsafeReadableBytes {
            String(decoding: UnsafeRawBufferPointer(rebasing: $0[range]), as: UTF8.self)
        }
    }

    /// Returns whether a line ends at `index`. This byte and the next one must exist.
    func isLineEnd(at index: Int) -> Bool {
        let span = bytes.readableBytesUInt8Span
        return span[index] == UInt8(ascii: "\r") && span[index + 1] == UInt8(ascii: "\n")
    }

    /// Parses `range`, which must be in bounds, as a number.
    func number(in range: Range<Int>) -> Int64? {
        DecimalText.parse(bytes.readableBytesUInt8Span.extracting(range))
    }

    /// Returns the first index of `byte` from `start` on. If it is not found, returns `end`, or the
    /// number of bytes if that is less.
    func search(_ byte: UInt8, from start: Int, to end: Int) -> Int {
        let span = bytes.readableBytesUInt8Span
        let end = min(end, span.count)
        var index = start
        while index < end, span[index] != byte { index += 1 }
        return index
    }

    /// Drops the first `count` bytes, which must exist.
    mutating func drop(_ count: Int) {
        bytes.moveReaderIndex(forwardBy: count)
        if self.count == 0 { releaseIfLarge() }
    }

    /// Removes and returns the first `count` bytes, which must exist.
    mutating func slice(_ count: Int) -> ByteBuffer {
        guard let slice = bytes.readSlice(length: count) else {
            preconditionFailure("the parser has counted these bytes")
        }
        // A reader that is far ahead appends again soon. Each waiting request would then keep its
        // own copy of all that is behind it.
        if self.count > max(count, WireLimits.sharedRestBytesMax) {
            return ByteBuffer(bytes: slice.readableBytesView)
        }
        // The parser may not be asked again before the next bytes arrive.
        if self.count == 0 { releaseIfLarge() }
        return slice
    }

    private mutating func releaseIfLarge() {
        if bytes.storageCapacity > WireLimits.keptBytesMax { bytes = ByteBuffer() }
    }

    /// Releases storage that is too large, or possibly shared with earlier messages. Call it
    /// when no complete message is left.
    mutating func compact() {
        guard count > 0 else { return releaseIfLarge() }
        let mayBeShared = bytes.readerIndex > 0
        let isOversized = bytes.storageCapacity / 4 > count + WireLimits.idleBytesMax
        guard mayBeShared || isOversized else { return }
        var compacted = ByteBufferAllocator().buffer(capacity: count)
        movedBytes += compacted.writeImmutableBuffer(bytes)
        bytes = compacted
    }
}
