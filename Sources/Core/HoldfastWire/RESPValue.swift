// Represents replies as values with those types of RESP3 that a node sends. RESP2 has fewer.

package import Bytes

/// The protocol version of a connection.
package enum RESPVersion: Int, Sendable {
    case two = 2
    case three = 3
}

/// A reply. In the cases that hold a `String`, invalid UTF-8 is replaced with U+FFFD.
package enum RESPValue: Hashable, Sendable {
    case status(String)
    case error(String)
    case integer(Int64)
    /// A byte string. A stored value is a slice of its record, not a copy.
    case bulk(ArraySlice<UInt8>)
    case null
    /// The null that RESP2 writes as an array, for EXEC. It is parsed as `null`.
    case nullArray
    case boolean(Bool)
    case array([RESPValue])
    /// The pairs in the order received; a server may repeat a key.
    case map([RESPPair])
    /// The elements in the order received.
    case set([RESPValue])
    /// An out-of-band message that answers no request. Never nested.
    case push([RESPValue])
}

extension RESPValue {
    package static var ok: RESPValue { .status("OK") }

    /// A byte string with a text.
    package static func text(_ text: String) -> RESPValue { .bulk(Array(text.utf8)[...]) }

    package static func handle(_ handle: SessionHandle) -> RESPValue { .bulk(handle.ascii[...]) }

    package static func number(_ number: some BinaryInteger) -> RESPValue {
        .integer(Int64(clamping: number))
    }

    /// For frequent replies: generic code is not specialized across modules.
    package static func number(_ number: UInt64) -> RESPValue { .integer(Int64(clamping: number)) }

    package static func bulkOrNull(_ bytes: ArraySlice<UInt8>?) -> RESPValue {
        if let bytes { .bulk(bytes) } else { .null }
    }
}

/// One entry of a map.
package struct RESPPair: Hashable, Sendable {
    /// The key, if it is a literal: a reply with many pairs then allocates nothing for their keys.
    package let name: StaticString?
    private let otherKey: RESPValue
    package var value: RESPValue

    package var key: RESPValue { name.map { .text("\($0)") } ?? otherKey }

    /// The length of the key, if it is a byte string.
    var keySize: Int {
        if case .bulk(let key) = otherKey { key.count } else { name?.utf8CodeUnitCount ?? 0 }
    }

    var integer: Int64? { if case .integer(let number) = value { number } else { nil } }
    var string: ArraySlice<UInt8>? { if case .bulk(let bytes) = value { bytes } else { nil } }

    package init(key: RESPValue, value: RESPValue) {
        (name, otherKey, self.value) = (nil, key, value)
    }

    package init(_ name: StaticString, _ value: RESPValue) {
        (self.name, otherKey, self.value) = (name, .null, value)
    }

    /// Returns whether the key is the byte string `text`.
    @_disfavoredOverload
    package func hasKey(_ text: String) -> Bool { keySize == text.utf8.count && key == .text(text) }

    package func hasKey(_ text: StaticString) -> Bool {
        guard keySize == text.utf8CodeUnitCount else { return false }
        return text.withUTF8Buffer { text in
            if let name { return name.withUTF8Buffer { $0.elementsEqual(text) } }
            return if case .bulk(let key) = otherKey { key.elementsEqual(text) } else { false }
        }
    }

    package static func == (left: RESPPair, right: RESPPair) -> Bool {
        left.key == right.key && left.value == right.value
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(key)
        hasher.combine(value)
    }
}
