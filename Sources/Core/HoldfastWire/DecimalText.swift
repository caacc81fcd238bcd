// Parses signed 64-bit decimal numbers as strictly as Redis's `string2ll`: no whitespace, no plus
// sign, no leading zeros. Each number has exactly one representation. Also writes them.

package enum DecimalText {
    /// Length of the longest number, `Int64.min` with its sign.
    package static let byteCountMax = 20

    /// Returns the number in `text`; `nil` if it is not a valid number.
    package static func parse(_ text: ArraySlice<UInt8>) -> Int64? {
        text.withUnsafeBufferPointer { parse($0.span) }
    }

    static func parse(_ text: Span<UInt8>) -> Int64? {
        guard text.count >= 1, text.count <= byteCountMax else { return nil }
        let isNegative = text[0] == UInt8(ascii: "-")
        let firstDigit = isNegative ? 1 : 0
        guard firstDigit < text.count else { return nil }
        if text[firstDigit] == UInt8(ascii: "0") {
            // Only "0" itself may start with a zero: "007" and "-0" are invalid.
            return text.count == 1 ? 0 : nil
        }
        // Accumulate as a negative number, because `Int64.min` has no positive counterpart.
        var value: Int64 = 0
        for index in firstDigit..<text.count {
            // A byte below "0" wraps around to a large value, so one comparison rejects all
            // non-digits.
            let digit = text[index] &- UInt8(ascii: "0")
            guard digit <= 9 else { return nil }
            let (product, productOverflows) = value.multipliedReportingOverflow(by: 10)
            let (difference, differenceOverflows) = product.subtractingReportingOverflow(
                Int64(digit)
            )
            guard !productOverflows, !differenceOverflows else { return nil }
            value = difference
        }
        if isNegative { return value }
        // Reject 9223372036854775808, which is `Int64.max + 1`.
        if value == .min { return nil }
        return -value
    }

    /// Writes a number, and returns its length. May overwrite `byteCountMax` bytes.
    @inline(__always)
    package static func write(_ number: Int64, to text: UnsafeMutableRawBufferPointer) -> Int {
        precondition(text.count >= byteCountMax)
        guard number < 0 else { return write(number.magnitude, to: text, at: 0) }
        text[0] = UInt8(ascii: "-")
        return write(number.magnitude, to: text, at: 1)
    }

    /// Writes eight digits at a time, and returns their end.
    private static func write(
        _ number: UInt64,
        to text: UnsafeMutableRawBufferPointer,
        at start: Int
    ) -> Int {
        var end = start
        @inline(__always) func put(_ part: UInt64, isFirst: Bool) {
            let digits = eightDigits(of: part)
            let leadingZeros = isFirst ? min(7, digits.trailingZeroBitCount / 8) : 0
            let characters = (digits | 0x3030_3030_3030_3030) &>> (8 &* leadingZeros)
            text.storeBytes(of: characters.littleEndian, toByteOffset: end, as: UInt64.self)
            end &+= 8 &- leadingZeros
        }
        let base: UInt64 = 100_000_000
        let (high, low) = number.quotientAndRemainder(dividingBy: base)
        if high >= base {
            end = write(high, to: text, at: start)
        } else if high > 0 {
            put(high, isFirst: true)
        }
        put(low, isFirst: high == 0)
        return end
    }

    /// Returns one digit in each byte, the first in the lowest. Each step halves all groups of
    /// digits at once: the multiplications and shifts divide them by 100, then by 10.
    private static func eightDigits(of number: UInt64) -> UInt64 {
        let fours = number / 10_000 | (number % 10_000) << 32
        let hundreds = (fours &* 10_486) >> 20 & 0x7f_0000_007f
        let twos = hundreds | (fours &- hundreds &* 100) << 16
        let tens = (twos &* 103) >> 10 & 0xf_000f_000f_000f
        return tens | (twos &- tens &* 10) << 8
    }
}
