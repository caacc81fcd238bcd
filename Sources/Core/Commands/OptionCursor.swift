// Walks through the options of a request: keywords in any letter case, each with its values.
//
//     var option = OptionCursor(frame, from: 3)
//     while option.next() {
//         switch option.keyword {
//         case "NOTOUCH": ...
//         case "IP": ip = try label(frame, option.value())
//         default: throw .syntax

import HoldfastWire

struct OptionCursor {
    let frame: RequestFrame
    /// The position of the current keyword.
    private(set) var index = 0
    private var rest: Int
    private let end: Int

    init(_ frame: RequestFrame, from start: Int, to end: Int? = nil) {
        self.frame = frame
        rest = start
        self.end = end ?? frame.count
    }

    /// Moves to the next keyword. Returns `false` if there is none.
    mutating func next() -> Bool {
        index = rest
        rest += 1
        return index < end
    }

    func hasValues(_ count: Int = 1) -> Bool { rest + count <= end }

    /// Takes the next `count` values of the keyword, and returns the position of the first.
    mutating func value(count: Int = 1) throws(ErrorReply) -> Int {
        guard hasValues(count) else { throw .syntax }
        defer { rest += count }
        return rest
    }

    /// Takes all remaining arguments, at least one, and returns the position of the first.
    mutating func values() throws(ErrorReply) -> Int { try value(count: max(1, end - rest)) }

    /// Takes a value that is one of two words, and returns whether it is the first.
    mutating func choose(_ yes: StaticString, or no: StaticString) throws(ErrorReply) -> Bool {
        let index = try value()
        guard frame.equals(index, yes) || frame.equals(index, no) else { throw .syntax }
        return frame.equals(index, yes)
    }

    var keyword: Keyword { frame.withBytes(index, Keyword.init) }

    /// It holds no reference, because a `switch` copies its subject for each case.
    struct Keyword {
        private var bytes = SIMD32<UInt8>()
        private let count: Int

        /// A text that is longer than any keyword counts as empty.
        fileprivate init(_ text: UnsafeRawBufferPointer) {
            count = text.count <= bytes.scalarCount ? text.count : 0
            for index in 0..<count { bytes[index] = text[index] }
        }

        static func ~= (word: StaticString, keyword: Keyword) -> Bool {
            word.utf8CodeUnitCount == keyword.count
                && withUnsafeBytes(of: keyword.bytes) {
                    UnsafeRawBufferPointer(rebasing: $0[..<keyword.count]).equals(word)
                }
        }
    }
}
