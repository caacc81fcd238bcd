// Reads values from replies. Accepts the forms in which Redis servers differ (status or bulk, map
// or flat array) and returns `nil` for all others. It must never trap on a server's reply.

import HoldfastWire

extension RESPValue {
    /// The text of any kind of string reply.
    var text: String? {
        switch self {
        case .status(let text): text
        case .bulk(let bytes): String(decoding: bytes, as: UTF8.self)
        default: nil
        }
    }

    /// The value of an integer or Boolean reply, or of a string of digits.
    var number: Int64? {
        switch self {
        case .integer(let number): number
        case .boolean(let flag): flag ? 1 : 0
        case .status(let text): Int64(text)
        case .bulk(let bytes): Int64(String(decoding: bytes, as: UTF8.self))
        default: nil
        }
    }

    var bytes: [UInt8]? {
        switch self {
        case .bulk(let bytes): Array(bytes)
        case .status(let text): Array(text.utf8)
        default: nil
        }
    }

    /// The pairs of a map, or of a flat array of even length, which is RESP2's form of a map.
    var pairs: [RESPPair]? {
        switch self {
        case .map(let pairs): return pairs
        case .array(let items) where items.count.isMultiple(of: 2):
            return stride(from: 0, to: items.count, by: 2).map { index in
                RESPPair(key: items[index], value: items[index + 1])
            }
        default: return nil
        }
    }
}
