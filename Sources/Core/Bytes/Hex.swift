// Converts bytes to lower-case hexadecimal digits and back. Works on ASCII bytes rather than
// strings, to avoid extra copies of key material.

package enum Hex {
    /// Returns two digits for each byte.
    package static func digits(_ bytes: some Sequence<UInt8>) -> [UInt8] {
        var digits: [UInt8] = []
        digits.reserveCapacity(2 * bytes.underestimatedCount)
        for byte in bytes {
            digits.append(digit(byte >> 4))
            digits.append(digit(byte & 0x0f))
        }
        return digits
    }

    /// Decodes `digits`; `nil` unless they are an even number of lower-case hexadecimal digits.
    package static func bytes(_ digits: ArraySlice<UInt8>) -> [UInt8]? {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(digits.count / 2)
        var pendingNibble: UInt8?
        for digit in digits {
            guard let value = value(digit) else { return nil }
            if let highNibble = pendingNibble {
                bytes.append(highNibble << 4 | value)
                pendingNibble = nil
            } else {
                pendingNibble = value
            }
        }
        return pendingNibble == nil ? bytes : nil
    }

    /// Returns the digit for a value below 16.
    package static func value(ofAnyCase digit: UInt8) -> UInt8? {
        value(UInt8(ascii: "A")...UInt8(ascii: "F") ~= digit ? digit | 0x20 : digit)
    }

    private static func digit(_ value: UInt8) -> UInt8 {
        value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10
    }

    private static func value(_ digit: UInt8) -> UInt8? {
        switch digit {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
        default: nil
        }
    }
}

extension FixedWidthInteger where Self: UnsignedInteger {
    /// All hexadecimal digits, with leading zeros.
    package var hexadecimal: String {
        let digits = String(self, radix: 16)
        return String(repeating: "0", count: Self.bitWidth / 4 - digits.utf8.count) + digits
    }
}
