// Splits the bytes of a connection into HTTP/1.1 requests (RFC 9112). It does no I/O.
//
//     request line -> fields -> body of a known length      -> request
//                            -> chunks -> trailer fields    -> request
//
// Whatever could make a proxy and this parser disagree about the end of a request is refused: two
// lengths, folded lines, a space before a colon, a CR alone. Values may contain any other bytes,
// because proxies pass on what browsers send. After an error the connection must close.

import Glibc
import NIOCore
import SessionAPI
import StateMachine

struct HttpParser {
    /// The reply to a request that cannot be read.
    struct Failure: Error, Hashable {
        var status = HttpStatus.badRequest
        var reason: String
    }

    private enum Stage {
        case requestLine
        case fields
        case body(length: Int)
        case chunkSize
        case chunk(length: Int)
        case chunkEnd
        case trailers
    }

    private var input: [UInt8] = []
    /// The index of the first byte in `input` that is not parsed yet.
    private var start = 0
    /// The index up to which `input` was searched for a line end, so that a line that arrives byte
    /// by byte is searched only once.
    private var searched = 0
    private var stage = Stage.requestLine
    private var request = HttpRequest(path: "")
    /// The host in an absolute URL, which replaces the field `Host`.
    private var authority: ArraySlice<UInt8>?
    private var isVersion11 = true
    private var bodyBytesMax = 0
    /// The parsed bytes of the trailer fields, which are dropped.
    private var trailerBytes = 0

    /// Whether the client waits for `100 Continue` before it sends the body.
    private var expectsContinue = false

    /// The path of the unfinished request; empty before its first line.
    var path: String { request.path }

    /// Returns `true` once if the client waits for permission to send its body.
    mutating func takeExpectation() -> Bool { exchange(&expectsContinue, with: false) }

    /// The memory held for an unfinished request and those behind it.
    var bufferedBytes: Int {
        input.count - start + request.byteCount
    }

    mutating func feed(_ bytes: ByteBuffer) {
        if start > 0 {
            input = Array(input[start...])
            searched -= start
            start = 0
        }
        bytes.withUnsafeReadableBytes { input.append(contentsOf: $0) }
    }

    /// Returns the next request; `nil` if it is not complete yet.
    mutating func next() throws(Failure) -> HttpRequest? {
        while true {
            switch stage {
            case .requestLine:
                guard let line = try headLine(or: Self.longRequestLine) else { return nil }
                // Some clients send an empty line after a body.
                guard !line.isEmpty else { continue }
                try readRequestLine(line)
                stage = .fields
            case .fields:
                guard let line = try headLine(or: Self.longHead) else { return nil }
                if line.isEmpty { stage = try stageAfterFields() } else { try readField(line) }
            case .body(let length):
                return readBody(length) ? finish() : nil
            case .chunkSize:
                guard let length = try chunkSize() else { return nil }
                stage = length == 0 ? .trailers : .chunk(length: length)
            case .chunk(let length):
                guard readBody(length) else { return nil }
                stage = .chunkEnd
            case .chunkEnd:
                guard let line = try line(atMost: 2, or: Self.longChunk) else { return nil }
                guard line.isEmpty else { throw Self.longChunk }
                stage = .chunkSize
            case .trailers:
                let rest = Limits.httpHeadBytesMax - trailerBytes
                guard let line = try line(atMost: rest, or: Self.longTrailers) else { return nil }
                trailerBytes += start - line.lowerBound
                if line.isEmpty { return finish() }
            }
        }
    }

    private mutating func finish() -> HttpRequest {
        (stage, trailerBytes, expectsContinue) = (.requestLine, 0, false)
        // An idle connection holds no buffer.
        if start == input.count { (input, start, searched) = ([], 0, 0) }
        return exchange(&request, with: HttpRequest(path: ""))
    }

    /// Takes a line, and returns its range in `input` without its end, which is CR LF or LF; `nil`
    /// if it is not complete yet. `limit` includes the end.
    private mutating func line(atMost limit: Int, or failure: Failure) throws(Failure)
        -> Range<Int>?
    {
        let found = index(of: UInt8(ascii: "\n"), in: searched..<input.count)
        searched = found.map { $0 + 1 } ?? input.count
        guard searched - start <= limit else { throw failure }
        guard var end = found else { return nil }
        if end > start, input[end - 1] == UInt8(ascii: "\r") { end -= 1 }
        let line = start..<end
        start = searched
        guard index(of: UInt8(ascii: "\r"), in: line) == nil, index(of: 0, in: line) == nil else {
            throw Failure(reason: "a line contains a CR or a zero byte")
        }
        return line
    }

    private func index(of byte: UInt8, in range: Range<Int>) -> Int? {
        input.withUnsafeBytes { bytes in
            guard !range.isEmpty, let base = bytes.baseAddress,
                let found = memchr(base + range.lowerBound, CInt(byte), range.count)
            else { return nil }
            return UnsafeRawPointer(found) - base
        }
    }

    /// Takes the request line or a header field.
    private mutating func headLine(or failure: Failure) throws(Failure) -> ArraySlice<UInt8>? {
        let rest = Limits.httpHeadBytesMax - request.headBytes
        guard let line = try line(atMost: rest, or: failure) else { return nil }
        request.headBytes += start - line.lowerBound
        // A slice keeps all of `input` alive.
        return input.count <= Limits.httpSharedInputBytesMax ? input[line] : Array(input[line])[...]
    }

    /// Takes the line before a chunk, and returns the chunk's length. These lines have no common
    /// limit: they are dropped, and each but the last announces a byte of the body.
    private mutating func chunkSize() throws(Failure) -> Int? {
        guard let line = try line(atMost: Limits.httpChunkLineBytesMax, or: Self.longChunkLine)
        else { return nil }
        let end = index(of: UInt8(ascii: ";"), in: line) ?? line.upperBound
        return try bodyLength(input[line.lowerBound..<end].trimmed, radix: 16)
    }

    private mutating func readRequestLine(_ line: ArraySlice<UInt8>) throws(Failure) {
        guard let (method, rest) = line.cut(at: " "), let (target, version) = rest.cut(at: " "),
            Self.isToken(method), !target.isEmpty,
            Self.versions.contains(version)
        else { throw Failure(reason: "this port speaks HTTP/1.1") }
        isVersion11 = version.last == UInt8(ascii: "1")
        var (path, query) = target.cut(at: "?") ?? (target, [])
        authority = nil
        if path.first != UInt8(ascii: "/"), let (scheme, rest) = path.cut(at: ":"),
            rest.starts(with: "//".utf8),
            scheme.equals(ignoringCase: "http") || scheme.equals(ignoringCase: "https")
        {
            let host = rest.dropFirst(2).prefix { $0 != UInt8(ascii: "/") }
            authority = host
            path = host.endIndex == rest.endIndex ? [UInt8(ascii: "/")] : rest[host.endIndex...]
        }
        if path.starts(with: Self.applicationPrefix) { takeApplication(from: &path) }
        request.method = String(decoding: method, as: UTF8.self)
        request.path = path.percentEncoded { $0 >= 0x80 }
        request.query = query
    }

    private static let applicationPrefix = Array("/apps/".utf8)

    /// Moves `/apps/NAME` from the path to the request. Any other path stays, and is unknown.
    private mutating func takeApplication(from path: inout ArraySlice<UInt8>) {
        guard let (name, rest) = path.dropFirst(Self.applicationPrefix.count).cut(at: "/"),
            Application.isName(name),
            ["auth/", "v1/", "sessions/"].contains(where: { rest.starts(with: $0.utf8) })
        else { return }
        request.application = String(decoding: name, as: UTF8.self)
        path = path.suffix(rest.count + 1)
    }

    private mutating func readField(_ line: ArraySlice<UInt8>) throws(Failure) {
        guard let (name, value) = line.cut(at: ":"), Self.isToken(name) else {
            throw Failure(reason: "a header is not of the form 'Name: value'")
        }
        guard request.headers.fields.count < Limits.httpFieldsMax else { throw Self.manyFields }
        request.headers.append(name, value.trimmed)
    }

    private mutating func stageAfterFields() throws(Failure) -> Stage {
        if let authority { request.headers.prepend(ArraySlice("Host".utf8), authority) }
        let options = request.headers["Connection"]
        request.keepsAlive =
            !options.contains { $0.hasElement("close") }
            && (isVersion11 || options.contains { $0.hasElement("keep-alive") })
        expectsContinue =
            isVersion11
            && request.headers["Expect"].contains { $0.equals(ignoringCase: "100-continue") }
        let lengths = request.headers["Content-Length"]
        let codings = request.headers["Transfer-Encoding"]
        guard lengths.count + codings.count <= 1 else {
            throw Failure(reason: "the request states its length twice")
        }
        bodyBytesMax =
            ApiRoutes.serves(request.path) ? APILimits.bodyBytes : Limits.httpBodyBytesMax
        if let length = lengths.first { return .body(length: try bodyLength(length, radix: 10)) }
        guard let coding = codings.first else { return .body(length: 0) }
        guard isVersion11, coding.equals(ignoringCase: "chunked") else {
            throw Failure(reason: "the only supported Transfer-Encoding is 'chunked'")
        }
        return .chunkSize
    }

    /// Parses the length of the body, or of its next chunk.
    private func bodyLength(_ digits: ArraySlice<UInt8>, radix: Int) throws(Failure) -> Int {
        guard let length = digits.number(radix: radix) else {
            throw Failure(reason: "the length of the body is not a number")
        }
        guard length <= bodyBytesMax - request.body.count else {
            throw Failure(
                status: .payloadTooLarge,
                reason: "too large: a body has at most \(bodyBytesMax / 1_024) KiB"
            )
        }
        return length
    }

    /// Moves `length` bytes to the body. Returns `false` if they have not all arrived yet.
    private mutating func readBody(_ length: Int) -> Bool {
        guard input.count - start >= length else { return false }
        request.body += input[start..<start + length]
        start += length
        searched = start
        return true
    }

    /// Whether the bytes are visible ASCII, as a method or the name of a field must be.
    private static func isToken(_ bytes: ArraySlice<UInt8>) -> Bool {
        !bytes.isEmpty && bytes.allSatisfy { 0x21...0x7e ~= $0 }
    }

    private static let versions = ["HTTP/1.1", "HTTP/1.0"].map { ArraySlice($0.utf8) }
    private static let longRequestLine = largeHead("the request line exceeds \(headLimit)")
    private static let longHead = largeHead("the request line and the headers exceed \(headLimit)")
    private static let manyFields = largeHead("the headers exceed \(Limits.httpFieldsMax) fields")
    private static let longTrailers = largeHead("the trailer fields exceed \(headLimit)")
    private static let longChunk = Failure(reason: "a chunk exceeds its size")
    private static let longChunkLine = Failure(
        status: .payloadTooLarge,
        reason: "too large: the line with a chunk's size and extensions has at most "
            + "\(Limits.httpChunkLineBytesMax / 1_024) KiB"
    )

    private static let headLimit = "\(Limits.httpHeadBytesMax / 1_024) KiB"

    private static func largeHead(_ reason: String) -> Failure {
        Failure(status: .headersTooLarge, reason: reason)
    }
}
