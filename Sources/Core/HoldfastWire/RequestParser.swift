// Parses a client's requests: arrays of bulk strings, and inline commands as people type them. It
// is incremental and remembers its position, so parsing takes linear time however the stream is
// split.
//
// An array is read in wire order, with one state for each part:
//
//     *2\r\n   $3\r\n   GET\r\n   $1\r\n   k\r\n
//     idle     length   payload   length   payload   -> back to idle
//
// A short array that has arrived in one piece needs no states (`ShortArray`).
//
// An inline command is one line, and is read entirely in `idle`. A protocol error or an HTTP
// request leads to `failed`, which is final.
//
// If an array exceeds `requestBytesMax`, or one of its arguments exceeds `argumentBytesMax`, the
// parser skips the request: it drops the bytes as they arrive and then returns `tooLarge`. The
// connection stays open. In contrast, these are protocol errors, which close the connection:
// - an array with more than `argumentsMax` elements,
// - a line longer than `inlineBytesMax`,
// - an argument too large even to skip (`skippedBytesMax`).
//
// Whatever argument count a client declares, memory is reserved in advance for at most
// `reservedElementsMax` arguments. Once `next()` has returned `nil`, the buffer holds at most one
// incomplete request.

package import NIOCore

/// The result of parsing a client's bytes.
package enum ParsedRequest: Sendable {
    case request(RequestFrame)
    /// A request over a limit was skipped. Reply with this error message.
    case tooLarge(String)
    /// The framing is invalid. Send this error and close the connection.
    case protocolError(String)
    /// An HTTP request. A web page can make a browser POST commands to this port, so close the
    /// connection without a reply and without executing the body.
    case webRequest
}

package struct RequestParser: Sendable {
    private enum State: Sendable {
        /// Between requests. The header of a non-empty array leads to `length`.
        case idle
        /// Before an argument's `$<length>` line. `argumentsLeft` includes this argument.
        case length(argumentsLeft: Int)
        /// In an argument, with `bytesLeft` bytes to read, including its CRLF. Next: `length`, or
        /// `idle` after the last argument.
        case payload(bytesLeft: Int, argumentsLeft: Int)
        /// Final state: `next()` always returns `nil`.
        case failed
    }

    /// The size of the CRLF that ends each line of an array, and each argument.
    private static var crlfBytes: Int { 2 }

    /// A change applies to the arguments whose length is not parsed yet.
    package var limits: RequestLimits
    private var input = ReceiveBuffer()
    private var state = State.idle
    /// Set while an oversized request is being skipped: the error to return at its end.
    private var skipError: String?
    /// The offset in `input` of the first byte that is not parsed yet. The bytes before it belong
    /// to the current request.
    private var parseOffset = 0
    /// The offset at which the search for the current line's end resumes, so that a line that
    /// arrives in pieces is not scanned again from its start. Never less than `parseOffset`.
    private var searchOffset = 0
    /// The positions of the current request's arguments in `input`. Empty while skipping.
    private var argumentRanges: [RequestFrame.ArgumentRange] = []
    /// Those of the last `ShortArray`. Once its frame is gone, the next one reuses the storage.
    private var shortRanges: [RequestFrame.ArgumentRange] = []
    /// Bytes examined while searching for line ends. Lets a test check that parsing is linear.
    private(set) var scannedBytes = 0

    package init(limits: RequestLimits = RequestLimits()) { self.limits = limits }

    /// Received bytes that `next()` has not returned yet. Stored, because another module would copy
    /// the parser to call a getter.
    package private(set) var bufferedBytes = 0

    /// Leftover bytes that `ReceiveBuffer.compact` has copied. Lets a test check that copying is
    /// linear.
    var movedBytes: Int { input.movedBytes }

    /// Moves the input into the parser and empties `bytes`. The `failed` state drops the input.
    package mutating func feed(_ bytes: inout ByteBuffer) {
        input.append(&bytes)
        if case .failed = state { input = ReceiveBuffer() }
        bufferedBytes = input.count
    }

    /// Returns the next request or error; `nil` if more bytes are needed, and always after a
    /// `protocolError` or `webRequest`.
    package mutating func next() -> ParsedRequest? {
        defer { bufferedBytes = input.count }
        while true {
            switch advance() {
            case .progressed: continue
            case .finished(let result): return result
            case .incomplete:
                input.compact()
                return nil
            }
        }
    }

    /// Drops the array for which `next()` needs more bytes, and its rest as it arrives; `next()`
    /// then returns `tooLarge` with `error`. Returns `false` if there is no such array.
    package mutating func skipIncompleteRequest(error: String) -> Bool {
        switch state {
        case .idle, .failed: return false
        case .length, .payload:
            guard skipError == nil else { return false }
            skipError = error
            argumentRanges = []
            dropParsed()
            bufferedBytes = input.count
            return true
        }
    }

    /// The result of reading one part of a request.
    private enum Step {
        case progressed
        case incomplete
        case finished(ParsedRequest)
    }

    private mutating func advance() -> Step {
        switch state {
        case .idle: readHeader()
        case .length(let argumentsLeft): readLength(argumentsLeft)
        case .payload(let bytesLeft, let argumentsLeft): readPayload(bytesLeft, argumentsLeft)
        case .failed: .incomplete
        }
    }

    // MARK: The parts of a request

    /// Reads the `*<count>` line of an array, or a whole inline command.
    private mutating func readHeader() -> Step {
        guard input.count > 0 else { return .incomplete }
        guard input.byte(at: 0) == UInt8(ascii: "*") else { return readInline() }
        if let array = input.bytes.withUnsafeReadableBytes({
            ShortArray(startOf: $0, limits, ranges: &shortRanges)
        }) {
            searchOffset = 0
            return .finished(
                .request(RequestFrame(bytes: input.slice(array.end), ranges: shortRanges))
            )
        }
        // The error texts are those of Redis, which calls an array a "multibulk" or "mbulk".
        switch readNumber() {
        case .incomplete: return .incomplete
        case .lineTooLong: return fail("too big mbulk count string")
        case .invalid: return fail("invalid multibulk length")
        case .number(let count):
            guard count <= limits.argumentsMax else { return fail("invalid multibulk length") }
            guard count > 0 else {
                // As in Redis: an empty array is ignored, and so is a negative count.
                dropParsed()
                return .progressed
            }
            argumentRanges.reserveCapacity(min(Int(count), WireLimits.reservedElementsMax))
            state = .length(argumentsLeft: Int(count))
            return .progressed
        }
    }

    /// Reads the `$<length>` line that precedes an argument.
    private mutating func readLength(_ argumentsLeft: Int) -> Step {
        guard input.count > parseOffset else { return .incomplete }
        let type = input.byte(at: parseOffset)
        guard type == UInt8(ascii: "$") else {
            return fail("expected '$', got '\(Self.printable(type))'")
        }
        switch readNumber() {
        case .incomplete: return .incomplete
        case .lineTooLong: return fail("too big bulk count string")
        case .invalid: return fail("invalid bulk length")
        case .number(let length):
            guard length >= 0, length <= WireLimits.skippedBytesMax else {
                return fail("invalid bulk length")
            }
            if skipError == nil {
                recordArgumentOrStartSkipping(Int(length))
            } else {
                dropParsed()
            }
            state = .payload(bytesLeft: Int(length) + Self.crlfBytes, argumentsLeft: argumentsLeft)
            return .progressed
        }
    }

    /// Records the position of the argument of `count` bytes that begins at `parseOffset`. If the
    /// argument or the request would exceed its limit, starts skipping the request instead.
    private mutating func recordArgumentOrStartSkipping(_ count: Int) {
        if count > limits.argumentBytesMax {
            startSkipping(oversized: "string", limit: limits.argumentBytesMax)
        } else if parseOffset + count + Self.crlfBytes > limits.requestBytesMax {
            startSkipping(oversized: "request", limit: limits.requestBytesMax)
        } else {
            argumentRanges.append(RequestFrame.ArgumentRange(start: parseOffset, count: count))
        }
    }

    /// Reads an argument's bytes and its CRLF. After the last argument, finishes the request.
    private mutating func readPayload(_ bytesLeft: Int, _ argumentsLeft: Int) -> Step {
        var bytesLeft = bytesLeft
        if skipError != nil, bytesLeft > Self.crlfBytes {
            // Drop the argument as it arrives, but keep its CRLF, which is checked below.
            dropParsed()
            let droppedBytes = min(bytesLeft - Self.crlfBytes, input.count)
            input.drop(droppedBytes)
            bytesLeft -= droppedBytes
            state = .payload(bytesLeft: bytesLeft, argumentsLeft: argumentsLeft)
        }
        guard input.count - parseOffset >= bytesLeft else { return .incomplete }
        let end = parseOffset + bytesLeft
        guard input.isLineEnd(at: end - Self.crlfBytes) else {
            return fail("expected a line end after a bulk string")
        }
        parseOffset = end
        searchOffset = end
        if argumentsLeft > 1 {
            state = .length(argumentsLeft: argumentsLeft - 1)
            return .progressed
        }
        state = .idle
        if let error = skipError {
            skipError = nil
            dropParsed()
            return .finished(.tooLarge(error))
        }
        return .finished(.request(takeFrame()))
    }

    /// Reads a command that is one line of text, such as `GET k`. Ignores an empty line.
    private mutating func readInline() -> Step {
        let line: [UInt8]
        switch find(UInt8(ascii: "\n")) {
        case .incomplete: return .incomplete
        case .lineTooLong: return fail("too big inline request")
        case .found(let end):
            let hasCarriageReturn = end > 0 && input.byte(at: end - 1) == UInt8(ascii: "\r")
            line = input.copy(0..<(hasCarriageReturn ? end - 1 : end))
            parseOffset = end + 1
        }
        dropParsed()
        guard let arguments = InlineArguments.split(line) else {
            return fail("unbalanced quotes in request")
        }
        guard !arguments.isEmpty else { return .progressed }
        guard !HTTPRequestLine.matches(arguments) else {
            state = .failed
            input = ReceiveBuffer()
            return .finished(.webRequest)
        }
        guard arguments.allSatisfy({ $0.count <= limits.argumentBytesMax }) else {
            return .finished(.tooLarge(Self.sizeError("string", limits.argumentBytesMax)))
        }
        guard arguments.count <= limits.argumentsMax else {
            return .finished(.tooLarge("ERR too many arguments"))
        }
        return .finished(.request(RequestFrame(arguments: arguments)))
    }

    // MARK: Completing a request

    /// Removes the completely parsed request from `input` and returns it.
    private mutating func takeFrame() -> RequestFrame {
        let frame = RequestFrame(bytes: input.slice(parseOffset), ranges: argumentRanges)
        parseOffset = 0
        searchOffset = 0
        argumentRanges = []
        return frame
    }

    private mutating func startSkipping(oversized kind: String, limit: Int) {
        skipError = Self.sizeError(kind, limit)
        argumentRanges = []
        dropParsed()
    }

    private static func sizeError(_ kind: String, _ limit: Int) -> String {
        "ERR \(kind) exceeds maximum allowed size (\(limit) bytes)"
    }

    /// Enters the `failed` state, drops all input, and returns a protocol error.
    private mutating func fail(_ text: String) -> Step {
        state = .failed
        input = ReceiveBuffer()
        argumentRanges = []
        return .finished(.protocolError("ERR Protocol error: " + text))
    }

    private static func printable(_ byte: UInt8) -> String {
        (0x20...0x7e).contains(byte) ? String(UnicodeScalar(byte)) : "?"
    }

    // MARK: Lines

    private enum Number {
        case incomplete
        case lineTooLong
        case invalid
        /// A valid number. `parseOffset` has moved past its CRLF.
        case number(Int64)
    }

    /// Parses the `*<number>` or `$<number>` line that starts at `parseOffset`.
    private mutating func readNumber() -> Number {
        let end: Int
        switch find(UInt8(ascii: "\r")) {
        case .incomplete: return .incomplete
        case .lineTooLong: return .lineTooLong
        case .found(let found): end = found
        }
        // Wait for the LF. `searchOffset` stays at the CR, so the next call finds the CR at once.
        guard input.count > end + 1 else { return .incomplete }
        guard input.byte(at: end + 1) == UInt8(ascii: "\n") else { return .invalid }
        guard let number = input.number(in: parseOffset + 1..<end) else { return .invalid }
        parseOffset = end + Self.crlfBytes
        searchOffset = parseOffset
        return .number(number)
    }

    private enum Search {
        case incomplete
        case lineTooLong
        case found(Int)
    }

    /// Finds `terminator` in the line that starts at `parseOffset`. Returns `lineTooLong` if more
    /// than `inlineBytesMax` bytes precede it, even if it has already arrived, so that the result
    /// is the same however the bytes were split into reads.
    private mutating func find(_ terminator: UInt8) -> Search {
        let limit = parseOffset + limits.inlineBytesMax + 1
        let index = input.search(terminator, from: searchOffset, to: limit)
        scannedBytes += index - searchOffset + 1
        searchOffset = index
        guard index < limit else { return .lineTooLong }
        return index < input.count ? .found(index) : .incomplete
    }

    /// Removes the parsed bytes from `input`, so that both offsets start again at 0.
    private mutating func dropParsed() {
        input.drop(parseOffset)
        parseOffset = 0
        searchOffset = 0
    }
}
