// Matches the patterns of SCAN MATCH and CONFIG GET as Redis does: `*`, `?`, `[a-c]`, `[^a]`, `\`.
// Matching takes at most pattern length times text length steps, because only the latest star is
// retried, without recursion.

/// A glob pattern over bytes.
package struct GlobPattern: Hashable, Sendable {
    private enum Element: Hashable, Sendable {
        case byte(UInt8)
        case any
        case star
        case set([ClosedRange<UInt8>], isNegated: Bool)
    }

    private let elements: [Element]
    private let ignoresCase: Bool

    package init(_ pattern: some Sequence<UInt8>, ignoringCase: Bool = false) {
        ignoresCase = ignoringCase
        let bytes = pattern.map { Self.fold($0, ignoringCase) }
        var elements: [Element] = []
        var index = 0
        while index < bytes.count {
            let byte = bytes[index]
            index += 1
            switch byte {
            case UInt8(ascii: "*"):
                if elements.last != .star { elements.append(.star) }
            case UInt8(ascii: "?"):
                elements.append(.any)
            case UInt8(ascii: "["):
                elements.append(Self.set(bytes, &index))
            case UInt8(ascii: "\\") where index < bytes.count:
                elements.append(.byte(bytes[index]))
                index += 1
            default:
                elements.append(.byte(byte))
            }
        }
        self.elements = elements
    }

    package func matches(_ text: some Collection<UInt8>) -> Bool {
        let bytes = Array(text)
        var element = 0
        var index = 0
        // Where to resume after a mismatch: the latest star then consumes one more byte.
        var backtrack: (element: Int, index: Int)?
        while index < bytes.count {
            if element < elements.count, elements[element] == .star {
                backtrack = (element + 1, index)
                element += 1
            } else if element < elements.count, isMatch(elements[element], bytes[index]) {
                element += 1
                index += 1
            } else if let last = backtrack {
                backtrack = (last.element, last.index + 1)
                (element, index) = (last.element, last.index + 1)
            } else {
                return false
            }
        }
        return elements[element...].allSatisfy { $0 == .star }
    }

    private func isMatch(_ element: Element, _ byte: UInt8) -> Bool {
        let byte = Self.fold(byte, ignoresCase)
        return switch element {
        case .byte(let expected): expected == byte
        case .any: true
        case .star: false
        case .set(let ranges, let isNegated):
            ranges.contains { $0.contains(byte) } != isNegated
        }
    }

    /// Parses a set after its `[`. As in Redis, a set that is not closed ends with the pattern.
    private static func set(_ bytes: [UInt8], _ index: inout Int) -> Element {
        var isNegated = false
        if index < bytes.count, bytes[index] == UInt8(ascii: "^") {
            isNegated = true
            index += 1
        }
        var ranges: [ClosedRange<UInt8>] = []
        while index < bytes.count, bytes[index] != UInt8(ascii: "]") {
            if bytes[index] == UInt8(ascii: "\\"), index + 1 < bytes.count { index += 1 }
            let low = bytes[index]
            index += 1
            guard index + 1 < bytes.count, bytes[index] == UInt8(ascii: "-") else {
                ranges.append(low...low)
                continue
            }
            let high = bytes[index + 1]
            index += 2
            ranges.append(min(low, high)...max(low, high))
        }
        if index < bytes.count { index += 1 }
        return .set(ranges, isNegated: isNegated)
    }

    /// Converts an ASCII letter to lower case if case is ignored.
    private static func fold(_ byte: UInt8, _ ignoringCase: Bool) -> UInt8 {
        ignoringCase && byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte
    }
}
