// Reads fields from the replies to operators' commands.

package import HoldfastWire

/// The fields of a map; RESP2 sends it as an array.
package struct ReplyFields: Sendable {
    package private(set) var pairs: [RESPPair] = []

    package init(_ value: RESPValue) {
        switch value {
        case .map(let pairs): self.pairs = pairs
        case .array(let items) where items.count.isMultiple(of: 2):
            pairs = stride(from: 0, to: items.count, by: 2).map {
                RESPPair(key: items[$0], value: items[$0 + 1])
            }
        default: break
        }
    }

    package var names: [String] {
        pairs.compactMap { pair in
            guard case .bulk(let name) = pair.key else { return nil }
            return String(validating: name, as: UTF8.self)
        }
    }

    package subscript(name: String) -> RESPValue? {
        pairs.first { $0.hasKey(name) }?.value
    }

    /// Returns a number; `nil` if it is absent or negative, which means unknown.
    package func number(_ name: String) -> UInt64? { self[name]?.unsigned }

    package func text(_ name: String) -> String? {
        guard case .bulk(let bytes) = self[name] else { return nil }
        return String(validating: bytes, as: UTF8.self)
    }
}

extension RESPValue {
    package var unsigned: UInt64? {
        if case .integer(let value) = self { UInt64(exactly: value) } else { nil }
    }
}
