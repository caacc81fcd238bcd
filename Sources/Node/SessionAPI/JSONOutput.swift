// Writes the reply of a command as JSON. `expires-at` becomes `expires_at`, and a byte string that
// is not UTF-8 becomes `{"base64": "..."}`. Every validation passes here, so it writes bytes
// directly instead of building a `JSON` value.

import Bytes
import FoundationEssentials
import HoldfastWire

struct JSONOutput {
    private var storage = [UInt8](repeatElement(0, count: 384))
    /// The number of written bytes. Appending to an array costs more than a short element.
    private var end = 0

    mutating func finish() -> [UInt8] {
        storage.removeLast(storage.count - end)
        return storage
    }

    mutating func write(_ value: RESPValue) {
        switch value {
        case .bulk(let text): write(bytes: text)
        case .integer(let number): write(number: number)
        case .boolean(let flag): write(raw: flag ? "true" : "false")
        case .array(let values):
            put("[")
            for value in values {
                write(value)
                put(",")
            }
            close("]")
        case .map(let pairs):
            put("{")
            for index in pairs.indices { write(index, of: pairs) }
            close("}")
        default: write(raw: "null")
        }
    }

    /// Takes an index, because a copy of a pair costs as much as its encoding.
    private mutating func write(_ index: Int, of pairs: [RESPPair]) {
        if let name = pairs[index].name {
            name.withUTF8Buffer { write(key: $0) }
        } else if case .bulk(let name) = pairs[index].key {
            name.withUnsafeBufferPointer { write(key: $0) }
        } else {
            write(raw: "\"\":")
        }
        if case .integer(let number) = pairs[index].value {
            // RESP2 has no Booleans.
            let isFlag =
                number == 1 && (pairs[index].hasKey("rotate") || pairs[index].hasKey("refresh"))
            if isFlag { write(raw: "true") } else { write(number: number) }
        } else if case .map(let fields) = pairs[index].value, pairs[index].hasKey("fields") {
            write(fields: fields)
        } else {
            write(pairs[index].value)
        }
        put(",")
    }

    private mutating func write(key: UnsafeBufferPointer<UInt8>) {
        write(atMost: key.count + 3) { free in
            free[0] = UInt8(ascii: "\"")
            for index in key.indices {
                free[index + 1] = key[index] == UInt8(ascii: "-") ? UInt8(ascii: "_") : key[index]
            }
            (free[key.count + 1], free[key.count + 2]) = (UInt8(ascii: "\""), UInt8(ascii: ":"))
            return key.count + 3
        }
    }

    private mutating func write(number: Int64) {
        write(atMost: DecimalText.byteCountMax) { DecimalText.write(number, to: $0) }
    }

    /// Writes an object. A name that is not UTF-8 cannot be its key, so such fields follow it.
    private mutating func write(fields: [RESPPair]) {
        var others: [RESPValue] = []
        put("{")
        for field in fields {
            guard case .bulk(let name) = field.key, write(text: name) else {
                others.append(.map([.init("name", field.key), .init("value", field.value)]))
                continue
            }
            put(":")
            write(field.value)
            put(",")
        }
        close("}")
        guard !others.isEmpty else { return }
        write(raw: #","other_fields":"#)
        write(.array(others))
    }

    private mutating func write(bytes text: ArraySlice<UInt8>) {
        guard !write(text: text) else { return }
        append(#"{"base64":"\#(Data(text).base64EncodedString())"}"#.utf8)
    }

    /// Writes a quoted text. Returns `false`, and writes nothing, if the bytes are not UTF-8.
    private mutating func write(text: ArraySlice<UInt8>) -> Bool {
        if text.allSatisfy({ 0x20...0x7e ~= $0 && $0 != 0x22 && $0 != 0x5c }) {
            put("\"")
            append(text)
            put("\"")
            return true
        }
        guard let string = String(validating: text, as: UTF8.self) else { return false }
        append(JSON.quote(string).utf8)
        return true
    }

    @inline(__always)
    private mutating func put(_ symbol: Unicode.Scalar) {
        append(CollectionOfOne(UInt8(ascii: symbol)))
    }

    private mutating func write(raw text: StaticString) {
        text.withUTF8Buffer { append($0) }
    }

    private mutating func append(_ bytes: some Collection<UInt8>) {
        write(atMost: bytes.count) { free in
            free.copyBytes(from: bytes)
            return bytes.count
        }
    }

    /// Lets `body` write up to `count` bytes, and return their number.
    @inline(__always)
    private mutating func write(atMost count: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        if storage.count - end < count { storage += repeatElement(0, count: count + 256) }
        let free = end..<end + count
        end += storage.withUnsafeMutableBytes { body(.init(rebasing: $0[free])) }
    }

    /// Ends an object or a list, replacing the comma after its last element.
    private mutating func close(_ bracket: Unicode.Scalar) {
        if storage[end - 1] == UInt8(ascii: ",") { end -= 1 }
        put(bracket)
    }
}
