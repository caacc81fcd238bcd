// Encodes a plain value: kind (1), length of the key (2), key, value. Each record is one
// allocation, and readers get a slice of it without a copy.

package enum ValueLayout {
    package static let headerBytes = 3

    package static func payload(key: ArraySlice<UInt8>, value: ArraySlice<UInt8>) -> [UInt8] {
        let keyLength = UInt16(truncatingIfNeeded: key.count)
        let size = headerBytes + key.count + value.count
        return [UInt8](unsafeUninitializedCapacity: size) { payload, count in
            payload[0] = RecordKind.value.rawValue
            payload[1] = UInt8(truncatingIfNeeded: keyLength)
            payload[2] = UInt8(truncatingIfNeeded: keyLength >> 8)
            let start = payload[headerBytes...].initialize(fromContentsOf: key)
            count = payload[start...].initialize(fromContentsOf: value)
        }
    }

    package static func key(of payload: [UInt8]) -> ArraySlice<UInt8> {
        payload[headerBytes..<valueStart(payload)]
    }

    package static func value(of payload: [UInt8]) -> ArraySlice<UInt8> {
        payload[valueStart(payload)...]
    }

    @inline(__always)
    package static func hasKey(_ payload: [UInt8], _ key: ArraySlice<UInt8>) -> Bool {
        let start = valueStart(payload)
        guard start - headerBytes == key.count else { return false }
        return payload.withUnsafeBytes { payload in
            key.withUnsafeBytes { key in
                let all = payload.bytes
                return all.extracting(headerBytes..<start).isEqual(to: key.bytes)
            }
        }
    }

    /// Whether untrusted bytes are a valid value record.
    package static func isWellFormed(_ payload: [UInt8]) -> Bool {
        guard payload.count >= headerBytes else { return false }
        return valueStart(payload) <= payload.count
            && valueStart(payload) - headerBytes <= KeyspaceLimits.keyBytes
    }

    @inline(__always)
    private static func valueStart(_ payload: [UInt8]) -> Int {
        headerBytes + Int(payload[1]) + Int(payload[2]) << 8
    }
}
