// The fields that several commands and records share in the log and in snapshots. Counts, times and
// durations are varints, byte strings are length-prefixed, and handles, digests and request ids
// have a fixed width. Readers check every length against `Limits` before they allocate.

import Bytes
import Keyspace

extension FieldWriter {
    mutating func write(_ handle: SessionHandle) {
        write(handle.high)
        write(handle.low)
    }

    mutating func write(_ digest: SecretDigest) {
        write(digest.word0)
        write(digest.word1)
        write(digest.word2)
        write(digest.word3)
    }

    mutating func write(_ id: HashedID) {
        write(id.handle)
        write(id.digest)
    }

    mutating func write(_ digest: ShortDigest) {
        write(digest.word0)
        write(digest.word1)
    }

    mutating func write(_ first: FirstToken) {
        write(first.family)
        write(first.token)
    }

    mutating func write(_ seed: Seed) {
        write(seed.high)
        write(seed.low)
    }

    mutating func write(_ client: ClientInfo) {
        writeLengthPrefixed(client.ip)
        writeLengthPrefixed(client.agent)
    }

    mutating func write(names: [ArraySlice<UInt8>]) {
        writeCount(names.count)
        for name in names { writeLengthPrefixed(name) }
    }

    mutating func write(_ request: RequestID?) { write(request?.rawValue ?? 0) }

    mutating func write(_ fields: [SessionField]) {
        writeCount(fields.count)
        for field in fields {
            writeLengthPrefixed(field.name)
            writeLengthPrefixed(field.value)
        }
    }

    mutating func write(_ cap: SubjectCap) {
        switch cap {
        case .unlimited: write(UInt8(0))
        case .rejectAbove(let limit):
            write(UInt8(1))
            writeVarint(UInt64(limit))
        case .evictAbove(let limit):
            write(UInt8(2))
            writeVarint(UInt64(limit))
        }
    }

    mutating func write(_ note: RevocationNote) {
        writeLengthPrefixed(note.reason)
        writeLengthPrefixed(note.actor)
    }

    mutating func write(_ duration: Milliseconds?) {
        writeOptional(duration) { $0.writeVarint($1.count) }
    }

    /// Writes a presence flag, followed by the value if there is one.
    @inline(__always)
    mutating func writeOptional<Value>(
        _ value: Value?,
        _ write: (inout Self, Value) -> Void
    ) {
        self.write(value != nil)
        if let value { write(&self, value) }
    }
}

extension ByteReader {
    /// Reads a count, and that many elements of at least `bytesMin` bytes each.
    mutating func readList<Element>(
        limit: Int,
        bytesMin: Int,
        _ read: (inout ByteReader) throws(DecodeError) -> Element
    ) throws(DecodeError) -> [Element] {
        let count = try readCount(limit: limit)
        guard count * bytesMin <= remaining else { throw .truncated }
        var elements: [Element] = []
        elements.reserveCapacity(count)
        for _ in 0..<count { elements.append(try read(&self)) }
        return elements
    }

    mutating func readHandle() throws(DecodeError) -> SessionHandle {
        try SessionHandle(high: readUInt64(), low: readUInt64())
    }

    mutating func readDigest() throws(DecodeError) -> SecretDigest {
        try SecretDigest(readUInt64(), readUInt64(), readUInt64(), readUInt64())
    }

    mutating func readID() throws(DecodeError) -> HashedID {
        try HashedID(readHandle(), readDigest())
    }

    mutating func readShortDigest() throws(DecodeError) -> ShortDigest {
        ShortDigest(SecretDigest(try readUInt64(), try readUInt64(), 0, 0))
    }

    mutating func readFirstToken() throws(DecodeError) -> FirstToken {
        try FirstToken(family: readShortDigest(), token: readShortDigest())
    }

    mutating func readPlace() throws(DecodeError) -> [UInt8] {
        Array(try readLengthPrefixed(limit: Limits.placeBytes))
    }

    mutating func readSeed() throws(DecodeError) -> Seed {
        Seed(high: try readUInt64(), low: try readUInt64())
    }

    mutating func readClient() throws(DecodeError) -> ClientInfo {
        let ip = try readLengthPrefixed(limit: Limits.labelBytes)
        return ClientInfo(ip: ip, agent: try readLengthPrefixed(limit: Limits.agentBytes))
    }

    mutating func readOptionalLabel() throws(DecodeError) -> ArraySlice<UInt8>? {
        try readFlag() ? try readLengthPrefixed(limit: Limits.labelBytes) : nil
    }

    mutating func readNames() throws(DecodeError) -> [ArraySlice<UInt8>] {
        try readList(limit: Limits.fields, bytesMin: 1) { reader throws(DecodeError) in
            try reader.readLengthPrefixed(limit: Limits.fieldNameBytes)
        }
    }

    mutating func readFields() throws(DecodeError) -> [SessionField] {
        try readList(limit: Limits.fields, bytesMin: 2) { reader throws(DecodeError) in
            let name = try reader.readLengthPrefixed(limit: Limits.fieldNameBytes)
            return SessionField(
                name: name,
                value: try reader.readLengthPrefixed(limit: Limits.sessionBytes)
            )
        }
    }

    mutating func readRequest() throws(DecodeError) -> RequestID? {
        RequestID(rawValue: try readUInt64())
    }

    mutating func readNote() throws(DecodeError) -> RevocationNote {
        let reason = try readLengthPrefixed(limit: Limits.reasonBytes)
        return RevocationNote(
            reason: reason,
            actor: try readLengthPrefixed(limit: Limits.reasonBytes)
        )
    }

    mutating func readOptionalDuration() throws(DecodeError) -> Milliseconds? {
        try readFlag() ? Milliseconds(try readVarint()) : nil
    }

    mutating func readCap() throws(DecodeError) -> SubjectCap {
        let byte = try readUInt8()
        guard byte != 0 else { return .unlimited }
        guard let limit = UInt32(exactly: try readVarint()) else {
            throw .invalid("session limit exceeds 32 bits")
        }
        switch byte {
        case 1: return .rejectAbove(limit)
        case 2: return .evictAbove(limit)
        default: throw .unknownTag(byte)
        }
    }
}
