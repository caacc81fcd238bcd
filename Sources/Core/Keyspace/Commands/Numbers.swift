// The arithmetic of the INCR commands, on numbers that are stored as text.

import HoldfastWire

enum Numbers {
    static let zero = ArraySlice("0".utf8)
    /// The length of the longest integer.
    static let integerBytes = 20
    static let notFloat = ErrorReply("ERR value is not a valid float")
    static let precision =
        "The sum is decimal, with 30 digits, so it has no "
        + "binary rounding errors."

    static func sum(_ left: Int64, _ right: Int64) throws(ErrorReply) -> Int64 {
        let (sum, overflow) = left.addingReportingOverflow(right)
        guard !overflow else { throw ErrorReply("ERR increment or decrement would overflow") }
        return sum
    }
}

/// A number of INCRBYFLOAT. Redis uses `long double`, which differs between processors; replicas
/// must not.
struct DecimalNumber {
    private var digits: Int128 = 0
    /// The power of ten that `digits` is multiplied by.
    private var exponent = 0
    private(set) var isInfinite = false

    /// No number's text is this long.
    static let bytesMax = 5_120
    private static let digitsMax: UInt128 = 1_000_000_000_000_000_000_000_000_000_000
    /// About the range of `long double`.
    private static let exponentMax = 4_932

    /// Returns `nil` if the text is no number. Like Redis, refuses a long one.
    init?(_ text: ArraySlice<UInt8>) {
        guard text.count < Self.bytesMax else { return nil }
        var rest = text
        let sign: Int128 = rest.first == UInt8(ascii: "-") ? -1 : 1
        if sign < 0 || rest.first == UInt8(ascii: "+") { rest.removeFirst() }
        isInfinite = rest.withUnsafeBytes { $0.equals("INF") || $0.equals("INFINITY") }
        guard !isInfinite else { return }
        // One plain loop: the price of a command allows three nanoseconds for each digit.
        var (hasDigit, hasPoint, isFull) = (false, false, false)
        for (offset, byte) in rest.enumerated() {
            if byte &- 0x30 < 10 {
                hasDigit = true
                exponent += (isFull ? 1 : 0) - (hasPoint ? 1 : 0)
                guard !isFull else { continue }
                digits = 10 * digits + sign * Int128(byte - 0x30)
                isFull = digits.magnitude >= Self.digitsMax
            } else if byte == UInt8(ascii: "."), !hasPoint {
                hasPoint = true
            } else {
                guard byte | 0x20 == UInt8(ascii: "e"),
                    let power = Int16(String(decoding: rest.dropFirst(offset + 1), as: UTF8.self))
                else { return nil }
                exponent += Int(power)
                break
            }
        }
        guard hasDigit else { return nil }
        if digits == 0 { exponent = 0 }
        guard abs(exponent + String(digits.magnitude).count - 1) <= Self.exponentMax else {
            return nil
        }
    }

    /// Returns the sum as Redis formats it: without an exponent, and with at most 17 decimals.
    func text(adding other: DecimalNumber) throws(ErrorReply) -> ArraySlice<UInt8> {
        var (high, low) = exponent >= other.exponent ? (self, other) : (other, self)
        while high.exponent > low.exponent, high.digits.magnitude < Self.digitsMax {
            (high.digits, high.exponent) = (10 * high.digits, high.exponent - 1)
        }
        while low.exponent < high.exponent {
            (low.digits, low.exponent) = (low.digits / 10, low.exponent + 1)
        }
        let sum = high.digits + low.digits
        var (rest, decimals) = (sum.magnitude, -high.exponent)
        // Ties round to even, so that adding a number and its negative gives 0.
        var isInexact = false
        while decimals > 17 || decimals > 0 && rest % 10 == 0 {
            let last = rest % 10
            (rest, decimals) = (rest / 10, decimals - 1)
            if decimals == 17, last > 5 || last == 5 && (isInexact || rest % 2 == 1) { rest += 1 }
            isInexact = isInexact || last != 0
        }
        let zero = UInt8(ascii: "0")
        var text =
            Array(String(rest).utf8) + repeatElement(zero, count: rest == 0 ? 0 : max(0, -decimals))
        guard !isInfinite, !other.isInfinite, text.count <= Self.exponentMax + 1 else {
            throw ErrorReply("ERR increment would produce NaN or Infinity")
        }
        text.insert(
            contentsOf: repeatElement(zero, count: max(0, decimals + 1 - text.count)),
            at: 0
        )
        if decimals > 0 { text.insert(UInt8(ascii: "."), at: text.count - decimals) }
        return ArraySlice((sum < 0 && rest > 0 ? [UInt8(ascii: "-")] : []) + text)
    }
}
