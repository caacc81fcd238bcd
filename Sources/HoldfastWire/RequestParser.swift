// Parses a client's requests: arrays of bulk strings, and inline commands as people type them. It
// is incremental and remembers its position, so parsing takes linear time however the stream is
// split.
//
//     idle -> (length -> payload) ... -> a request, or an error for one that was skipped
//     any framing error -> failed
//
// A request over `requestBytesMax`, or with an argument over `argumentBytesMax`, is skipped as it
// arrives, and the connection continues. An array over `argumentsMax`, a line over `inlineBytesMax`
// or a length over `skippedBytesMax` is a protocol error.
//
// A declared length never makes the parser reserve more than `reservedElementsMax` argument slots.
// It buffers at most one request of the maximum size and the bytes fed after it.

package import NIOCore

/// The result of parsing a client's bytes.
package enum ParsedRequest: Sendable {
    case request(RequestFrame)
    /// A request over a limit was skipped. Reply with this error message.
    case tooLarge(String)
    /// The framing is invalid. Send this error and close the connection.
    case protocolError(String)
    /// An HTTP request. Close the connection without a reply: any web page may have written its
    /// body, which must not be executed as commands.
    case webRequest
}

/// Parses the requests of one connection.
package struct RequestParser: Sendable {
    private enum State: Sendable {
        /// Between requests. The header of a non-empty array leads to `length`.
        case idle
        /// Before the length of the next of `argumentsLeft` arguments.
        case length(argumentsLeft: Int)
        /// In an argument, with `bytesLeft` bytes to read, including its line end. Next: `length`,
        /// or `idle` after the last argument.
        case payload(bytesLeft: Int, argumentsLeft: Int)
        /// Final state: `next()` always returns `nil`.
        case failed
    }

    /// Whether the current request is returned or skipped.
    private enum Disposition: Sendable {
        case accepted
        /// The request is over a limit. This error is returned once all of it has been skipped.
        case refused(String)
    }

    private let limits: RequestLimits
    private var input = ReceiveBuffer()
    private var state = State.idle
    private var disposition = Disposition.accepted
    /// Number of buffered bytes that are parsed: the current request so far.
    private var parsed = 0
    /// How far the input was searched for the end of the line at `parsed`; never less than
    /// `parsed`.
    private var searched = 0
    /// The arguments of the current request so far, unless it is skipped.
    private var ranges: [RequestFrame.ArgumentRange] = []
    /// Number of scanned bytes; a test compares it with the bytes fed.
    private(set) var scannedBytes = 0

    /// Creates a parser for a new connection.
    package init(limits: RequestLimits = RequestLimits()) { self.limits = limits }

    /// Received bytes that `next()` has not returned yet.
    package var bufferedBytes: Int { input.count }

    /// Number of bytes copied because they remained after parsing; a test compares it with the
    /// bytes fed.
    var movedBytes: Int { input.movedBytes }

    /// Appends all of `bytes`.
    package mutating func feed(_ bytes: inout ByteBuffer) {
        input.append(&bytes)
        if case .failed = state { input = ReceiveBuffer() }
    }

    /// Returns the next request or error; `nil` if more bytes are needed, and always after a
    /// `protocolError` or `webRequest`.
    package mutating func next() -> ParsedRequest? {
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

    private mutating func readHeader() -> Step {
        guard input.count > 0 else { return .incomplete }
        guard input.byte(at: 0) == UInt8(ascii: "*") else { return readInline() }
        switch readNumber() {
        case .incomplete: return .incomplete
        case .tooLong: return fail("too big mbulk count string")
        case .invalid: return fail("invalid multibulk length")
        case .number(let count):
            guard count <= limits.argumentsMax else { return fail("invalid multibulk length") }
            guard count > 0 else {
                // As in Redis: an empty array is ignored, and so is a negative count.
                dropParsed()
                return .progressed
            }
            ranges.reserveCapacity(min(Int(count), WireLimits.reservedElementsMax))
            state = .length(argumentsLeft: Int(count))
            return .progressed
        }
    }

    private mutating func readLength(_ argumentsLeft: Int) -> Step {
        guard input.count > parsed else { return .incomplete }
        let type = input.byte(at: parsed)
        guard type == UInt8(ascii: "$") else {
            return fail("expected '$', got '\(Self.printable(type))'")
        }
        switch readNumber() {
        case .incomplete: return .incomplete
        case .tooLong: return fail("too big bulk count string")
        case .invalid: return fail("invalid bulk length")
        case .number(let length):
            guard length >= 0, length <= WireLimits.skippedBytesMax else {
                return fail("invalid bulk length")
            }
            recordArgument(Int(length))
            state = .payload(bytesLeft: Int(length) + 2, argumentsLeft: argumentsLeft)
            return .progressed
        }
    }

    /// Records the argument of `count` bytes that begins at `parsed`, or refuses the request.
    private mutating func recordArgument(_ count: Int) {
        guard case .accepted = disposition else { return dropParsed() }
        guard count <= limits.argumentBytesMax else {
            return refuse("string", limits.argumentBytesMax)
        }
        guard parsed + count + 2 <= limits.requestBytesMax else {
            return refuse("request", limits.requestBytesMax)
        }
        ranges.append(RequestFrame.ArgumentRange(start: parsed, count: count))
    }

    private mutating func readPayload(_ bytesLeft: Int, _ argumentsLeft: Int) -> Step {
        guard let bytesLeft = discardIfRefused(bytesLeft, argumentsLeft) else { return .incomplete }
        guard input.count - parsed >= bytesLeft else { return .incomplete }
        let end = parsed + bytesLeft
        guard input.isLineEnd(at: end - 2) else {
            return fail("expected a line end after a bulk string")
        }
        parsed = end
        searched = end
        guard argumentsLeft == 1 else {
            state = .length(argumentsLeft: argumentsLeft - 1)
            return .progressed
        }
        state = .idle
        switch disposition {
        case .accepted: return .finished(.request(takeFrame()))
        case .refused(let text):
            disposition = .accepted
            dropParsed()
            return .finished(.tooLarge(text))
        }
    }

    /// Drops the received part of an argument if the request is skipped. Returns how many bytes of
    /// the argument, with its line end, the caller must still parse: `bytesLeft` if the request is
    /// accepted, otherwise only the line end. Returns `nil` if more bytes must be dropped first.
    private mutating func discardIfRefused(_ bytesLeft: Int, _ argumentsLeft: Int) -> Int? {
        guard case .refused = disposition, bytesLeft > 2 else { return bytesLeft }
        dropParsed()
        let count = min(bytesLeft - 2, input.count)
        input.drop(count)
        state = .payload(bytesLeft: bytesLeft - count, argumentsLeft: argumentsLeft)
        return bytesLeft - count == 2 ? 2 : nil
    }

    private mutating func readInline() -> Step {
        let line: [UInt8]
        switch find(UInt8(ascii: "\n")) {
        case .incomplete: return .incomplete
        case .tooLong: return fail("too big inline request")
        case .found(let end):
            let hasCarriageReturn = end > 0 && input.byte(at: end - 1) == UInt8(ascii: "\r")
            line = input.copy(0..<(hasCarriageReturn ? end - 1 : end))
            parsed = end + 1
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

    private mutating func takeFrame() -> RequestFrame {
        let frame = RequestFrame(bytes: input.slice(parsed), ranges: ranges)
        parsed = 0
        searched = 0
        ranges = []
        return frame
    }

    private mutating func refuse(_ kind: String, _ limit: Int) {
        disposition = .refused(Self.sizeError(kind, limit))
        ranges = []
        dropParsed()
    }

    private static func sizeError(_ kind: String, _ limit: Int) -> String {
        "ERR \(kind) exceeds maximum allowed size (\(limit) bytes)"
    }

    private mutating func fail(_ text: String) -> Step {
        state = .failed
        input = ReceiveBuffer()
        ranges = []
        return .finished(.protocolError("ERR Protocol error: " + text))
    }

    private static func printable(_ byte: UInt8) -> String {
        (0x20...0x7e).contains(byte) ? String(UnicodeScalar(byte)) : "?"
    }

    // MARK: Lines

    private enum Number {
        case incomplete
        case tooLong
        case invalid
        /// The number; `parsed` is after its line.
        case number(Int64)
    }

    /// Parses the number on the line at `parsed`, after its type.
    private mutating func readNumber() -> Number {
        let end: Int
        switch find(UInt8(ascii: "\r")) {
        case .incomplete: return .incomplete
        case .tooLong: return .tooLong
        case .found(let found): end = found
        }
        // The next search does not repeat this one: `searched` is at the carriage return.
        guard input.count > end + 1 else { return .incomplete }
        guard input.byte(at: end + 1) == UInt8(ascii: "\n") else { return .invalid }
        guard let number = input.number(in: parsed + 1..<end) else { return .invalid }
        parsed = end + 2
        searched = parsed
        return .number(number)
    }

    private enum Search {
        case incomplete
        case tooLong
        case found(Int)
    }

    /// Finds the end of the line at `parsed`. `tooLong` does not depend on how the stream was
    /// split.
    private mutating func find(_ terminator: UInt8) -> Search {
        let limit = parsed + limits.inlineBytesMax + 1
        let index = input.search(terminator, from: searched, to: limit)
        scannedBytes += index - searched + 1
        searched = index
        guard index < limit else { return .tooLong }
        return index < input.count ? .found(index) : .incomplete
    }

    private mutating func dropParsed() {
        input.drop(parsed)
        parsed = 0
        searched = 0
    }
}
