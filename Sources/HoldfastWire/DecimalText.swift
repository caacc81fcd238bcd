// Parses signed 64-bit decimal numbers as strictly as Redis's `string2ll`: no whitespace, no plus
// sign, no leading zeros. Each number has exactly one representation.

package enum DecimalText {
    /// Length of the longest number, `Int64.min` with its sign.
    static let byteCountMax = 20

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
}
