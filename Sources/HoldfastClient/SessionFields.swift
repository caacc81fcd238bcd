// Holds a session's fields, comparing names byte by byte as the cluster does. Swift's `String`
// treats the precomposed and decomposed forms of `é` as equal, so a dictionary keyed by `String`
// would lose one of two such fields.

/// The fields of a session: values by name.
///
/// Two names whose bytes differ are two fields, even if Swift's `String` treats them as equal, as
/// it does the two Unicode forms of `é`. ``dictionary`` converts the fields to a dictionary, and
/// escapes names that would collide there.
public struct SessionFields: Hashable, Sendable {
    /// Values by the bytes of the names.
    private(set) var values: [[UInt8]: [UInt8]] = [:]

    /// Creates an empty set of fields.
    public init() {}

    /// Creates fields from a dictionary.
    ///
    /// - Parameter fields: Values by name.
    public init(_ fields: [String: [UInt8]]) {
        for (name, value) in fields { self[name] = value }
    }

    /// Creates fields from the bytes of their names.
    init(values: [[UInt8]: [UInt8]]) { self.values = values }

    /// The value of the field with exactly this name; `nil` if there is none.
    ///
    /// - Parameter name: The name, in the Unicode form that was stored.
    public subscript(name: String) -> [UInt8]? {
        get { values[Array(name.utf8)] }
        set { values[Array(name.utf8)] = newValue }
    }

    /// Whether there are no fields.
    public var isEmpty: Bool { values.isEmpty }

    /// All fields as a dictionary.
    ///
    /// If Swift treats several names as equal, the shortest in UTF-8 is kept unchanged, such as the
    /// precomposed `é`. In the others, each byte outside printable ASCII becomes `\xNN` and a
    /// backslash is doubled, as in `e\xcc\x81`. Bytes that are not valid UTF-8 become U+FFFD before
    /// names are compared.
    public var dictionary: [String: [UInt8]] {
        var fields: [String: [UInt8]] = [:]
        var collisions: [(name: [UInt8], value: [UInt8])] = []
        for (name, value) in sorted {
            let text = String(decoding: name, as: UTF8.self)
            if fields[text] == nil {
                fields[text] = value
            } else {
                collisions.append((name, value))
            }
        }
        for (name, value) in collisions {
            var text = Self.escaped(name)
            // The escaped name may collide with another field's name.
            while fields[text] != nil { text = Self.escaped(Array(text.utf8)) }
            fields[text] = value
        }
        return fields
    }

    /// The fields, shortest names first, then by their bytes.
    private var sorted: [(name: [UInt8], value: [UInt8])] {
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
    /// Iterates over the fields in the byte order of their names. Bytes that are not UTF-8 are
    /// replaced in `name`.
    public func makeIterator() -> IndexingIterator<[(name: String, value: [UInt8])]> {
        values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .map { (name: String(decoding: $0.key, as: UTF8.self), value: $0.value) }
            .makeIterator()
    }
}
