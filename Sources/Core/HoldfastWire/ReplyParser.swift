// Parses a server's replies, RESP2 and RESP3. It is incremental and remembers its position, so
// parsing takes linear time however the stream is split. Nested aggregates (arrays, maps, sets) are
// kept on a stack, without recursion.
//
// The states:
//
//     value   -> value      after a scalar or the header of an aggregate
//     value   -> payload    after the header of a string
//     payload -> value      after the bytes of the string
//     any     -> failed     after invalid bytes, or a reply over a limit
//
// Whatever length a server declares, memory is reserved in advance for at most
// `reservedElementsMax` elements per aggregate. Once `next()` has returned `nil`, the parser holds
// at most one incomplete reply.

package import NIOCore

/// The reason why bytes are not a valid reply. The connection must be closed.
package enum ReplyError: Error, Hashable, Sendable {
    /// A line starts with an unknown type.
    case unknownType(UInt8)
    /// A line is invalid for its type, or a string has no line end after its last byte.
    case badLine
    /// A length is not a number, or is too small for its type.
    case badLength
    /// Aggregates are nested more deeply than the limit.
    case tooDeep
    /// A reply has more bytes or elements than the limit.
    case tooLarge
}

/// Parses the replies of one connection.
package struct ReplyParser: Sendable {
    private enum State: Sendable {
        /// Before the line of the next value.
        case value
        /// In the body of a string of `length` bytes; `type` is the type byte of its header.
        case payload(type: UInt8, length: Int)
        /// Final state.
        case failed(ReplyError)
    }

    /// An aggregate whose elements are being read.
    private struct PartialAggregate: Sendable {
        enum Kind: Sendable { case array, map, set, push, attribute }

        var kind: Kind
        var remaining: Int
        var elements: [RESPValue] = []
    }

    /// The result of one parsing step.
    private enum Token {
        case incomplete
        /// A string header was read; its payload follows.
        case stringHeader
        case value(RESPValue)
        /// The header of an aggregate of `count` elements. A map has two for each pair.
        case open(PartialAggregate.Kind, count: Int)
    }

    private let limits: ReplyLimits
    private var input = ReceiveBuffer()
    private var state = State.value
    /// Open aggregates, the outermost first; never more than the depth limit.
    private var stack: [PartialAggregate] = []
    /// How far the current line was searched for its end.
    private var searchOffset = 0
    /// Bytes and elements of the current reply; both stay within their limits.
    private var replyBytes = 0
    private var replyElements = 0
    /// Number of scanned bytes; a test compares it with the bytes fed.
    private(set) var scannedBytes = 0

    package init(limits: ReplyLimits = ReplyLimits()) { self.limits = limits }

    /// Received bytes that are not parsed yet.
    package var bufferedBytes: Int { input.count }

    /// What has arrived of the current reply, and the number of elements that it has announced.
    package var partialReply: (bytes: Int, elements: Int) {
        (replyBytes + input.count, replyElements)
    }

    /// Removes the elements that have arrived, if the current reply is no longer wanted. `next`
    /// still finds its end, and returns a part of it.
    package mutating func takePartialReply() -> [[RESPValue]] {
        let taken = stack.map(\.elements)
        // A map needs whole pairs.
        for level in stack.indices {
            stack[level].elements = taken[level].count.isMultiple(of: 2) ? [] : [.null]
        }
        return taken
    }

    /// Number of bytes copied because they remained after parsing; a test compares it with the
    /// bytes fed.
    var movedBytes: Int { input.movedBytes }

    package mutating func feed(_ bytes: inout ByteBuffer) {
        input.append(&bytes)
        if case .failed = state { input = ReceiveBuffer() }
    }

    /// Returns the next reply or push; `nil` if more bytes are needed. After an error, every call
    /// throws the same error.
    package mutating func next() throws(ReplyError) -> RESPValue? {
        if case .failed(let error) = state { throw error }
        do {
            return try readReply()
        } catch {
            state = .failed(error)
            input = ReceiveBuffer()
            stack = []
            throw error
        }
    }

    private mutating func readReply() throws(ReplyError) -> RESPValue? {
        while true {
            // `nil` for an empty attribute; see `add`.
            let value: RESPValue?
            switch try readToken() {
            case .incomplete:
                input.compact()
                return nil
            case .stringHeader: continue
            case .value(let read): value = read
            case .open(let kind, let count):
                guard count == 0 else {
                    try open(kind, count)
                    continue
                }
                value = Self.value(kind, [])
            }
            if let reply = add(value) {
                replyBytes = 0
                replyElements = 0
                return reply
            }
        }
    }

    // MARK: Aggregates

    private mutating func open(_ kind: PartialAggregate.Kind, _ count: Int) throws(ReplyError) {
        guard stack.count < limits.depthMax else { throw .tooDeep }
        var open = PartialAggregate(kind: kind, remaining: count)
        open.elements.reserveCapacity(min(count, WireLimits.reservedElementsMax))
        stack.append(open)
    }

    /// Adds a value to the innermost aggregate, and closes each aggregate that is complete. Returns
    /// the reply once it is complete.
    ///
    /// A `nil` value stands for a complete attribute, RESP3's metadata for the next value. It is
    /// discarded and does not count as an element.
    private mutating func add(_ value: consuming RESPValue?) -> RESPValue? {
        while let top = stack.indices.last {
            guard let element = value.take() else { return nil }
            stack[top].elements.append(element)
            stack[top].remaining -= 1
            guard stack[top].remaining == 0 else { return nil }
            let completed = stack.removeLast()
            value = Self.value(completed.kind, completed.elements)
        }
        return value
    }

    /// Returns the value of a complete aggregate; `nil` for an attribute.
    private static func value(_ kind: PartialAggregate.Kind, _ elements: [RESPValue]) -> RESPValue?
    {
        switch kind {
        case .array: .array(elements)
        case .set: .set(elements)
        case .push: .push(elements)
        case .attribute: nil
        case .map:
            .map(
                stride(from: 0, to: elements.count, by: 2).map {
                    RESPPair(key: elements[$0], value: elements[$0 + 1])
                }
            )
        }
    }

    // MARK: Tokens

    private mutating func readToken() throws(ReplyError) -> Token {
        if case .payload(let type, let length) = state { return try readPayload(type, length) }
        guard let end = try lineEnd() else { return .incomplete }
        // The type byte exists, because `lineEnd` throws on an empty line.
        let type = input.byte(at: 0)
        let token = try read(type, 1..<end)
        try consumeBytes(end + 2)
        return token
    }

    /// Returns the end of the current line; `nil` if more bytes are needed. The result does not
    /// depend on how the stream was split.
    private mutating func lineEnd() throws(ReplyError) -> Int? {
        let limit = limits.lineBytesMax + 1
        let end = input.search(UInt8(ascii: "\r"), from: searchOffset, to: limit)
        scannedBytes += end - searchOffset + 1
        searchOffset = end
        guard end < limit else { throw .tooLarge }
        guard end + 1 < input.count else { return nil }
        guard end > 0, input.byte(at: end + 1) == UInt8(ascii: "\n") else { throw .badLine }
        return end
    }

    /// Drops parsed bytes and counts them.
    private mutating func consumeBytes(_ count: Int) throws(ReplyError) {
        input.drop(count)
        searchOffset = 0
        replyBytes += count
        guard replyBytes <= limits.replyBytesMax else { throw .tooLarge }
    }

    private mutating func read(_ type: UInt8, _ line: Range<Int>) throws(ReplyError) -> Token {
        switch type {
        case UInt8(ascii: "$"), UInt8(ascii: "="), UInt8(ascii: "!"):
            return try openString(type, line)
        case UInt8(ascii: "*"): return try aggregate(.array, line, elementsPerEntry: 1)
        case UInt8(ascii: "~"): return try aggregate(.set, line, elementsPerEntry: 1)
        case UInt8(ascii: "%"): return try aggregate(.map, line, elementsPerEntry: 2)
        case UInt8(ascii: "|"): return try aggregate(.attribute, line, elementsPerEntry: 2)
        case UInt8(ascii: ">"):
            // A push is never nested.
            guard stack.isEmpty else { throw .badLine }
            return try aggregate(.push, line, elementsPerEntry: 1)
        default: return .value(try readScalar(type, line))
        }
    }

    private func readScalar(_ type: UInt8, _ line: Range<Int>) throws(ReplyError) -> RESPValue {
        switch type {
        case UInt8(ascii: ":"):
            guard let number = input.number(in: line) else { throw .badLine }
            return .integer(number)
        case UInt8(ascii: "_"):
            guard line.isEmpty else { throw .badLine }
            return .null
        case UInt8(ascii: "+"): return .status(try text(line))
        case UInt8(ascii: "-"): return .error(try text(line))
        case UInt8(ascii: "#"):
            let text = input.text(line)
            guard text == "t" || text == "f" else { throw .badLine }
            return .boolean(text == "t")
        // No node sends doubles, big numbers or verbatim strings. They are read as in RESP2.
        case UInt8(ascii: ","), UInt8(ascii: "("): return .text(try text(line))
        default: throw .unknownType(type)
        }
    }

    /// Returns the text of a line. It must not contain a line feed, which other parsers treat as a
    /// line end.
    private func text(_ line: Range<Int>) throws(ReplyError) -> String {
        let end = input.search(UInt8(ascii: "\n"), from: line.lowerBound, to: line.upperBound)
        guard end == line.upperBound else { throw .badLine }
        return input.text(line)
    }

    private mutating func aggregate(
        _ kind: PartialAggregate.Kind,
        _ line: Range<Int>,
        elementsPerEntry: Int
    ) throws(ReplyError) -> Token {
        guard let count = input.number(in: line) else { throw .badLength }
        // RESP2 has a null array.
        if count == -1, kind == .array { return .value(.null) }
        guard count >= 0 else { throw .badLength }
        guard count <= limits.elementsMax else { throw .tooLarge }
        let elements = Int(count) * elementsPerEntry
        guard replyElements + elements <= limits.elementsMax else { throw .tooLarge }
        replyElements += elements
        return .open(kind, count: elements)
    }

    private mutating func openString(
        _ type: UInt8,
        _ line: Range<Int>
    ) throws(ReplyError) -> Token {
        guard let length = input.number(in: line) else { throw .badLength }
        if length == -1, type == UInt8(ascii: "$") { return .value(.null) }
        guard length >= 0 else { throw .badLength }
        guard length <= limits.stringBytesMax,
            replyBytes + Int(length) <= limits.replyBytesMax
        else { throw .tooLarge }
        state = .payload(type: type, length: Int(length))
        return .stringHeader
    }

    private mutating func readPayload(_ type: UInt8, _ length: Int) throws(ReplyError) -> Token {
        guard input.count >= length + 2 else { return .incomplete }
        guard input.isLineEnd(at: length) else { throw .badLine }
        let value: RESPValue
        switch type {
        case UInt8(ascii: "$"): value = .bulk(input.copy(0..<length)[...])
        case UInt8(ascii: "!"): value = .error(input.text(0..<length))
        default:
            // A verbatim string starts with a three-character format and a colon, such as `txt:`.
            guard length >= 4, input.byte(at: 3) == UInt8(ascii: ":") else { throw .badLine }
            value = .bulk(input.copy(4..<length)[...])
        }
        try consumeBytes(length + 2)
        state = .value
        return .value(value)
    }

    // MARK: Numbers
}

extension RESPValue {
    /// Parses one whole reply; `nil` if it is beyond the parser's limits.
    package init?(parsing bytes: some Sequence<UInt8>) {
        var (parser, buffer) = (ReplyParser(), ByteBuffer(bytes: bytes))
        parser.feed(&buffer)
        guard let value = try? parser.next() else { return nil }
        self = value
    }
}
