// Tests how the bytes of an HTTP connection become requests.

import NIOCore
import SessionAPI
import TestKit
import Testing

@testable import HoldfastServer
@testable import HttpPort

extension HttpParser {
    /// Returns the requests in `pieces`, and the status of the error that ended them, if any.
    static func parse(_ pieces: [[UInt8]]) -> (requests: [HttpRequest], error: HttpStatus?) {
        var parser = HttpParser()
        var requests: [HttpRequest] = []
        do throws(Failure) {
            for piece in pieces {
                parser.feed(ByteBuffer(bytes: piece))
                while let request = try parser.next() { requests.append(request) }
            }
            return (requests, nil)
        } catch {
            return (requests, error.status)
        }
    }
}

extension HttpRequest {
    /// Parses a request with these header lines.
    static func get(_ target: String = "/", _ lines: String...) throws -> HttpRequest {
        let text = (["GET \(target) HTTP/1.1"] + lines + ["", ""]).joined(separator: "\r\n")
        return try #require(HttpParser.parse([Array(text.utf8)]).requests.first)
    }

    fileprivate var summary: [[UInt8]] {
        [Array(method.utf8), Array(path.utf8), Array(query), body, [keepsAlive ? 1 : 0]]
            + headers.fields.flatMap { [Array($0.name), Array($0.value)] }
    }
}

@Suite("The HTTP parser")
struct HttpParserTests {
    private static let pipeline = Array(
        ("GET /a?b=1 HTTP/1.1\r\nHost: h\r\ncookie:  x=1 \r\n\r\n"
            + "POST /b HTTP/1.1\r\nContent-Length: 4\r\n\r\n\r\n\r\n\r\n"
            + "POST /c HTTP/1.1\r\nTransfer-Encoding: Chunked\r\n\r\n"
            + "A;x=y\r\n0123456789\r\n2\r\nab\r\n0\r\nCookie: late\r\n\r\n"
            + "HEAD /d HTTP/1.0\nA:\n\n").utf8
    )

    @Test("reads a pipeline with both kinds of bodies")
    func pipeline() {
        let (requests, error) = HttpParser.parse([Self.pipeline])
        #expect(error == nil)
        #expect(
            requests.map { "\($0.method) \($0.path)" } == [
                "GET /a", "POST /b", "POST /c", "HEAD /d",
            ]
        )
        #expect(
            requests.map(\.body) == ["", "\r\n\r\n", "0123456789ab", ""].map { Array($0.utf8) }
        )
        #expect(requests.map(\.keepsAlive) == [true, true, true, false])
        #expect(requests.map { $0.headers["Cookie"] } == [[ArraySlice("x=1".utf8)], [], [], []])
    }

    @Test("keeps the bytes of a value, whatever their encoding")
    func bytes() {
        let value: [UInt8] = [0xe9, 0x01, 0xcd, 0xbe, 0x7f, 0xff]
        let text = Array("GET /é HTTP/1.1\r\nA: ".utf8) + value + Array("\r\n\r\n".utf8)
        let request = HttpParser.parse([text]).requests.first
        #expect(request?.headers["a"] == [value[...]])
        #expect(request?.path == "/%C3%A9")
    }

    @Test("an absolute URL gives the path, and replaces the field Host")
    func absoluteURL() throws {
        let request = try HttpRequest.get("HTTPS://node:7401/auth/nginx?aal=2", "Host: other")
        #expect(request.path == "/auth/nginx" && request.requiredLevel == 2)
        #expect(request.headers["Host"].first == ArraySlice("node:7401".utf8))
        #expect(try HttpRequest.get("http://node?a").path == "/")
        #expect(try HttpRequest.get("/auth/envoy/http://a/b").path == "/auth/envoy/http://a/b")
    }

    @Test("the field Connection decides whether the connection stays open")
    func connection() throws {
        #expect(try !HttpRequest.get("/", "Connection: TE, CLOSE").keepsAlive)
        let text = "GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n"
        #expect(HttpParser.parse([Array(text.utf8)]).requests.map(\.keepsAlive) == [true])
    }

    @Test(
        "refuses what a proxy might read differently",
        arguments: [
            "Content-Length: 1\r\nContent-Length: 1", "Content-Length: +1", "Content-Length: -0",
            "Content-Length:", "Content-Length: 1a", "Content-Length : 1",
            "Content-Length: 1\r\nTransfer-Encoding: chunked", "Transfer-Encoding: gzip, chunked",
            "Transfer-Encoding: chunked\r\n\r\n1\r\nab", "Transfer-Encoding: chunked\r\n\r\n-1",
            "A: 1\r\n folded: 2", "A: 1\rB: 2", "A: \0", ": 1", "A",
        ]
    )
    func ambiguous(fields: String) {
        let result = HttpParser.parse([Array("POST / HTTP/1.1\r\n\(fields)\r\n\r\n".utf8)])
        #expect(result.requests.isEmpty && result.error == .badRequest)
    }

    @Test("takes the largest headers of browsers, and refuses more before they are complete")
    func limits() {
        func error(_ rest: String) -> HttpStatus? {
            HttpParser.parse([Array("POST / HTTP/1.1\r\n\(rest)".utf8)]).error
        }
        #expect(error("Cookie: " + String(repeating: "a", count: 250_000) + "\r\n\r\n") == nil)
        #expect(error("Cookie: " + String(repeating: "a", count: 270_000)) == .headersTooLarge)
        #expect(error(String(repeating: "a:\n", count: 1_001)) == .headersTooLarge)
        #expect(error("Content-Length: 16385\r\n\r\n") == .payloadTooLarge)
        let chunk = "2000\r\n" + String(repeating: "a", count: 0x2000) + "\r\n"
        #expect(
            error("Transfer-Encoding: chunked\r\n\r\n\(chunk)\(chunk)1\r\n") == .payloadTooLarge
        )
        let blank = HttpParser.parse([[UInt8](repeating: 10, count: 270_000)])
        #expect(blank.error == .headersTooLarge)
    }

    private static let chunked = "POST /v1/a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"

    @Test(
        "takes the largest body however it is chunked, and holds nothing but the body",
        arguments: [
            (1, "1"), (64, "00000040 ;signature=" + String(repeating: "f", count: 64)),
            (4_096, "1000;" + String(repeating: "x", count: 4_000)),
        ]
    )
    func smallChunks(size: Int, line: String) throws {
        let chunk = "\(line)\r\n\(String(repeating: "a", count: size))\r\n"
        let piece = ByteBuffer(string: String(repeating: chunk, count: 4_096 / size))
        var parser = HttpParser()
        parser.feed(ByteBuffer(string: Self.chunked))
        #expect(try parser.next() == nil)
        let head = parser.bufferedBytes
        for count in 1...APILimits.bodyBytes / 4_096 {
            parser.feed(piece)
            try #require(try parser.next() == nil)
            try #require(parser.bufferedBytes == head + count * 4_096)
        }
        parser.feed(ByteBuffer(string: "0\r\n\r\n"))
        #expect(try parser.next()?.body.count == APILimits.bodyBytes)
    }

    @Test("each refusal names the limit that was met")
    func reasons() {
        let long = String(repeating: "a", count: 270_000)
        let (get, chunked) = ("GET / HTTP/1.1\r\n", Self.chunked)
        let cases: [(text: String, status: HttpStatus, reason: String)] = [
            ("GET /" + long, .headersTooLarge, "the request line exceeds 256 KiB"),
            (get + "A: " + long, .headersTooLarge, "the headers exceed 256 KiB"),
            (get + String(repeating: "a:\n", count: 1_001), .headersTooLarge, "1000 fields"),
            (get + "Content-Length: 99999999999999999999\n\n", .payloadTooLarge, "16 KiB"),
            (chunked + "80001\r\n", .payloadTooLarge, "a body has at most 512 KiB"),
            (chunked + "1\na\nfffffffffffffffff\n", .payloadTooLarge, "a body has at most 512 KiB"),
            (chunked + "1;" + long, .payloadTooLarge, "extensions has at most 4 KiB"),
            (chunked + "1\r\n" + long, .badRequest, "a chunk exceeds its size"),
            (chunked + "0\r\nA: " + long, .headersTooLarge, "trailer fields exceed 256 KiB"),
        ]
        for (text, status, reason) in cases {
            var parser = HttpParser()
            parser.feed(ByteBuffer(string: text))
            let failure = #expect(throws: HttpParser.Failure.self) { try parser.next() }
            #expect(failure?.status == status, "\(reason)")
            #expect(failure?.reason.hasSuffix(reason) == true, "\(reason)")
        }
    }

    @Test("damaged input gives the same result, however it is split")
    func splitting() {
        var random = SeededRandom(48)
        var outcomes = Set<String>()
        for _ in 0..<2_000 {
            var bytes = Self.pipeline
            for _ in 0..<random.below(4) {
                let index = random.below(bytes.count)
                let other =
                    random.chance(50) ? bytes[random.below(bytes.count)] : UInt8(random.below(256))
                if random.chance(30) { bytes.remove(at: index) } else { bytes[index] = other }
            }
            var pieces: [[UInt8]] = []
            var rest = bytes[...]
            while !rest.isEmpty {
                let piece = rest.prefix(1 + random.below(20))
                pieces.append(Array(piece))
                rest = rest.dropFirst(piece.count)
            }
            let (whole, split) = (HttpParser.parse([bytes]), HttpParser.parse(pieces))
            #expect(whole.requests.map(\.summary) == split.requests.map(\.summary))
            #expect(whole.error == split.error)
            outcomes.insert("\(whole.requests.count) \(whole.error == nil)")
        }
        #expect(outcomes.count >= 6)
    }
}
