// Finds the arguments of the usual request in one pass: an array that is complete, valid, and so
// short that no limit concerns it. `RequestParser` reads all others, and reports all errors.
//
// It must never accept bytes that the parser's states would read differently.

struct ShortArray {
    /// Four digits cannot overflow, and bound the work on an array that is not complete.
    private static var numberMax: Int { 9_999 }

    /// The offset after the bytes that were read.
    private(set) var end = 0

    /// Returns `nil` unless `input` begins with such an array. Replaces `ranges` with its
    /// arguments.
    @inline(__always)
    init?(
        startOf input: UnsafeRawBufferPointer,
        _ limits: RequestLimits,
        ranges: inout [RequestFrame.ArgumentRange]
    ) {
        let bytesMax = min(
            min(limits.argumentBytesMax, limits.requestBytesMax),
            limits.inlineBytesMax
        )
        let bytes = UnsafeRawBufferPointer(rebasing: input.prefix(bytesMax))
        guard let count = readLine("*", bytes), count > 0,
            count <= min(limits.argumentsMax, WireLimits.reservedElementsMax)
        else { return nil }
        if ranges.count != count {
            ranges = .init(repeatElement(.init(start: 0, count: 0), count: count))
        }
        for index in 0..<count {
            guard let length = readLine("$", bytes) else { return nil }
            ranges[index] = RequestFrame.ArgumentRange(start: end, count: length)
            end += length
            guard readLineEnd(bytes) else { return nil }
        }
    }

    /// Reads a line such as `$11`, and returns its number.
    @inline(__always)
    private mutating func readLine(_ type: Unicode.Scalar, _ bytes: UnsafeRawBufferPointer) -> Int?
    {
        guard read(type, bytes) else { return nil }
        var number = 0
        if !read("0", bytes) {
            while end < bytes.count, number <= Self.numberMax / 10,
                case let digit = bytes[end] &- UInt8(ascii: "0"), digit <= 9
            {
                number = 10 &* number &+ Int(digit)
                end &+= 1
            }
            guard number > 0 else { return nil }
        }
        return readLineEnd(bytes) ? number : nil
    }

    @inline(__always)
    private mutating func readLineEnd(_ bytes: UnsafeRawBufferPointer) -> Bool {
        end &+= 2
        return end <= bytes.count
            && bytes.loadUnaligned(fromByteOffset: end &- 2, as: UInt16.self).bigEndian == 0x0d0a
    }

    /// Reads the next byte if it is `character`.
    @inline(__always)
    private mutating func read(_ character: Unicode.Scalar, _ bytes: UnsafeRawBufferPointer) -> Bool
    {
        guard end < bytes.count, bytes[end] == UInt8(ascii: character) else { return false }
        end &+= 1
        return true
    }
}
