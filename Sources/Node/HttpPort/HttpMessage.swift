// The requests and replies of the HTTP port. Header fields and the query stay bytes: as a `String`,
// U+037E would equal `;`, and text that is not UTF-8 would be repaired.

import HoldfastWire
import NIOCore
import NodeBasics
import RaftCore

/// A request with its whole body.
package struct HttpRequest: Sendable {
    /// A token, and so ASCII.
    var method = "GET"
    /// The path without the query. Bytes other than ASCII are percent-encoded.
    var path: String
    /// The name in a path `/apps/NAME/...`, which `path` then lacks.
    var application: String?
    var query: ArraySlice<UInt8> = []
    var headers = HttpHeaders()
    /// The size of the request line and the headers as they were sent.
    var headBytes = 0
    var body: [UInt8] = []
    /// Whether the client allows further requests on the connection.
    var keepsAlive = true
    var address = ""
    /// Whether the client is on the node's own host.
    var isLocal = false
    package var caller: Caller?
    /// When its connection got a turn for it.
    var servedAt = Instant.distantFuture

    /// The memory that the request holds. A field costs about 128 bytes beyond its text.
    var byteCount: Int { headBytes + body.count + 128 * headers.fields.count }

    /// Whether the request must not be examined on an event loop (`LargeWork`).
    var isLarge: Bool { byteCount > Limits.httpRequestBytesOnLoop }

    /// The same after its login. Thousands of requests can wait for one slow password check, and
    /// would all continue at once, outside their turns.
    var mustLeaveLoop: Bool {
        isLarge || MonotonicClock.now().microseconds(since: servedAt) > Limits.servingMicroseconds
    }

    /// Returns the values of a parameter of the query, in any letter case and not decoded.
    func parameters(_ name: StaticString) -> [ArraySlice<UInt8>] {
        query.split(separator: UInt8(ascii: "&")).compactMap { parameter in
            let (key, value) = parameter.cut(at: "=") ?? (parameter, [])
            return key.equals(ignoringCase: name) ? value : nil
        }
    }
}

struct HttpHeaders: Sendable {
    private(set) var fields: [(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>)] = []
    /// A bit for the length of each name, modulo 64: most fields that are asked for are absent.
    private var nameLengths: UInt64 = 0

    mutating func append(_ name: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) {
        if fields.isEmpty { fields.reserveCapacity(8) }
        nameLengths |= 1 &<< UInt64(name.count)
        fields.append((name, value))
    }

    mutating func prepend(_ name: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) {
        append(name, value)
        fields.insert(fields.removeLast(), at: 0)
    }

    /// The values of all fields with this name.
    subscript(name: StaticString) -> [ArraySlice<UInt8>] {
        guard nameLengths & 1 &<< UInt64(name.utf8CodeUnitCount) != 0 else { return [] }
        var values: [ArraySlice<UInt8>] = []
        for index in fields.indices where fields[index].name.count == name.utf8CodeUnitCount {
            if fields[index].name.equals(ignoringCase: name) { values.append(fields[index].value) }
        }
        return values
    }

    /// Returns the last field with this name, which must be in lowercase.
    func last(_ name: String) -> ArraySlice<UInt8>? {
        fields.last { field in
            field.name.elementsEqual(name.utf8) { (0x41...0x5a ~= $0 ? $0 | 0x20 : $0) == $1 }
        }?.value
    }

    /// Returns the elements of the comma-separated lists in all fields with this name.
    func elements(of name: StaticString) -> [ArraySlice<UInt8>] {
        self[name].flatMap { $0.split(separator: UInt8(ascii: ",")) }
            .map(\.trimmed).filter { !$0.isEmpty }
    }
}

enum HttpStatus: Int, CaseIterable, Sendable {
    case ok = 200
    case badRequest = 400
    case unauthorized = 401
    case forbidden = 403
    case notFound = 404
    case methodNotAllowed = 405
    case conflict = 409
    case payloadTooLarge = 413
    case unsupportedType = 415
    case tooManyRequests = 429
    case headersTooLarge = 431
    case serviceUnavailable = 503

    var line: StaticString {
        switch self {
        case .ok: "HTTP/1.1 200 OK"
        case .badRequest: "HTTP/1.1 400 Bad Request"
        case .unauthorized: "HTTP/1.1 401 Unauthorized"
        case .forbidden: "HTTP/1.1 403 Forbidden"
        case .notFound: "HTTP/1.1 404 Not Found"
        case .methodNotAllowed: "HTTP/1.1 405 Method Not Allowed"
        case .conflict: "HTTP/1.1 409 Conflict"
        case .unsupportedType: "HTTP/1.1 415 Unsupported Media Type"
        case .payloadTooLarge: "HTTP/1.1 413 Payload Too Large"
        case .tooManyRequests: "HTTP/1.1 429 Too Many Requests"
        case .headersTooLarge: "HTTP/1.1 431 Request Header Fields Too Large"
        case .serviceUnavailable: "HTTP/1.1 503 Service Unavailable"
        }
    }
}

struct HttpReply: Sendable {
    var status = HttpStatus.ok
    var type: String
    /// The values must not contain line ends: text from outside is percent-encoded first.
    var headers: [(String, String)] = []
    var body: ByteBuffer
    var reservation: ReplyReservation?

    init(_ text: String, type: String = "text/plain; charset=utf-8") {
        self.init(type: type, body: ByteBuffer(string: text))
    }

    init(type: String, body: ByteBuffer) { (self.type, self.body) = (type, body) }

    init(bytes: [UInt8], type: String) { self.init(type: type, body: ByteBuffer(bytes: bytes)) }

    init(_ status: HttpStatus, _ line: String, headers: [(String, String)] = []) {
        self.init(line + "\n")
        (self.status, self.headers) = (status, headers)
    }

    /// The text of such a reply, without its line end.
    var line: String { String(String(buffer: body).dropLast()) }

    /// Returns the bytes to send. The reply to HEAD has no body.
    func encoded(keepsAlive: Bool, hasBody: Bool) -> ByteBuffer {
        let headBytesMax = headers.reduce(304 + type.utf8.count) {
            $0 + $1.0.utf8.count + $1.1.utf8.count + 4
        }
        var bytes = ByteBufferAllocator().buffer(
            capacity: headBytesMax + (hasBody ? body.readableBytes : 0)
        )
        // One write for the head: each write to a buffer checks its ownership and capacity.
        bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: headBytesMax) { all in
            var end = 0
            func write(bytes: UnsafeBufferPointer<UInt8>) {
                precondition(all.count - end >= bytes.count)
                UnsafeMutableRawBufferPointer(rebasing: all[end...]).copyMemory(from: .init(bytes))
                end += bytes.count
            }
            func write(_ text: StaticString) { text.withUTF8Buffer { write(bytes: $0) } }
            func write(text: consuming String) { text.withUTF8 { write(bytes: $0) } }
            write(status.line)
            write("\r\nContent-Type: ")
            write(text: type)
            write("\r\nContent-Length: ")
            end += DecimalText.write(Int64(body.readableBytes), to: .init(rebasing: all[end...]))
            write("\r\nDate: ")
            write(text: HttpDate.now)
            write("\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff")
            for (name, value) in headers {
                write("\r\n")
                write(text: name)
                write(": ")
                write(text: value)
            }
            // A client of HTTP/1.0 keeps the connection only if the reply says so.
            write(
                keepsAlive ? "\r\nConnection: keep-alive\r\n\r\n" : "\r\nConnection: close\r\n\r\n"
            )
            return end
        }
        if hasBody { bytes.writeImmutableBuffer(body) }
        return bytes
    }
}

extension ArraySlice<UInt8> {
    /// The bytes without spaces and tabs at both ends.
    var trimmed: Self {
        var (start, end) = (startIndex, endIndex)
        while start < end, self[start] == 0x20 || self[start] == 0x09 { start += 1 }
        while start < end, self[end - 1] == 0x20 || self[end - 1] == 0x09 { end -= 1 }
        return self[start..<end]
    }

    var unquoted: Self {
        count > 1 && first == UInt8(ascii: "\"") && last == first ? dropFirst().dropLast() : self
    }

    /// Whether `word` is in this comma-separated list, in any letter case. The parser asks on the
    /// event loop, so the list is not split.
    func hasElement(_ word: StaticString) -> Bool {
        var start = startIndex
        for end in startIndex...endIndex where end == endIndex || self[end] == UInt8(ascii: ",") {
            if end - start >= word.utf8CodeUnitCount,
                self[start..<end].trimmed.equals(ignoringCase: word)
            {
                return true
            }
            start = end + 1
        }
        return false
    }

    /// Returns the bytes before and after the first `separator`; `nil` if there is none.
    func cut(at separator: Unicode.Scalar) -> (before: Self, after: Self)? {
        firstIndex(of: UInt8(ascii: separator)).map { (self[..<$0], self[($0 + 1)...]) }
    }

    /// Compares with `word`, ignoring the case of ASCII letters.
    func equals(ignoringCase word: StaticString) -> Bool {
        func lowercased(_ byte: UInt8) -> UInt8 { 0x41...0x5a ~= byte ? byte | 0x20 : byte }
        guard count == word.utf8CodeUnitCount else { return false }
        return indices.allSatisfy { index in
            let (byte, other) = (self[index], word.utf8Start[index &- startIndex])
            return byte == other || lowercased(byte) == lowercased(other)
        }
    }

    /// Parses digits; `nil` for anything else, also for a sign. Returns `Int.max` on an overflow,
    /// so that the caller refuses the number for its size.
    func number(radix: Int = 10) -> Int? {
        guard !isEmpty else { return nil }
        var number = 0
        for byte in self {
            let digit =
                switch byte {
                case 0x30...0x39: Int(byte - 0x30)
                case 0x41...0x46, 0x61...0x66: Int(byte & 7) + 9
                default: radix
                }
            guard digit < radix else { return nil }
            number = number > (.max - digit) / radix ? .max : number * radix + digit
        }
        return number
    }

    /// Returns the text with `%XX` for each byte for which `isEncoded` is true. It must be true for
    /// all bytes other than ASCII.
    func percentEncoded(where isEncoded: (UInt8) -> Bool) -> String {
        guard contains(where: isEncoded) else { return String(decoding: self, as: UTF8.self) }
        let digits = Array("0123456789ABCDEF".utf8)
        var text: [UInt8] = []
        for byte in self {
            guard isEncoded(byte) else {
                text.append(byte)
                continue
            }
            text.append(UInt8(ascii: "%"))
            text.append(digits[Int(byte >> 4)])
            text.append(digits[Int(byte & 15)])
        }
        return String(decoding: text, as: UTF8.self)
    }
}
