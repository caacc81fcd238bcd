// Encodes and decodes base64url without padding (RFC 4648 section 5), for bytes in command
// arguments.

package enum Base64URL {
    /// Decodes `text`; `nil` if it is invalid. The unused bits of the last digit must be zero, so
    /// that each value has exactly one encoding.
    package static func decode(_ text: some Collection<UInt8>) -> [UInt8]? {
        guard text.count % 4 != 1 else { return nil }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count * 3 / 4)
        var accumulator: UInt32 = 0
        var bitCount = 0
        for digit in text {
            let value = RoutingCharacters.values[Int(digit)]
            guard value < 64 else { return nil }
            accumulator = accumulator << 6 | UInt32(value)
            bitCount += 6
            guard bitCount >= 8 else { continue }
            bitCount -= 8
            bytes.append(UInt8(truncatingIfNeeded: accumulator >> UInt32(bitCount)))
            accumulator &= 1 << UInt32(bitCount) - 1
        }
        return accumulator == 0 ? bytes : nil
    }

    package static func encode(_ bytes: some Sequence<UInt8>) -> String {
        var text: [UInt8] = []
        var accumulator: UInt32 = 0
        var bitCount = 0
        for byte in bytes {
            accumulator = accumulator << 8 | UInt32(byte)
            bitCount += 8
            while bitCount >= 6 {
                bitCount -= 6
                text.append(RoutingCharacters.alphabet[Int(accumulator >> UInt32(bitCount) & 63)])
            }
        }
        if bitCount > 0 {
            text.append(RoutingCharacters.alphabet[Int(accumulator << UInt32(6 - bitCount) & 63)])
        }
        return String(decoding: text, as: UTF8.self)
    }
}
