// Encodes replies in the protocol version that the client chose. The writer does not track nesting:
// after opening an aggregate, the caller must write exactly the announced number of elements.
//
// CR or LF in a status or an error would break the framing, so they become spaces.

package import NIOCore

/// Appends replies to its buffer.
package struct ReplyWriter: Sendable {
    /// The encoded replies; the owner may take them whenever a reply is complete.
    package var buffer: ByteBuffer
    /// The protocol version of the replies written from now on.
    package var version: RESPVersion

    package init(buffer: ByteBuffer, version: RESPVersion) {
        self.buffer = buffer
        self.version = version
    }

    // MARK: Scalars

    package mutating func status(_ text: String) { line("+", text) }

    /// Writes an error. `text` is an upper-case code, a space and a message.
    package mutating func error(_ text: String) { line("-", text) }

    package mutating func integer(_ value: Int64) { buffer.writeRESPLine(":", value) }

    package mutating func bulk(_ bytes: ArraySlice<UInt8>) { buffer.writeRESPBulk(bytes) }

    package mutating func bulk(_ bytes: [UInt8]) { buffer.writeRESPBulk(bytes) }

    /// Writes a string that is known at compile time.
    package mutating func bulk(_ text: StaticString) { buffer.writeRESPBulk(Self.utf8(text)) }

    /// Writes a string. Literals use the overload for `StaticString`.
    @_disfavoredOverload
    package mutating func bulk(_ text: String) { buffer.writeRESPBulk(text.utf8) }

    package mutating func null() {
        buffer.writeStaticString(version == .three ? "_\r\n" : "$-1\r\n")
    }

    /// Writes a Boolean; in RESP2 as 1 or 0.
    package mutating func boolean(_ value: Bool) {
        guard version == .three else { return integer(value ? 1 : 0) }
        buffer.writeStaticString(value ? "#t\r\n" : "#f\r\n")
    }

    // MARK: Aggregates

    /// Opens an array: write its `count` elements next.
    package mutating func array(_ count: Int) { buffer.writeRESPLine("*", Int64(count)) }

    /// Opens a map: write `pairs` keys and values next. In RESP2 it is an array of both.
    package mutating func map(_ pairs: Int) {
        guard version == .three else { return array(pairs * 2) }
        buffer.writeRESPLine("%", Int64(pairs))
    }

    /// Opens a set: write its `count` elements next. In RESP2 it is an array.
    package mutating func set(_ count: Int) {
        guard version == .three else { return array(count) }
        buffer.writeRESPLine("~", Int64(count))
    }

    /// Opens a push: write its `count` elements next. In RESP2 it is an array.
    package mutating func push(_ count: Int) {
        guard version == .three else { return array(count) }
        buffer.writeRESPLine(">", Int64(count))
    }

    /// Writes a key of an open map, and a number or null as its value.
    package mutating func pair(_ key: StaticString, _ value: Int64?) {
        guard let value else {
            bulk(key)
            return null()
        }
        let key = Self.utf8(key)
        let bytesMax = RESPWriter.bulkBytesMax(key.count) + RESPWriter.lineBytesMax
        buffer.writeRESP(bytesMax: bytesMax) { writer in
            writer.bulk(key)
            writer.line(":", value)
        }
    }

    /// Writes a key of an open map, and a byte string as its value.
    package mutating func pair(_ key: StaticString, _ value: ArraySlice<UInt8>) {
        let key = Self.utf8(key)
        let bytesMax = RESPWriter.bulkBytesMax(key.count) + RESPWriter.bulkBytesMax(value.count)
        buffer.writeRESP(bytesMax: bytesMax) { writer in
            writer.bulk(key)
            writer.bulk(value)
        }
    }

    private static func utf8(_ text: StaticString) -> UnsafeBufferPointer<UInt8> {
        UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    }

    // MARK: Values

    /// Writes a value with all its elements. The recursion is limited by the depth limit of the
    /// parser.
    package mutating func value(_ value: RESPValue) {
        switch value {
        case .status(let text): status(text)
        case .error(let text): error(text)
        case .integer(let number): integer(number)
        case .bulk(let bytes): bulk(bytes)
        case .null: null()
        case .nullArray: version == .three ? null() : array(-1)
        case .boolean(let flag): boolean(flag)
        case .array(let elements):
            array(elements.count)
            for element in elements { self.value(element) }
        case .set(let elements):
            set(elements.count)
            for element in elements { self.value(element) }
        case .push(let elements):
            push(elements.count)
            for element in elements { self.value(element) }
        case .map(let pairs):
            map(pairs.count)
            for index in pairs.indices { entry(index, of: pairs) }
        }
    }

    /// Takes an index, because a copy of a pair costs as much as its encoding.
    @inline(__always)
    private mutating func entry(_ index: Int, of pairs: [RESPPair]) {
        if let name = pairs[index].name {
            if let number = pairs[index].integer { return pair(name, number) }
            if let bytes = pairs[index].string { return pair(name, bytes) }
            bulk(name)
        } else {
            value(pairs[index].key)
        }
        value(pairs[index].value)
    }

    private mutating func line(_ type: Unicode.Scalar, _ text: String) {
        var text = text
        text.withUTF8 { text in buffer.writeRESP(bytesMax: text.count + 3) { $0.line(type, text) } }
    }
}
