// Puts the reply to a SCAN or KEYS together. The old Redis may still have sessions from before the
// move. They are left out, because a client that clears its cache would delete them in Holdfast.
//
// A search for sessions covers both sides. KEYS asks one after the other. SCAN begins in Holdfast,
// and a flag in its cursor then says that it has reached the old Redis.

import HoldfastWire
import Keyspace
import NIOCore

struct Listing {
    /// Above the cursors of both sides, and still exact as a number of JavaScript.
    static let othersFlag: Int64 = 1 << 52

    private let isPage: Bool
    private let isSearch: Bool
    /// The names so far, encoded.
    private var names = ByteBuffer()
    private var count = 0

    /// Removes the flag from the cursor.
    init(_ frame: inout RequestFrame, isSearch: Bool) {
        (isPage, self.isSearch) = (frame.equals(0, "SCAN"), isSearch)
        guard isSearch, let cursor = Self.othersCursor(in: frame) else { return }
        let all = (0..<frame.count).map { $0 == 1 ? Array("\(cursor)".utf8) : frame.bytes($0) }
        frame = RequestFrame(arguments: all)
    }

    var byteCount: Int { names.readableBytes }

    /// Returns `nil` unless the request is a SCAN that has reached the old Redis.
    static func othersCursor(in frame: RequestFrame) -> Int64? {
        guard frame.equals(0, "SCAN"), let cursor = frame.integer(1), cursor >= othersFlag else {
            return nil
        }
        return cursor - othersFlag
    }

    /// Returns the reply for the client; `nil` if the old Redis must get the request too.
    mutating func take(_ reply: ByteBuffer, from side: Side, _ sessions: SessionNames)
        -> ByteBuffer?
    {
        var (rest, line) = (reply, "")
        // The cursor is in the third line.
        for _ in 0..<(isPage ? 3 : 0) {
            let length = rest.readableBytesView.prefix { $0 != UInt8(ascii: "\r") }.count
            line = rest.readString(length: length) ?? ""
            _ = rest.readSlice(length: 2)
        }
        add(&rest) { sessions.contains($0) == (side == .sessions) }
        guard isPage || side == .others else { return nil }
        let isLast = line == "0"
        if isSearch, isLast == (side == .sessions) {
            line = "\((Int64(line) ?? 0) | Self.othersFlag)"
        }
        let cursor = isPage ? "*2\r\n$\(line.utf8.count)\r\n\(line)\r\n" : ""
        var output = ByteBuffer(string: "\(cursor)*\(count)\r\n")
        output.writeImmutableBuffer(names)
        return output
    }

    /// A list of keys has the form of a request.
    private mutating func add(
        _ list: inout ByteBuffer,
        where isKept: (UnsafeRawBufferPointer) -> Bool
    ) {
        var parser = RequestParser(limits: ProxyLimits.listings)
        parser.feed(&list)
        guard case .request(let keys)? = parser.next() else { return }
        for index in 0..<keys.count where keys.withBytes(index, isKept) {
            names.writeString("$\(keys.byteCount(index))\r\n")
            keys.withBytes(index) { _ = names.writeBytes($0) }
            names.writeStaticString("\r\n")
            count += 1
        }
    }
}
