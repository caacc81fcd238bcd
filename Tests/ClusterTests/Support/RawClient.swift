// A client that sends exactly the given bytes, for input that no client library would send.

import Foundation

/// One blocking TCP connection to the loopback.
final class RawClient {
    private let handle: Int32
    /// Received bytes; those from `start` on were not read yet.
    private var buffer: [UInt8] = []
    private var start = 0

    /// `seconds` limits each wait for the other end. The default only ends a test that hangs.
    init(port: Int, seconds: Int = 120) throws {
        // No node that is started meanwhile may inherit the socket.
        handle = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        // A missing reply must fail the test, not block it forever.
        var patience = timeval(tv_sec: seconds, tv_usec: 0)
        let size = socklen_t(MemoryLayout<timeval>.size)
        setsockopt(handle, SOL_SOCKET, SO_RCVTIMEO, &patience, size)
        setsockopt(handle, SOL_SOCKET, SO_SNDTIMEO, &patience, size)
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
                connect(handle, generic, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard result == 0 else { throw ProcessFailure(description: "nobody listens on \(port)") }
    }

    deinit { close(handle) }

    /// Sends all bytes. Returns `false` if the other end has closed.
    @discardableResult
    func send(_ bytes: [UInt8]) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                Foundation.send(handle, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { return false }
            rest = rest.dropFirst(count)
        }
        return true
    }

    /// Sends all bytes, unless the other end accepts none for as long as `patience`.
    func send(_ bytes: [UInt8], atMost patience: Duration) -> Bool {
        var limit = timeval(tv_sec: Int(patience.components.seconds), tv_usec: 0)
        setsockopt(handle, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        return send(bytes)
    }

    @discardableResult
    func send(_ text: String) -> Bool { send(Array(text.utf8)) }

    /// Sends a command as an array of bulk strings.
    @discardableResult
    func send(command words: [String]) -> Bool {
        var text = "*\(words.count)\r\n"
        for word in words { text += "$\(word.utf8.count)\r\n\(word)\r\n" }
        return send(text)
    }

    /// Sets a key, and returns the reply. Makes up to five attempts while the reply is UNAVAILABLE:
    /// a forwarded write fails if the leader stalls, and it is safe to set the same value again.
    func set(_ key: String, to value: String) -> String? {
        var reply: String?
        for _ in 0..<5 {
            send(command: ["SET", key, value])
            reply = line()
            guard reply?.hasPrefix("-UNAVAILABLE") == true else { break }
        }
        return reply
    }

    /// Closes the sending side; what the other end sends can still be read.
    func finishSending() { shutdown(handle, Int32(SHUT_WR)) }

    /// Returns the text up to the next CR LF; `nil` if the connection ended before that.
    func line() -> String? {
        var bytes: [UInt8] = []
        while let byte = byte() {
            if byte == UInt8(ascii: "\n"), bytes.last == UInt8(ascii: "\r") {
                return String(decoding: bytes.dropLast(), as: UTF8.self)
            }
            bytes.append(byte)
        }
        return nil
    }

    /// Returns the text of a bulk reply; `nil` if there is another reply, or none.
    func bulk() -> String? {
        guard let head = line(), head.hasPrefix("$"), head != "$-1" else { return nil }
        return line()
    }

    /// Returns the text of a bulk reply, also with several lines; `nil` if there is another reply,
    /// or none.
    func text() -> String? {
        guard let head = line(), head.hasPrefix("$"), let count = Int(head.dropFirst()), count >= 0
        else { return nil }
        var bytes: [UInt8] = []
        while bytes.count < count + 2 {
            guard let byte = byte() else { return nil }
            bytes.append(byte)
        }
        return String(decoding: bytes.dropLast(2), as: UTF8.self)
    }

    /// Sends a command, and returns the strings, numbers and errors of its reply in RESP2. A null
    /// is `nil`.
    @discardableResult
    func ask(_ words: [String]) throws -> [String] {
        send(command: words)
        return try reply()
    }

    @discardableResult
    func ask(_ line: String) throws -> [String] {
        try ask(line.split(separator: " ").map(String.init))
    }

    func reply() throws -> [String] { try nestedReply().texts }

    enum Reply: Equatable {
        case null
        /// A string, a number, or an error with its minus sign.
        case text(String)
        case list([Reply])

        var texts: [String] {
            switch self {
            case .null: ["nil"]
            case .text(let text): [text]
            case .list(let items): items.flatMap(\.texts)
            }
        }
    }

    func nestedReply() throws -> Reply {
        guard let head = line() else { throw ProcessFailure(description: "no reply") }
        guard "$*".contains(head.prefix(1)), let count = Int(head.dropFirst()) else {
            return .text(head.hasPrefix("-") ? head : String(head.dropFirst()))
        }
        guard count >= 0 else { return .null }
        if head.hasPrefix("*") { return .list(try (0..<count).map { _ in try nestedReply() }) }
        return .text(
            String(decoding: (0..<count + 2).compactMap { _ in byte() }.dropLast(2), as: UTF8.self)
        )
    }

    /// Whether there are received bytes that were not read.
    var hasBytes: Bool {
        var byte: UInt8 = 0
        return start < buffer.count || recv(handle, &byte, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) > 0
    }

    /// Whether the other end has closed. Waits for that.
    func isClosed() -> Bool {
        while byte() != nil {}
        return errno == 0 || errno == ECONNRESET
    }

    private func byte() -> UInt8? {
        if start == buffer.count, !fill() { return nil }
        defer { start += 1 }
        return buffer[start]
    }

    /// Returns everything until the other end closes.
    func all() -> String {
        var bytes: [UInt8] = []
        while let byte = byte() { bytes.append(byte) }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func fill() -> Bool {
        errno = 0
        start = 0
        buffer = [UInt8](unsafeUninitializedCapacity: 64 * 1024) { storage, count in
            count = max(recv(handle, storage.baseAddress, storage.count, 0), 0)
        }
        return !buffer.isEmpty
    }
}
