// Encodes a plain value: kind (1), length of the key (2), key, value. Each record is one
// allocation, and readers get a slice of it without a copy.

package enum ValueLayout {
    package static let headerBytes = 3

    package static func payload(key: ArraySlice<UInt8>, value: ArraySlice<UInt8>) -> [UInt8] {
        let keyLength = UInt16(truncatingIfNeeded: key.count)
        var payload: [UInt8] = []
        payload.reserveCapacity(headerBytes + key.count + value.count)
        payload.append(RecordKind.value.rawValue)
        payload.append(UInt8(truncatingIfNeeded: keyLength))
        payload.append(UInt8(truncatingIfNeeded: keyLength >> 8))
        payload.append(contentsOf: key)
        payload.append(contentsOf: value)
        return payload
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
