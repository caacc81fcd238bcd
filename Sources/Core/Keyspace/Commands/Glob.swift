// Matches the patterns of SCAN MATCH and CONFIG GET as Redis does: `*`, `?`, `[a-c]`, `[^a]`, `\`.
//
// A pattern is an automaton with one bit for each position in it, and all positions advance at once
// (shift-and; Baeza-Yates and Gonnet, 1992). So a text is read once, however many stars there are.

/// A glob pattern over bytes.
package struct GlobPattern: Hashable, Sendable {
    /// The number of words in a set of positions. Position n follows n elements, stars not counted.
    private let words: Int
    /// For each value of a byte, the positions that follow an element that matches it.
    private var reached: [UInt64]
    /// The positions with a star, which any byte keeps.
    private var stars: [UInt64]
    private var end = 0
    private let ignoresCase: Bool

    /// Returns the work of reading a pattern of this length, and of matching texts against it.
    package static func steps(_ length: Int, matching textBytes: Int) -> Int {
        (length / 64 + 1) * 4 * (textBytes + 1_024) + 1_024 * length
    }

    package init(_ pattern: some Sequence<UInt8>, ignoringCase: Bool = false) {
        ignoresCase = ignoringCase
        let bytes = Array(pattern).map { Self.fold($0, ignoringCase) }
        words = bytes.count / 64 + 1
        reached = Array(repeating: 0, count: 256 * words)
        stars = Array(repeating: 0, count: words)
        // The positions that follow an element which lists the bytes that it does not match.
        var negated = stars
        var index = 0
        while index < bytes.count {
            let byte = bytes[index]
            index += 1
            switch byte {
            case UInt8(ascii: "*"): Self.mark(end, in: &stars)
            case UInt8(ascii: "?"):
                append([])
                Self.mark(end, in: &negated)
            case UInt8(ascii: "["):
                let (ranges, isNegated) = Self.set(bytes, &index)
                append(ranges)
                if isNegated { Self.mark(end, in: &negated) }
            case UInt8(ascii: "\\") where index < bytes.count:
                append([bytes[index]...bytes[index]])
                index += 1
            default: append([byte...byte])
            }
        }
        for row in stride(from: 0, to: reached.count, by: words) {
            for word in 0..<words { reached[row + word] ^= negated[word] }
        }
    }

    private static func mark(_ position: Int, in positions: inout [UInt64]) {
        positions[position / 64] |= 1 << UInt64(position % 64)
    }

    /// Adds an element that matches one byte.
    private mutating func append(_ ranges: [ClosedRange<UInt8>]) {
        end += 1
        let (word, bit) = (end / 64, UInt64(1) << UInt64(end % 64))
        for range in ranges {
            for byte in range { reached[Int(byte) * words + word] |= bit }
        }
    }

    package func matches(_ text: ArraySlice<UInt8>) -> Bool {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: words) { positions in
            positions.initialize(repeating: 0)
            positions[0] = 1
            for byte in text {
                let row = Int(Self.fold(byte, ignoresCase)) * words
                var (carry, any): (UInt64, UInt64) = (0, 0)
                for word in 0..<words {
                    let old = positions[word]
                    positions[word] = (old << 1 | carry) & reached[row + word] | old & stars[word]
                    carry = old >> 63
                    any |= positions[word]
                }
                guard any != 0 else { return false }
            }
            return positions[end / 64] >> UInt64(end % 64) & 1 == 1
        }
    }

    package func matches(_ text: some Sequence<UInt8>) -> Bool { matches(ArraySlice(text)) }

    /// Parses a set after its `[`. As in Redis, a set that is not closed ends with the pattern.
    private static func set(_ bytes: [UInt8], _ index: inout Int)
        -> (ranges: [ClosedRange<UInt8>], isNegated: Bool)
    {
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
        return (ranges, isNegated)
    }

    /// Converts an ASCII letter to lower case if case is ignored.
    private static func fold(_ byte: UInt8, _ ignoringCase: Bool) -> UInt8 {
        ignoringCase && byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte
    }
}
