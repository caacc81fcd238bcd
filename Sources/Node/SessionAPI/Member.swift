// A member of a JSON object, and how it becomes arguments of a command. The same description checks
// requests and writes the OpenAPI document, so the two cannot disagree. It checks only what a
// schema can say; all other rules are the command's.

import Bytes
import Commands
import FoundationEssentials
import HoldfastWire

struct Member: Sendable {
    enum Kind: Sendable {
        /// A string of so many characters.
        case text(ClosedRange<Int>?)
        /// Like `text`, or `{"base64": ...}`.
        case bytes(ClosedRange<Int>?)
        case choice([String])
        case integer(ClosedRange<Int64>?)
        /// If `true`, the keyword alone.
        case flag
        /// Whatever the holder has presented as such; if it is none, the session is unknown.
        case id, refreshToken, idOrRefreshToken
        /// An object of names and values, and the fewest that it may have.
        case fields(minimum: Int)
        case names
        /// Like `names`, but fewer, and after their number.
        case countedNames
        case handles
        /// An object. In a request its members are all required, and follow the keyword.
        case object([Member])
        /// In replies only: a list of objects, whose schema has this name.
        case list(String, [Member])
        /// No member, but the place of the request's key among the arguments.
        case key(KeyUse)
        /// No member, but a keyword that the command always gets.
        case word
    }

    /// What a command gets for the header `Idempotency-Key`.
    enum KeyUse: Sendable {
        /// The key itself, if there is one.
        case text
        /// A number that follows from the key and the body, or a random one.
        case number
        /// A number that follows from the key alone, or a random one.
        case ticket
    }

    let name: String
    let kind: Kind
    let summary: String
    /// The words that precede the value among the arguments.
    var keyword: String?
    var isRequired = false
    /// The argument for a member that is absent.
    var fallback: String?

    /// Creates a required member.
    init(_ name: String, _ kind: Kind, _ summary: String) {
        (self.name, self.kind, self.summary, isRequired) = (name, kind, summary, true)
    }

    /// Creates an optional member.
    init(
        _ name: String,
        as keyword: String?,
        _ kind: Kind,
        _ summary: String,
        fallback: String? = nil
    ) {
        (self.name, self.keyword, self.kind, self.summary, self.fallback) = (
            name, keyword, kind, summary, fallback
        )
    }

    /// Returns an optional member whose keyword, in a request, is its name in upper case.
    static func optional(_ name: String, _ kind: Kind, _ summary: String) -> Member {
        Member(name, as: name.uppercased(), kind, summary)
    }

    /// Returns the value of each member in `object`; `nil` if it is absent or null.
    static func values(of members: [Member], in object: JSONInput, named name: String)
        throws(Problem) -> [JSONInput?]
    {
        guard case .object(let given) = object else {
            throw Problem(.invalidMember, "\(name) must be an object")
        }
        var values = members.indices.map { _ in JSONInput?.none }
        for (key, value) in given {
            guard
                let index = members.firstIndex(where: {
                    !key.isEmpty && key.elementsEqual($0.name.utf8)
                })
            else {
                let known = members.map(\.name).filter { !$0.isEmpty }.joined(separator: ", ")
                throw Problem(
                    .invalidMember,
                    "\(name) has the unknown member \(quote(key)); it may have: \(known)"
                )
            }
            guard values[index] == nil else {
                throw Problem(.invalidMember, "\(name) has \(quote(key)) twice")
            }
            values[index] = value
        }
        for index in values.indices {
            if case .null? = values[index] { values[index] = nil }
            guard values[index] != nil || !members[index].isRequired else {
                throw Problem(.invalidMember, "\(name) lacks the member '\(members[index].name)'")
            }
        }
        return values
    }

    /// Quotes at most as much of a name as is public in a token.
    private static func quote(_ name: ArraySlice<UInt8>) -> String {
        let start = String(decoding: name.prefix(SessionHandle.byteCount), as: UTF8.self)
        return "'\(start)\(name.count > SessionHandle.byteCount ? "..." : "")'"
    }

    func append(_ value: JSONInput, to arguments: inout [[UInt8]]) throws(Problem) {
        if case (.flag, .flag(false)) = (kind, value) { return }
        if let keyword {
            arguments += keyword.utf8.split(separator: UInt8(ascii: " ")).map(Array.init)
        }
        switch (kind, value) {
        case (.flag, .flag): break
        case (.text(let length), .text), (.bytes(let length), _):
            arguments.append(try bytes(value, length))
        case (.choice(let words), .text(let text))
        where words.contains { text.elementsEqual($0.utf8) }:
            arguments.append(Array(text))
        case (.integer(let range), .number(let number?)) where range?.contains(number) != false:
            arguments.append(Array(String(number).utf8))
        case (.id, .text(let text)), (.refreshToken, .text(let text)),
            (.idOrRefreshToken, .text(let text)):
            try checkKind(ofToken: text)
            arguments.append(Array(text))
        case (.names, .list(let names)) where 1...RequestBounds.fieldsMax ~= names.count:
            for name in names { arguments.append(try bytes(name, nil)) }
        case (.countedNames, .list(let names))
        where 1...RequestBounds.listedFieldsMax ~= names.count:
            arguments.append(Array(String(names.count).utf8))
            for name in names { arguments.append(try bytes(name, nil)) }
        case (.handles, .list(let handles)) where 1...AliveRequest.handlesMax ~= handles.count:
            for handle in handles {
                guard case .text = handle else { throw mistake }
                arguments.append(
                    try bytes(handle, SessionHandle.byteCount...SessionHandle.byteCount)
                )
            }
        case (.fields(let minimum), .object(let fields))
        where minimum...RequestBounds.fieldsMax ~= fields.count:
            if fields.isEmpty, keyword != nil { arguments.removeLast() }
            // A retry may have the same object in another order.
            for field in fields.sorted(by: { $0.name.lexicographicallyPrecedes($1.name) }) {
                arguments += [Array(field.name), try bytes(field.value, nil)]
            }
        case (.object(let members), _):
            for case (let member, let value?) in zip(
                members,
                try Self.values(of: members, in: value, named: "'\(name)'")
            ) {
                try member.append(value, to: &arguments)
            }
        default: throw mistake
        }
    }

    private func bytes(_ value: JSONInput, _ length: ClosedRange<Int>?) throws(Problem) -> [UInt8] {
        switch value {
        case .text(let text) where length?.contains(text.count { $0 & 0xc0 != 0x80 }) != false:
            return Array(text)
        case .object(let members)
        where members.count == 1 && members[0].name.elementsEqual("base64".utf8):
            guard case .text(let text) = members[0].value,
                let bytes = Data(base64Encoded: Data(text)),
                bytes.base64EncodedData().elementsEqual(text)
            else {
                throw Problem(.invalidMember, "in '\(name)', 'base64' must be Base64 with padding")
            }
            return Array(bytes)
        default: throw mistake
        }
    }

    private func checkKind(ofToken text: ArraySlice<UInt8>) throws(Problem) {
        let cause: String
        switch kind {
        case .id where text.withUnsafeBytes({ RefreshSecret(parsing: $0) }) != nil:
            cause = "is a refresh token, but must be a session's id"
        case .refreshToken where SessionID(parsing: text) != nil:
            cause = "is a session's id, but must be its refresh token"
        // Handles are public, and the text may come from anybody.
        case .idOrRefreshToken where SessionHandle(text) != nil:
            cause = "is a handle; use /v1/sessions/revoke-handle"
        default: return
        }
        throw Problem(.wrongKindOfToken, "'\(name)' \(cause)")
    }

    private var mistake: Problem {
        func span<Bound>(_ range: ClosedRange<Bound>?, _ unit: String = "") -> String {
            guard let range else { return "" }
            let upper = range.upperBound == range.lowerBound ? "" : " to \(range.upperBound)"
            return " of \(range.lowerBound)\(upper)\(unit)"
        }
        let bytes = #"or {"base64": "..."}"#
        let expected =
            switch kind {
            case .text(let length): "a string" + span(length, " characters")
            case .bytes(let length): "a string\(span(length, " characters")) \(bytes)"
            case .choice(let words): "one of: " + words.joined(separator: ", ")
            case .integer(let range): "a whole number" + span(range)
            case .flag: "true or false"
            case .id, .refreshToken, .idOrRefreshToken: "a string"
            case .names: "a list\(span(1...RequestBounds.fieldsMax)) names, each a string \(bytes)"
            case .countedNames:
                "a list\(span(1...RequestBounds.listedFieldsMax)) names, each a string \(bytes)"
            case .handles:
                "a list\(span(1...AliveRequest.handlesMax)) handles, each a string of "
                    + "\(SessionHandle.byteCount) characters"
            case .fields(let minimum):
                "an object\(span(minimum...RequestBounds.fieldsMax)) fields, each a string \(bytes)"
            case .object, .list, .key, .word: "an object"
            }
        return Problem(.invalidMember, "'\(name)' must be \(expected)")
    }
}
