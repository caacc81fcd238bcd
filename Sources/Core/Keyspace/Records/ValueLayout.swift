// Encodes the records of keys, and of the members of hashes and sets. Each record is one
// allocation, and readers get a slice of it without a copy.
//
//     kind u8 | length of the name u16 | ... | name | value
//
// Between the length and the name there is:
//
//     value               nothing: a string of database 0, as levels 1 and 2 store it
//     any other key       database u8 | version u56
//     member              the record number of its key, u32
//
// Only strings, lists and the fields of hashes have a value.

package enum ValueLayout {
    package static let headerBytesMax = 11
    static let memberHeaderBytes = 7
    static let stampOffset = 3
    /// The version of a `value` record. All others are higher.
    static let firstVersion: UInt64 = 1

    package static func payload(key: ArraySlice<UInt8>, value: ArraySlice<UInt8>) -> [UInt8] {
        payload(.value, 0, key, value)
    }

    /// `middle` is a `stamp`, or the owner of a member.
    static func payload(
        _ kind: RecordKind,
        _ middle: UInt64,
        _ name: ArraySlice<UInt8>,
        _ value: ArraySlice<UInt8>
    ) -> [UInt8] {
        let header = headerBytes(kind.rawValue)
        // The other initializers of `Array` look its type up at run time.
        var bytes = [UInt8](repeatElement(0, count: header + name.count + value.count))
        bytes.withUnsafeMutableBufferPointer { payload in
            payload[0] = kind.rawValue
            payload[1] = UInt8(truncatingIfNeeded: name.count)
            payload[2] = UInt8(truncatingIfNeeded: name.count >> 8)
            for index in stampOffset..<header {
                payload[index] = UInt8(truncatingIfNeeded: middle >> (8 * (index - stampOffset)))
            }
            let start = payload[header...].initialize(fromContentsOf: name)
            _ = payload[start...].initialize(fromContentsOf: value)
        }
        return bytes
    }

    static func stamp(database: UInt8, version: UInt64) -> UInt64 {
        version << 8 | UInt64(database)
    }

    static func database(of payload: [UInt8]) -> UInt8 {
        payload[0] == RecordKind.value.rawValue ? 0 : payload[stampOffset]
    }

    package static func version(of payload: [UInt8]) -> UInt64 {
        payload[0] == RecordKind.value.rawValue ? firstVersion : payload.word(at: stampOffset) >> 8
    }

    static func owner(of member: [UInt8]) -> RecordID {
        (0..<4).reduce(0) { $0 | RecordID(member[stampOffset + $1]) << (8 * $1) }
    }

    /// The name of a key or of a member.
    package static func key(of payload: [UInt8]) -> ArraySlice<UInt8> {
        payload[headerBytes(payload[0])..<valueStart(payload)]
    }

    package static func value(of payload: [UInt8]) -> ArraySlice<UInt8> {
        payload[valueStart(payload)...]
    }

    @inline(__always)
    package static func hasKey(_ payload: [UInt8], _ key: UnsafeRawBufferPointer) -> Bool {
        let (start, end) = (headerBytes(payload[0]), valueStart(payload))
        guard end - start == key.count else { return false }
        return payload.withUnsafeBytes { payload in
            let all = payload.bytes
            return all.extracting(start..<end).isEqual(to: key.bytes)
        }
    }

    /// Whether untrusted bytes, which begin with one of the kinds above, are a valid record.
    package static func isWellFormed(_ payload: [UInt8]) -> Bool {
        guard payload.count >= stampOffset else { return false }
        return valueStart(payload) <= payload.count
            && valueStart(payload) - headerBytes(payload[0]) <= KeyspaceLimits.keyBytes
    }

    @inline(__always)
    private static func headerBytes(_ kind: UInt8) -> Int {
        kind == RecordKind.value.rawValue
            ? 3 : kind == RecordKind.member.rawValue ? memberHeaderBytes : headerBytesMax
    }

    @inline(__always)
    private static func valueStart(_ payload: [UInt8]) -> Int {
        headerBytes(payload[0]) + Int(payload[1]) + Int(payload[2]) << 8
    }
}
