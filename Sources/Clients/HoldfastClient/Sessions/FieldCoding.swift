// Converts Codable values to fields of a session and back: one field for each property, its value
// as JSON. Requests that change different properties thus write different fields, and clients in
// other languages can read them one by one.
//
// Decoding joins the fields into one JSON object. Fields without a usable value are read as:
//
//     field                optional property             non-optional property
//     missing              its default, or else `nil`    its default
//     empty                `nil`                         its default
//     not one JSON value   `nil`                         decoding fails
//
// - A field is missing after a plain login, or if an older release of the application had no such
//   property.
// - A field is empty after its property became `nil`.
// - Text that is not one JSON value is left out, because it could inject further members.
//
// The default of a property comes from the caller's initial value. Without one, a non-optional
// collection is empty, and any other non-optional property fails to decode: Swift does not expose a
// property's declared default, and 0 or "" may be wrong.

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

enum FieldCoding {
    /// Returns one field for each property. Throws if the value is not a JSON object, such as an
    /// array.
    static func fields(of value: some Encodable) throws(HoldfastError) -> [String: [UInt8]] {
        let encoder = JSONEncoder()
        // An update compares encodings, so the order of keys must not vary.
        encoder.outputFormatting = .sortedKeys
        do {
            var members = JSONMembers(Array(try encoder.encode(value)))
            var fields: [String: [UInt8]] = [:]
            while let (name, value) = try members.next() { fields[name] = value }
            return fields
        } catch {
            throw .invalid("the attributes cannot be encoded as fields: \(summary(of: error))")
        }
    }

    /// Decodes a value from fields. `defaults` are the fields of the initial value: they replace
    /// missing fields, and empty fields of non-optional properties.
    static func value<Value: Decodable>(
        _ type: Value.Type,
        of fields: [String: [UInt8]],
        defaults: [String: [UInt8]] = [:]
    ) throws(HoldfastError) -> Value {
        let stored = fields.filter { !$0.value.isEmpty }
        let missing = defaults.filter { fields[$0.key] == nil }
        let members = missing.merging(stored) { $1 }.filter { isJSON($0.value) }
        do {
            return try decoded(type, members, stored, defaults)
        } catch {
            throw HoldfastError(
                .undecodable,
                outcome: .notDone,
                message:
                    "the session's fields do not decode to \(type): \(summary(of: error)). "
                    + "If the session lacks some, pass an initial value instead of the type"
            )
        }
    }

    /// Decodes the members, and supplies missing required ones.
    ///
    /// Only a `keyNotFound` error reveals that a member is required, so each such error adds one
    /// member and decodes again. The member gets its default. Without a default, `[]` and then `{}`
    /// are tried, because the property's type is unknown. A member whose field is in `stored` but
    /// is not JSON gets no replacement: an update would hide or overwrite that field.
    private static func decoded<Value: Decodable>(
        _ type: Value.Type,
        _ members: [String: [UInt8]],
        _ stored: [String: [UInt8]],
        _ defaults: [String: [UInt8]]
    ) throws -> Value {
        do {
            return try JSONDecoder().decode(type, from: Data(try object(members)))
        } catch let error as DecodingError {
            guard case .keyNotFound(let key, let context) = error, context.codingPath.isEmpty,
                members[key.stringValue] == nil, stored[key.stringValue] == nil
            else { throw error }
            let emptyCollections = ["[]", "{}"].map { Array($0.utf8) }
            for fallback in defaults[key.stringValue].map({ [$0] }) ?? emptyCollections {
                var members = members
                members[key.stringValue] = fallback
                do {
                    return try decoded(type, members, stored, defaults)
                } catch DecodingError.typeMismatch(_, let context)
                    where context.codingPath.first?.stringValue == key.stringValue
                {
                    continue
                }
            }
            throw error
        }
    }

    private static func object(_ members: [String: [UInt8]]) throws -> [UInt8] {
        var text = [UInt8(ascii: "{")]
        for (name, value) in members {
            if text.count > 1 { text.append(UInt8(ascii: ",")) }
            text += try JSONEncoder().encode(name)
            text.append(UInt8(ascii: ":"))
            text += value
        }
        return text + [UInt8(ascii: "}")]
    }
}

extension FieldCoding {
    /// Returns the kind and coding path of an error. The error's own text may quote a value.
    private static func summary(of error: any Error) -> String {
        switch error {
        case DecodingError.keyNotFound(let key, let context):
            return "missing key at \(location(context.codingPath + [key]))"
        case DecodingError.valueNotFound(_, let context):
            return "missing value at \(location(context.codingPath))"
        case DecodingError.typeMismatch(_, let context):
            return "wrong type at \(location(context.codingPath))"
        case DecodingError.dataCorrupted(let context):
            return "invalid value at \(location(context.codingPath))"
        case EncodingError.invalidValue(_, let context):
            return "invalid value at \(location(context.codingPath))"
        case is JSONMembers.NotAnObject:
            return "their JSON is not an object; use a struct or a dictionary"
        default:
            return "an error of type \(type(of: error))"
        }
    }

    /// Formats a coding path, such as `'books.*.title'`. Inside a field, `*` replaces array indexes
    /// and dictionary keys, because a dictionary's keys are part of the field's value.
    private static func location(_ path: [any CodingKey]) -> String {
        guard let field = path.first else { return "the top level" }
        var names = [field.stringValue]
        for key in path.dropFirst() {
            // A collection's key type accepts any name; a struct's accepts only its properties.
            let isProperty = type(of: key).init(stringValue: "*") == nil
            names.append(isProperty ? key.stringValue : "*")
        }
        return "'\(names.joined(separator: "."))'"
    }

    /// Accepts any JSON value, so decoding it only checks the syntax.
    private struct AnyJSONValue: Decodable {
        init(from decoder: any Decoder) {}
    }

    private static func isJSON(_ text: [UInt8]) -> Bool {
        (try? JSONDecoder().decode(AnyJSONValue.self, from: Data(text))) != nil
    }
}

/// Splits a JSON object from an encoder into its members.
private struct JSONMembers {
    private let text: [UInt8]
    private var position = 0

    struct NotAnObject: Error {}

    init(_ text: [UInt8]) { self.text = text }

    /// Returns the next name and the bytes of its value; `nil` at the end.
    mutating func next() throws -> (name: String, value: [UInt8])? {
        guard position < text.count,
            [UInt8(ascii: "{"), UInt8(ascii: ",")].contains(text[position])
        else {
            // The end of the object, or not an object at all.
            guard position > 0 else { throw NotAnObject() }
            return nil
        }
        position += 1
        guard position < text.count, text[position] != UInt8(ascii: "}") else { return nil }
        let name = try JSONDecoder().decode(String.self, from: Data(value()))
        guard position < text.count, text[position] == UInt8(ascii: ":") else {
            throw NotAnObject()
        }
        position += 1
        return (name, value())
    }

    /// Returns the bytes up to the comma, colon or bracket that ends the value at `position`.
    private mutating func value() -> [UInt8] {
        let start = position
        var depth = 0
        var isInString = false
        while position < text.count {
            let byte = text[position]
            if isInString {
                if byte == UInt8(ascii: "\\") { position += 1 }
                if byte == UInt8(ascii: "\"") { isInString = false }
            } else {
                switch byte {
                case UInt8(ascii: "\""): isInString = true
                case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
                case UInt8(ascii: "}"), UInt8(ascii: "]"):
                    guard depth > 0 else { return Array(text[start..<position]) }
                    depth -= 1
                case UInt8(ascii: ","), UInt8(ascii: ":"):
                    if depth == 0 { return Array(text[start..<position]) }
                default: break
                }
            }
            position += 1
        }
        return Array(text[start..<min(position, text.count)])
    }
}
