// The text form of session handles, the public half of session ids: 19 random characters of
// base64url and 3 routing characters.
//
// A handle identifies a session, may be shown and logged, and gives no access. In binary form it
// has 19 * 6 = 114 random bits, followed by the 14-bit slot.
//
// The routing characters make the text hash to the session's slot. About 16 suffixes would do so,
// but parsing accepts only the canonical one (see `RoutingCharacters`). So each handle has exactly
// one text form, and most mistyped handles are rejected without a lookup.

package import Bytes

extension SessionHandle {
    static let randomCount = 19
    /// The length of the text form.
    package static let byteCount = randomCount + RoutingCharacters.count

    /// Parses the text form; `nil` if it is not valid.
    package init?(_ text: some Collection<UInt8>) {
        guard let handle = text.withRawBytes({ Self($0) }) else { return nil }
        self = handle
    }

    /// Parses the text form; `nil` if it is not valid.
    package init?(_ text: UnsafeRawBufferPointer) {
        var crc: UInt16 = 0
        self.init(text, crc: &crc)
    }

    init?(_ text: UnsafeRawBufferPointer, crc: inout UInt16) {
        guard text.count == Self.byteCount,
            let first = RoutingCharacters.digits(of: .init(rebasing: text[..<9])),
            let last = RoutingCharacters.digits(of: .init(rebasing: text[9..<Self.randomCount])),
            let slot = RoutingCharacters.slot(of: text, crc: &crc)
        else { return nil }
        self.init((UInt128(first) << 60 | UInt128(last)) << 14 | UInt128(slot))
    }

    /// Parses the text form; `nil` if it is not valid.
    package init?(text: String) { self.init(text.utf8) }

    private init(_ packed: UInt128) {
        self.init(
            high: UInt64(truncatingIfNeeded: packed >> 64),
            low: UInt64(truncatingIfNeeded: packed)
        )
    }

    /// Creates a handle in `slot` from the first 19 bytes, of which six bits each are used.
    package static func mint(digits: ArraySlice<UInt8>, slot: UInt16) -> SessionHandle {
        var digits = digits.prefix(randomCount)
        // Command-line tools would parse a leading '-' as an option, so replace it with '_'. That
        // makes a leading '_' twice as likely, which does not help an attacker.
        let first = digits.startIndex
        if RoutingCharacters.alphabet[Int(digits[first] & 63)] == UInt8(ascii: "-") {
            digits[first] ^= 1
        }
        return SessionHandle(digits: digits, slot: slot)
    }

    /// Creates a handle from the values of its characters, six bits each.
    init(digits: ArraySlice<UInt8>, slot: UInt16) {
        precondition(digits.count == Self.randomCount)
        precondition(slot < HashSlot.count)
        let random = digits.reduce(UInt128(0)) { $0 << 6 | UInt128($1 & 63) }
        self.init(random << 14 | UInt128(slot))
    }

    /// The slot of the handle, of its id, and of its subject.
    package var slot: UInt16 { UInt16(low & UInt64(HashSlot.count - 1)) }

    package var ascii: [UInt8] {
        var bytes = [UInt8](repeatElement(0, count: Self.byteCount))
        bytes.withUnsafeMutableBytes(write)
        return bytes
    }

    /// Writes the text form at the start of `text`.
    func write(to text: UnsafeMutableRawBufferPointer) {
        precondition(text.count >= Self.byteCount)
        let alphabet = RoutingCharacters.alphabet
        var rest = UInt128(high) << 64 | UInt128(low)
        for index in 0..<Self.randomCount {
            // The top six of the 128 bits are the next character.
            text[index] = alphabet[Int(rest >> 122)]
            rest <<= 6
        }
        RoutingCharacters.finish(.init(rebasing: text[..<Self.byteCount]), for: slot)
    }

    package var text: String { String(decoding: ascii, as: UTF8.self) }
}

extension SessionHandle: CustomStringConvertible {
    package var description: String { text }
}
