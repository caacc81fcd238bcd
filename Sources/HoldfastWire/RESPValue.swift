// Represents replies as values with the types of RESP3. RESP2 replies use a subset of these types.

/// The protocol version of a connection.
package enum RESPVersion: Int, Sendable {
    case two = 2
    case three = 3
}

/// A reply. In the cases that hold a `String`, invalid UTF-8 is replaced with U+FFFD.
package indirect enum RESPValue: Hashable, Sendable {
    case status(String)
    case error(String)
    case integer(Int64)
    /// A byte string. Stored values are always returned in this form.
    case bulk([UInt8])
    case null
    case boolean(Bool)
    case double(Double)
    /// Decimal digits with an optional minus sign.
    case bigNumber(String)
    /// Human-readable text, with a three-character format such as `txt` or `mkd`.
    case verbatim(format: String, [UInt8])
    case array([RESPValue])
    /// The pairs in the order received; a server may repeat a key.
    case map([RESPPair])
    /// The elements in the order received.
    case set([RESPValue])
    /// An out-of-band message that answers no request. Never nested.
    case push([RESPValue])
}

/// One entry of a map.
package struct RESPPair: Hashable, Sendable {
    package var key: RESPValue
    package var value: RESPValue

    package init(key: RESPValue, value: RESPValue) {
        self.key = key
        self.value = value
    }
}
