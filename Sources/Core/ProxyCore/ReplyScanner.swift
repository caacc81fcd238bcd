// Finds the ends of replies without parsing them. The proxy passes replies on as bytes: a parser
// would copy them, and lose the difference between a null and a null array.

import HoldfastWire
import NIOCore

struct ReplyScanner {
    private var input = ByteBuffer()
    /// The bytes of `input` that belong to the current reply, as far as is known.
    private var offset = 0
    /// The values of the current reply whose first line is still to come.
    private var valuesLeft = 1
    /// What is missing of a string, with its line end.
    private var stringBytesLeft = 0

    private static let limits = ReplyLimits()

    var bufferedBytes: Int { input.readableBytes }

    mutating func feed(_ bytes: inout ByteBuffer) {
        guard input.readableBytes > 0 else { return swap(&input, &bytes) }
        if input.readerIndex > input.readableBytes { input.discardReadBytes() }
        input.writeBuffer(&bytes)
    }

    /// Removes the next reply, or its rest after `takePart`; `nil` if that is incomplete.
    mutating func next() throws(ReplyError) -> ByteBuffer? {
        while true {
            let arrived = min(stringBytesLeft, input.readableBytes - offset)
            offset += arrived
            stringBytesLeft -= arrived
            guard stringBytesLeft == 0 else { return nil }
            guard valuesLeft > 0 else { break }
            guard try scanLine() else { return nil }
        }
        valuesLeft = 1
        return takePart()
    }

    /// Removes what has been scanned of an incomplete reply.
    mutating func takePart() -> ByteBuffer {
        let part = input.readSlice(length: offset) ?? ByteBuffer()
        offset = 0
        // An idle link must not keep a large buffer.
        if input.readableBytes == 0 { input = ByteBuffer() }
        return part
    }

    /// Returns `false` if the line is incomplete.
    private mutating func scanLine() throws(ReplyError) -> Bool {
        let line = input.withUnsafeReadableBytes { [offset] bytes in
            bytes[offset...].firstIndex(of: UInt8(ascii: "\n")).map {
                (end: $0 + 1, type: bytes[offset], count: Self.count(in: bytes[offset..<$0]))
            }
        }
        guard let (end, type, count) = line else {
            guard input.readableBytes - offset <= Self.limits.lineBytesMax else { throw .tooLarge }
            return false
        }
        offset = end
        valuesLeft -= 1
        switch (Unicode.Scalar(type), count) {
        case ("+", _), ("-", _), (":", _), ("_", _), (",", _), ("#", _), ("(", _): break
        case ("$", -1), ("*", -1): break
        case ("$", let count?), ("=", let count?), ("!", let count?):
            guard count >= 0 else { throw .badLength }
            stringBytesLeft = count + 2
        case ("*", let count?), ("~", let count?), (">", let count?), ("%", let count?):
            guard count >= 0, valuesLeft <= Int32.max else { throw .badLength }
            valuesLeft += type == UInt8(ascii: "%") ? 2 * count : count
        default: throw .unknownType(type)
        }
        return true
    }

    /// Returns the number between a line's type and its CR; `nil` if there is none.
    private static func count(in line: Slice<UnsafeRawBufferPointer>) -> Int? {
        let digits = line.dropFirst().dropLast()
        guard 1...10 ~= digits.count else { return nil }
        if digits.elementsEqual("-1".utf8) { return -1 }
        var count = 0
        for digit in digits {
            guard digit &- UInt8(ascii: "0") < 10 else { return nil }
            count = 10 * count + Int(digit & 15)
        }
        return count
    }
}

extension ByteBuffer {
    /// A whole reply as an error; `nil` if it is none.
    var asError: ErrorReply? {
        guard getInteger(at: readerIndex) == UInt8(ascii: "-") else { return nil }
        return getString(at: readerIndex + 1, length: Swift.max(0, readableBytes - 3))
            .map(ErrorReply.init)
    }

    /// Removes the start of a reply that is `[mark, value]`, and returns the mark.
    mutating func readMark() -> UInt64? {
        let start = "*2\r\n:".utf8
        guard readableBytesView.starts(with: start) else { return nil }
        let digits = readableBytesView.dropFirst(start.count).prefix { $0 != UInt8(ascii: "\r") }
        moveReaderIndex(forwardBy: Swift.min(readableBytes, start.count + digits.count + 2))
        return UInt64(String(decoding: digits, as: UTF8.self))
    }

    init(request arguments: [[UInt8]]) { self = RequestFrame(arguments: arguments).bytes }
}
