// Escapes untrusted text, such as a user agent or a node's error, for terminals. Some characters
// control a terminal: they clear the screen, overwrite previous lines or reverse the text. As
// visible escapes they can neither hide nor forge anything.
//
//     \n \r \t          line ends and tabs
//     \u{1b}            other control characters, bidirectional marks, zero-width characters
//     \xff              bytes that are not valid UTF-8

package enum TerminalText {
    /// Escapes `text` so that it prints as one line. Escaping twice has no further effect.
    package static func line(_ text: String) -> String {
        guard text.unicodeScalars.contains(where: isTerminalControl) else { return text }
        return text.unicodeScalars.map { isTerminalControl($0) ? escape($0) : String($0) }.joined()
    }

    /// Escapes `bytes`, including invalid UTF-8, so that they print as one line.
    package static func line(_ bytes: [UInt8]) -> String {
        if let text = String(validating: bytes, as: UTF8.self) { return line(text) }
        var escaped = ""
        var rest = bytes[...]
        while let first = rest.first {
            if let text = String(validating: rest.prefix(utf8Length(from: first)), as: UTF8.self) {
                escaped += line(text)
                rest = rest.dropFirst(text.utf8.count)
            } else {
                escaped += "\\x" + String(first, radix: 16)
                rest = rest.dropFirst()
            }
        }
        return escaped
    }

    /// Returns whether a character is a control character, a line or paragraph separator, or a
    /// Unicode format character (such as a bidirectional mark). The zero-width joiner and
    /// non-joiner are exempt, because some scripts and emoji need them.
    package static func isTerminalControl(_ scalar: Unicode.Scalar) -> Bool {
        if (0x20...0x7e).contains(scalar.value) { return false }
        if scalar.isASCII { return true }
        switch scalar.properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator: return true
        case .format: return scalar.value != 0x200c && scalar.value != 0x200d
        default: return false
        }
    }

    private static func escape(_ scalar: Unicode.Scalar) -> String {
        switch scalar {
        case "\n": "\\n"
        case "\r": "\\r"
        case "\t": "\\t"
        default: "\\u{\(String(scalar.value, radix: 16))}"
        }
    }

    /// Returns the length of a character from its first byte.
    private static func utf8Length(from first: UInt8) -> Int {
        switch first {
        case ..<0xe0: first < 0x80 ? 1 : 2
        case ..<0xf0: 3
        default: 4
        }
    }
}
