// A save of a large string, as the difference from the value that it replaces, its base:
//
//     the call, with only the changed bytes as its value
//     | common beginning varint | common end varint | checksum of the base u64
//
// A replica restores the whole call before it applies it, so nothing else knows about patches.

package import Bytes

package struct Patch: Equatable, Sendable {
    /// A smaller value shares its page of the disk anyway.
    package static let savedBytesMin = 512

    package let call: Call
    private let beginning: Int
    private let end: Int
    private let checksum: UInt64

    /// Returns `nil` if too little is saved, or if the key has no string that outlives `time`.
    package init?(_ save: Call, in keyspace: borrowing Keyspace, until time: MachineTime) {
        guard let position = save.command.savedArgument, let record = keyspace.find(save.key(1)),
            keyspace.records.deadline(record) ?? .latest > time,
            let base = try? keyspace.string(of: record)
        else { return nil }
        let value = save[position]
        (beginning, end) = Self.commonEnds(base.span.bytes, value.span.bytes)
        guard beginning + end >= Self.savedBytesMin else { return nil }
        call = save.replacing(position, with: [value.dropFirst(beginning).dropLast(end)])
        checksum = Self.checksum(of: base)
    }

    /// Returns the whole call; `nil` if the key does not have the base.
    package func restored(in keyspace: borrowing Keyspace) -> Call? {
        guard let position = call.command.savedArgument,
            let base = try? keyspace.string(of: keyspace.find(call.key(1))),
            beginning + end <= base.count, Self.checksum(of: base) == checksum
        else { return nil }
        let parts = [base.prefix(beginning), call[position], base.suffix(end)]
        return call.replacing(position, with: parts)
    }

    private static func checksum(of value: ArraySlice<UInt8>) -> UInt64 {
        value.withUnsafeBytes { DigestFunction.contribution($0) }
    }

    /// Compares whole words. The two lengths overlap in neither value.
    private static func commonEnds(_ old: RawSpan, _ new: RawSpan) -> (Int, Int) {
        let count = min(old.byteCount, new.byteCount)
        var beginning = 0
        var end = 0
        while beginning + 8 <= count, old.word(at: beginning) == new.word(at: beginning) {
            beginning += 8
        }
        while beginning + end + 8 <= count,
            old.word(at: old.byteCount - end - 8) == new.word(at: new.byteCount - end - 8)
        {
            end += 8
        }
        return (beginning, end)
    }

    package func encode(into writer: inout ByteWriter) {
        call.encode(into: &writer)
        writer.writeCount(beginning)
        writer.writeCount(end)
        writer.write(checksum)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        call = try Call(from: &reader)
        guard let position = call.command.savedArgument else { throw .invalid("not a save") }
        let room = max(call.valueBytesMax, KeyspaceLimits.keyBytes) - call[position].count
        beginning = try reader.readCount(limit: room)
        end = try reader.readCount(limit: room - beginning)
        checksum = try reader.readUInt64()
    }
}

extension Keyspace {
    /// Returns the milliseconds that a key has left, if it has this value; -1 if it has no timeout.
    /// Returns `nil` during an import, which must learn of each save.
    package func timeToLive(of key: DatabaseKey, holding value: ArraySlice<UInt8>, now: MachineTime)
        -> Int64?
    {
        guard !isImporting(key.database), let record = find(key),
            let stored = try? string(of: record),
            stored.span.bytes.isEqual(to: value.span.bytes)
        else { return nil }
        return records.deadline(record).map { Int64($0.duration(since: now).count) } ?? -1
    }

    /// Removes the key of a patch that lacks its base: the save has overwritten its value, and may
    /// have been a logout. It leaves no mark, so the next whole save takes effect.
    package mutating func removeOutdatedValue(of patch: Patch) {
        if let record = find(patch.call.key(1)) { delete(record) }
    }
}
