// Writes the reply of a command as JSON. `expires-at` becomes `expires_at`, and a byte string that
// is not UTF-8 becomes `{"base64": "..."}`. Every validation passes here, so it writes bytes
// directly instead of building a `JSON` value.

import Bytes
import HoldfastWire

struct JSONOutput {
    private(set) var bytes: [UInt8] = []

    init() { bytes.reserveCapacity(384) }

    mutating func write(_ value: RESPValue) {
        switch value {
        case .bulk(let text): write(bytes: text)
        case .integer(let number):
            withUnsafeTemporaryAllocation(byteCount: DecimalText.byteCountMax, alignment: 1) {
                text in
                let count = DecimalText.write(number, to: text)
                bytes += UnsafeRawBufferPointer(rebasing: text[..<count])
            }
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
            for pair in pairs { write(pair) }
            close("}")
        default: write(raw: "null")
        }
    }

    private mutating func write(_ pair: RESPPair) {
        put("\"")
        let start = bytes.count
        pair.appendKey(to: &bytes)
        for index in start..<bytes.count where bytes[index] == UInt8(ascii: "-") {
            bytes[index] = UInt8(ascii: "_")
        }
        put("\"")
        put(":")
        switch pair.value {
        case .map(let fields) where pair.hasKey("fields"): write(fields: fields)
        // RESP2 has no Booleans.
        case .integer(1) where pair.hasKey("rotate") || pair.hasKey("refresh"): write(raw: "true")
        default: write(pair.value)
        }
        put(",")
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
        bytes += #"{"base64":"\#(Base64URL.encodeStandard(text))"}"#.utf8
    }

    /// Writes a quoted text. Returns `false`, and writes nothing, if the bytes are not UTF-8.
    private mutating func write(text: ArraySlice<UInt8>) -> Bool {
        if text.allSatisfy({ 0x20...0x7e ~= $0 && $0 != 0x22 && $0 != 0x5c }) {
            put("\"")
            bytes.append(contentsOf: text)
            put("\"")
            return true
        }
        guard let string = String(validating: text, as: UTF8.self) else { return false }
        bytes += JSON.quote(string).utf8
        return true
    }

    @inline(__always)
    private mutating func put(_ symbol: Unicode.Scalar) { bytes.append(UInt8(ascii: symbol)) }

    private mutating func write(raw text: StaticString) {
        text.withUTF8Buffer { bytes.append(contentsOf: $0) }
    }

    /// Ends an object or a list, replacing the comma after its last element.
    private mutating func close(_ bracket: Unicode.Scalar) {
        if bytes.last == UInt8(ascii: ",") { bytes.removeLast() }
        put(bracket)
    }
}
