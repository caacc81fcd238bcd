// Parses signed 64-bit decimal numbers as strictly as Redis's `string2ll`: no whitespace, no plus
// sign, no leading zeros. Each number has exactly one representation.

enum DecimalText {
    /// Length of the longest number, `Int64.min` with its sign.
    static let byteCountMax = 20

    /// Returns the number in `text`; `nil` if it is not a valid number.
    static func parse(_ text: Span<UInt8>) -> Int64? {
        guard text.count >= 1, text.count <= byteCountMax else { return nil }
        let isNegative = text[0] == UInt8(ascii: "-")
        let first = isNegative ? 1 : 0
        guard first < text.count else { return nil }
        guard text[first] != UInt8(ascii: "0") else { return text.count == 1 ? 0 : nil }
        // Built as a negative number, because `Int64.min` has no positive counterpart.
        var value: Int64 = 0
        for index in first..<text.count {
            let digit = text[index] &- UInt8(ascii: "0")
            guard digit <= 9 else { return nil }
            let (product, productOverflows) = value.multipliedReportingOverflow(by: 10)
            let (difference, differenceOverflows) = product.subtractingReportingOverflow(
                Int64(digit)
            )
            guard !productOverflows, !differenceOverflows else { return nil }
            value = difference
        }
        guard !isNegative else { return value }
        return value == .min ? nil : -value
    }
}
