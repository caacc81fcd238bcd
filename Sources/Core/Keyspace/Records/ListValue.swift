// Encodes a list as one value: for each element, its length in four bytes and its bytes.

import Bytes
import HoldfastWire

enum ListValue {
    typealias Elements = [ArraySlice<UInt8>]

    static let lengthBytes = 4

    static func byteCount(of elements: some Sequence<ArraySlice<UInt8>>) -> Int {
        elements.reduce(0) { $0 + lengthBytes + $1.count }
    }

    /// Returns `nil` unless the bytes are a list within the limits.
    static func elements(of value: ArraySlice<UInt8>) -> Elements? {
        var reader = ByteReader(value)
        var elements = Elements()
        repeat {
            guard elements.count < KeyspaceLimits.listElements,
                let length = try? reader.readUInt32(),
                let element = try? reader.readBytes(count: Int(length))
            else { return nil }
            elements.append(element)
        } while !reader.isAtEnd
        return elements
    }

    /// Throws if a list has too many elements, or has grown beyond the call's limit.
    static func encode(_ elements: Elements, for call: Call, oldBytes: Int = 0) throws(ErrorReply)
        -> ArraySlice<UInt8>
    {
        guard elements.count <= KeyspaceLimits.listElements else {
            throw ErrorReply(
                "ERR a list has at most \(KeyspaceLimits.listElements) elements; "
                    + "keep queues elsewhere"
            )
        }
        let bytes = byteCount(of: elements)
        if bytes > oldBytes { try call.check(valueBytes: bytes) }
        var writer = ByteWriter(capacity: bytes)
        for element in elements {
            writer.write(UInt32(element.count))
            writer.write(element)
        }
        return writer.bytes[...]
    }
}
