// Holds a session's fields, keyed by the bytes of their names, as on the server.

/// The named values that an application stores in a session.
///
/// Names are compared byte by byte. For example, `é` can be written as one code point (U+00E9) or
/// as `e` plus an accent (U+0301). `String` treats the two as equal; here they name different
/// fields. Use ``dictionary`` if you need a dictionary with `String` keys.
public struct SessionFields: Hashable, Sendable {
    /// Maps the bytes of each field's name to its value.
    private(set) var values: [[UInt8]: [UInt8]] = [:]

    /// Creates an empty set of fields.
    public init() {}

    /// Creates fields from a dictionary.
    public init(_ fields: [String: [UInt8]]) {
        for (name, value) in fields { self[name] = value }
    }

    /// Creates fields from a dictionary whose keys are the names as bytes.
    init(values: [[UInt8]: [UInt8]]) { self.values = values }

    /// The value of the field with exactly this name; `nil` if there is none.
    ///
    /// Assigning `nil` removes the field from this collection.
    ///
    /// - Parameter name: The field's name. Its UTF-8 bytes must match the stored name exactly.
    public subscript(name: String) -> [UInt8]? {
        get { values[Array(name.utf8)] }
        set { values[Array(name.utf8)] = newValue }
    }

    /// Whether there are no fields.
    public var isEmpty: Bool { values.isEmpty }

    /// All fields as a dictionary.
    ///
    /// Each key is the field's name, decoded as UTF-8. Invalid bytes become U+FFFD.
    ///
    /// Rarely, several names give keys that `String` treats as equal. Then the name with the fewest
    /// bytes gets that key (on a tie, the first in byte order). The other names are escaped until
    /// they are unique: a byte outside printable ASCII becomes `\xNN`, and a backslash is doubled.
    /// For example, if both spellings of `é` exist, the keys are `é` and `e\xcc\x81`.
    public var dictionary: [String: [UInt8]] {
        var fields: [String: [UInt8]] = [:]
        var collisions: [(name: [UInt8], value: [UInt8])] = []
        for (name, value) in shortestNameFirst {
            let text = String(decoding: name, as: UTF8.self)
            if fields[text] == nil {
                fields[text] = value
            } else {
                collisions.append((name, value))
            }
        }
        for (name, value) in collisions {
            var text = Self.escaped(name)
            // The escaped name may collide with another field's name. The loop ends: a name that
            // lost a collision is not plain ASCII, so `text` has a backslash and grows each round.
            while fields[text] != nil { text = Self.escaped(Array(text.utf8)) }
            fields[text] = value
        }
        return fields
    }

    /// The fields, sorted by the length of their names. Names of equal length are in byte order.
    private var shortestNameFirst: [(name: [UInt8], value: [UInt8])] {
        values.map { (name: $0.key, value: $0.value) }.sorted { left, right in
            left.name.count == right.name.count
                ? left.name.lexicographicallyPrecedes(right.name)
                : left.name.count < right.name.count
        }
    }

    /// Escapes a name. A backslash is doubled, so that two names never get the same text.
    private static func escaped(_ name: [UInt8]) -> String {
        name.map { byte in
            switch byte {
            case UInt8(ascii: "\\"): return "\\\\"
            case 0x20...0x7e: return String(UnicodeScalar(byte))
            default:
                let digits = String(byte, radix: 16)
                return "\\x" + (digits.count < 2 ? "0" : "") + digits
            }
        }.joined()
    }
}

extension SessionFields: Sequence {
    /// Iterates over the fields in the byte order of their names. In `name`, invalid UTF-8 is
    /// replaced by U+FFFD.
    public func makeIterator() -> IndexingIterator<[(name: String, value: [UInt8])]> {
        values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .map { (name: String(decoding: $0.key, as: UTF8.self), value: $0.value) }
            .makeIterator()
    }
}
