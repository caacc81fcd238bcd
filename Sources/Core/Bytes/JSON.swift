// Writes JSON. Control characters and bidirectional marks are escaped, so that terminals can also
// show the text safely.

/// A JSON value. Numbers are integers.
package enum JSON: Sendable, ExpressibleByDictionaryLiteral, ExpressibleByArrayLiteral {
    case null
    case flag(Bool)
    case integer(Int64)
    case text(String)
    case list([JSON])
    /// Members are written in this order.
    case object([(key: String, value: JSON)])

    package init(dictionaryLiteral elements: (String, JSON)...) {
        self = .object(elements.map { (key: $0.0, value: $0.1) })
    }

    package init(arrayLiteral elements: JSON...) { self = .list(elements) }

    package static func number(_ value: some BinaryInteger) -> JSON {
        .integer(Int64(clamping: value))
    }

    package static func number(_ value: (some BinaryInteger)?) -> JSON {
        value.map { .integer(Int64(clamping: $0)) } ?? .null
    }

    package static func texts(_ values: [String]) -> JSON { .list(values.map { .text($0) }) }

    /// Returns the members of two objects.
    package static func + (left: JSON, right: JSON) -> JSON {
        guard case .object(let first) = left, case .object(let second) = right else { return left }
        return .object(first + second)
    }

    package static func text(_ value: String?) -> JSON {
        value.map { .text($0 as String) } ?? .null
    }

    /// The JSON text, on a single line.
    package var encoded: String {
        var output = ""
        write(to: &output)
        return output
    }

    private func write(to output: inout String) {
        switch self {
        case .null: output += "null"
        case .flag(let flag): output += flag ? "true" : "false"
        case .integer(let number): output += "\(number)"
        case .text(let text): output += Self.quote(text)
        case .list(let values):
            output += "["
            for (index, value) in values.enumerated() {
                if index > 0 { output += "," }
                value.write(to: &output)
            }
            output += "]"
        case .object(let members):
            output += "{"
            for (index, member) in members.enumerated() {
                if index > 0 { output += "," }
                output += Self.quote(member.key) + ":"
                member.value.write(to: &output)
            }
            output += "}"
        }
    }

    package static func quote(_ text: String) -> String {
        let backslash = UInt8(ascii: "\\")
        var quoted = [UInt8(ascii: "\"")]
        quoted.reserveCapacity(text.utf8.count + 2)
        for scalar in text.unicodeScalars {
            guard TerminalText.isTerminalControl(scalar) else {
                if scalar == "\"" || scalar == "\\" { quoted.append(backslash) }
                UTF8.encode(scalar) { quoted.append($0) }
                continue
            }
            // A value can consist of such characters, so none of them makes a string.
            UTF16.encode(scalar) { quoted += "\\u\($0.hexadecimal)".utf8 }
        }
        quoted.append(UInt8(ascii: "\""))
        return String(decoding: quoted, as: UTF8.self)
    }
}
