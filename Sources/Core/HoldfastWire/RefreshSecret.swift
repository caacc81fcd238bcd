// Represents refresh tokens, 81 characters that are safe in headers and forms:
//
//     handle  "."  22 random  "."  32 random + 3 routing
//                  `-family-'      `----- secret -----'
//
// The handle and the family stay the same for a session's whole life. As in a session id, the
// routing characters place the text in the handle's slot, and each token has exactly one text form.
// The cluster stores hashes of the family and of the secret. Printing must never show either.

package import Bytes

/// A complete refresh token.
package struct RefreshSecret: Sendable {
    package static let familyCount = 22
    package static let secretCount = 32
    private static let familyStart = SessionHandle.byteCount + 1
    private static let secretStart = familyStart + familyCount + 1
    /// The length of the text form.
    package static let byteCount = secretStart + secretCount + RoutingCharacters.count

    package let handle: SessionHandle
    package let ascii: [UInt8]

    package var family: [UInt8] { Array(ascii[Self.familyStart..<Self.secretStart - 1]) }
    package var secret: [UInt8] { Array(ascii[Self.secretStart...]) }

    /// Creates a session's first token. Each unpredictable byte gives six bits to one character.
    package init(handle: SessionHandle, familyDigits: ArraySlice<UInt8>, digits: ArraySlice<UInt8>)
    {
        precondition(familyDigits.count == Self.familyCount)
        var text = handle.ascii + [UInt8(ascii: ".")]
        RoutingCharacters.append(digits: familyDigits, to: &text)
        self.init(handle, text + [UInt8(ascii: ".")], digits)
    }

    /// Returns the token of the same family with another secret.
    package func successor(digits: ArraySlice<UInt8>) -> RefreshSecret {
        RefreshSecret(handle, Array(ascii[..<Self.secretStart]), digits)
    }

    private init(_ handle: SessionHandle, _ start: [UInt8], _ digits: ArraySlice<UInt8>) {
        precondition(digits.count == Self.secretCount)
        var text = start
        text.reserveCapacity(Self.byteCount)
        RoutingCharacters.append(digits: digits, to: &text)
        RoutingCharacters.append(to: &text, for: handle.slot)
        (self.handle, ascii) = (handle, text)
    }

    /// Parses the text form; `nil` if it is not valid.
    package init?(parsing text: some Collection<UInt8>) {
        guard let token = text.withRawBytes({ Self(parsing: $0) }) else { return nil }
        self = token
    }

    /// Parses the text form; `nil` if it is not valid.
    package init?(parsing text: UnsafeRawBufferPointer) {
        guard text.count == Self.byteCount,
            let handle = SessionHandle(
                UnsafeRawBufferPointer(rebasing: text[..<SessionHandle.byteCount])
            )
        else { return nil }
        let values = RoutingCharacters.values
        for index in SessionHandle.byteCount..<text.count {
            let isDot = index == Self.familyStart - 1 || index == Self.secretStart - 1
            guard
                isDot
                    ? text[index] == UInt8(ascii: ".")
                    : values[Int(text[index])] != RoutingCharacters.noDigit
            else { return nil }
        }
        var crc: UInt16 = 0
        guard RoutingCharacters.slot(of: text, crc: &crc) == handle.slot else { return nil }
        (self.handle, ascii) = (handle, Array(text))
    }
}

extension RefreshSecret {
    /// Parses a token, also from a bound browser's refresh cookie: the token, `~` and a key.
    package init?(parsingCookie text: some Collection<UInt8>) {
        self.init(parsing: text.prefix(Self.byteCount + 1).prefix { $0 != UInt8(ascii: "~") })
    }
}

extension RefreshSecret: Equatable {
    /// Compares two tokens in constant time.
    package static func == (left: RefreshSecret, right: RefreshSecret) -> Bool {
        left.ascii.equalsInConstantTime(right.ascii)
    }
}

extension RefreshSecret: CustomStringConvertible, CustomReflectable {
    /// The handle without the secrets, which must not get into logs.
    package var description: String { "\(handle).[refresh token]" }

    /// A mirror with only the handle: `dump` must not show more than `print`.
    package var customMirror: Mirror { Mirror(self, children: ["handle": handle]) }
}
