// Reads JSON (RFC 8259) from untrusted bytes. Texts stay bytes, so names compare exactly, and an
// object keeps members of the same name for the caller to refuse. A byte order mark is skipped.

package enum JSONInput: Sendable {
    /// Names the position only: the text has secrets, and replies get into logs.
    package struct Failure: Error { package let cause: String }

    /// Maximum nesting. Valid requests have three levels.
    fileprivate static let depthMax = 16
    /// Maximum number of values: twice those of the largest valid request.
    fileprivate static let valuesMax = 8_192

    case null
    case flag(Bool)
    /// `nil` for a number with a fraction or an exponent, or beyond 64 bits.
    case number(Int64?)
    /// Valid UTF-8.
    case text(ArraySlice<UInt8>)
    case list([JSONInput])
    case object([(name: ArraySlice<UInt8>, value: JSONInput)])

    package init(parsing bytes: [UInt8]) throws(Failure) {
        var reader = JSONReader(bytes: bytes)
        if bytes.starts(with: [0xef, 0xbb, 0xbf]) { reader.position = 3 }
        self = try reader.value(depth: 1)
        guard reader.peek() == nil else { throw reader.failure("text follows the value") }
    }
}

private struct JSONReader {
    typealias Failure = JSONInput.Failure

    let bytes: [UInt8]
    var position = 0
    private var valueCount = 0

    init(bytes: [UInt8]) { self.bytes = bytes }

    func failure(_ cause: String) -> Failure { Failure(cause: "at byte \(position) \(cause)") }

    /// Skips white space, and returns the next byte.
    mutating func peek() -> UInt8? {
        while position < bytes.count {
            let byte = bytes[position]
            guard byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09 else { return byte }
            position += 1
        }
        return nil
    }

    private mutating func take(_ symbol: Unicode.Scalar) -> Bool {
        guard peek() == UInt8(ascii: symbol) else { return false }
        position += 1
        return true
    }

    private mutating func take(word: String) -> Bool {
        guard bytes[position...].starts(with: word.utf8) else { return false }
        position += word.utf8.count
        return true
    }

    mutating func value(depth: Int) throws(Failure) -> JSONInput {
        valueCount += 1
        guard depth <= JSONInput.depthMax else {
            throw failure("it is nested more than \(JSONInput.depthMax) deep")
        }
        guard valueCount <= JSONInput.valuesMax else {
            throw failure("it has more than \(JSONInput.valuesMax) values")
        }
        if take("\"") { return .text(try text()) }
        if take("{") { return try object(depth: depth) }
        if take("[") {
            var values: [JSONInput] = []
            if take("]") { return .list(values) }
            repeat { values.append(try value(depth: depth + 1)) } while take(",")
            guard take("]") else { throw failure("a ',' or ']' is missing") }
            return .list(values)
        }
        if take(word: "null") { return .null }
        if take(word: "true") { return .flag(true) }
        if take(word: "false") { return .flag(false) }
        return try number()
    }

    private mutating func object(depth: Int) throws(Failure) -> JSONInput {
        var members: [(name: ArraySlice<UInt8>, value: JSONInput)] = []
        if take("}") { return .object(members) }
        repeat {
            guard take("\"") else { throw failure("a name in double quotes is missing") }
            let name = try text()
            guard take(":") else { throw failure("a ':' is missing") }
            members.append((name, try value(depth: depth + 1)))
        } while take(",")
        guard take("}") else { throw failure("a ',' or '}' is missing") }
        return .object(members)
    }

    private mutating func number() throws(Failure) -> JSONInput {
        let start = position
        _ = take(word: "-")
        if !take(word: "0") { try skipDigits() }
        let end = position
        if take(word: ".") { try skipDigits() }
        if take(word: "e") || take(word: "E") {
            _ = take(word: "+") || take(word: "-")
            try skipDigits()
        }
        return .number(
            position == end ? Int64(String(decoding: bytes[start..<end], as: UTF8.self)) : nil
        )
    }

    private mutating func skipDigits() throws(Failure) {
        let start = position
        while position < bytes.count, 0x30...0x39 ~= bytes[position] { position += 1 }
        guard position > start else { throw failure("a value is missing") }
    }

    /// Reads a text after its opening quote.
    private mutating func text() throws(Failure) -> ArraySlice<UInt8> {
        var unescaped: [UInt8] = []
        var start = position
        var seenBits: UInt8 = 0
        // Most texts are plain ASCII.
        position += bytes[start...].withUnsafeBufferPointer { rest in
            rest.firstIndex { Int8(bitPattern: $0) <= 0x22 || $0 == 0x5c } ?? rest.count
        }
        while position < bytes.count {
            let byte = bytes[position]
            guard byte >= 0x20 else { throw failure("a control character is not escaped") }
            seenBits |= byte
            position += 1
            if byte == UInt8(ascii: "\\") {
                unescaped += bytes[start..<position - 1]
                unescaped += try escape().utf8
                start = position
            } else if byte == UInt8(ascii: "\"") {
                let rest = bytes[start..<position - 1]
                let text = unescaped.isEmpty ? rest : (unescaped + rest)[...]
                guard seenBits < 0x80 || String(validating: text, as: UTF8.self) != nil else {
                    throw failure("a text ends that is not UTF-8; \(Self.advice)")
                }
                return text
            }
        }
        throw failure("a text has no end")
    }

    private mutating func escape() throws(Failure) -> Unicode.Scalar {
        guard position < bytes.count else { throw failure("a text has no end") }
        position += 1
        switch Unicode.Scalar(bytes[position - 1]) {
        case "b": return "\u{8}"
        case "f": return "\u{c}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "\"", "\\", "/": return Unicode.Scalar(bytes[position - 1])
        case "u": break
        default: throw failure("an escape is unknown")
        }
        var value = try codeUnit()
        if 0xd800...0xdbff ~= value, take(word: "\\u"), case let low = try codeUnit(),
            0xdc00...0xdfff ~= low
        {
            value = 0x10000 + (value - 0xd800) << 10 + low - 0xdc00
        }
        guard let scalar = Unicode.Scalar(value) else {
            throw failure("half of a surrogate pair stands alone; \(Self.advice)")
        }
        return scalar
    }

    private mutating func codeUnit() throws(Failure) -> UInt32 {
        guard let value = bytes[position...].hexadecimal(digits: 4) else {
            throw failure("four hexadecimal digits are missing")
        }
        position += 4
        return value
    }

    private static let advice = #"send other bytes as {"base64": "..."}"#
}

extension ArraySlice<UInt8> {
    /// Parses the first bytes as exactly so many hexadecimal digits.
    package func hexadecimal(digits: Int) -> UInt32? {
        // `UInt32.init` would also accept a sign.
        guard count >= digits, self[startIndex] >= UInt8(ascii: "0") else { return nil }
        return UInt32(String(decoding: prefix(digits), as: UTF8.self), radix: 16)
    }
}
