// Encodes and decodes one row of the journal: the data that one `LogStore.store` made durable, for
// all groups. Large batches take several rows.
//
//     1 byte    format version
//     1 byte    flags: bit 0, the body is an LZ4 block
//     16 bytes  chain value of the previous row
//     4 bytes   length of the body before compression
//     ...       body
//     4 bytes   CRC-32C of everything before
//
// The body is the number of parts (`RowPart`), followed by each part:
//
//     u16       group
//     varints   term, vote (0: none), commit
//     1 byte    change of the stored log: 0 none, 1 trimmed, 2 reset; plus 128 if the node is
//               repairing
//     varints   for 1 and 2: term and index of the position after which the log now starts
//     varints   index of the first entry (0: none), number of entries
//     ...       entries: term, kind, payload
//
// A row that will be sealed (encrypted, see `RowSeal`) is not compressed: its length would reveal
// what the entries of two sessions have in common.
//
// `decode` verifies the checksum before it reads any field. `Recovery` then compares the chain
// value with the previous row's hash, before it applies the parts.

import Bytes
import RaftCore

/// One group's part of a row. The fields are applied in declaration order.
struct RowPart: Hashable {
    var group: GroupID
    var hardState: HardState
    var rebase: Rebase?
    /// The entries replace the log from the first one's index on.
    var entries: [Entry]
}

/// A change of the start of a group's log. It is decided when the row is written, because a reader
/// may no longer have the rows before it.
enum Rebase: Hashable {
    /// The log contains the entry at this position: it is removed together with all entries before
    /// it.
    case trimmed(LogPosition)
    /// The whole log is removed and restarts after this position, whatever it contained before.
    /// Relocated logs start with this.
    case reset(LogPosition)

    var base: LogPosition {
        switch self {
        case .trimmed(let position), .reset(let position): position
        }
    }
}

enum RowCodec {
    static let version: UInt8 = 2
    private static let compressedFlag: UInt8 = 1
    private static let repairingFlag: UInt8 = 128
    /// The bytes of the header that hold the length of the body.
    private static let bodyLengthRange = 18..<22
    /// The size of the header and the checksum.
    private static let overheadBytes = 26
    /// The minimum size for compression: below it, LZ4 would save less than a page.
    private static let compressionBytesMin = 4_096

    enum Compression {
        case none
        case wholeRow
    }

    private enum EntryTag: UInt8 {
        case noop = 0
        case command = 1
        case membership = 2
    }

    private enum RebaseTag: UInt8 {
        case none = 0
        case trimmed = 1
        case reset = 2
    }

    // MARK: Writing

    static func encode(
        _ parts: ArraySlice<RowPart>,
        after chain: ChainValue,
        compressing compression: Compression
    ) -> [UInt8] {
        var body = ByteWriter(capacity: 1_024)
        body.writeCount(parts.count)
        for part in parts { write(part, into: &body) }
        var payload = body.bytes[...]
        var flags: UInt8 = 0
        if compression == .wholeRow, payload.count >= compressionBytesMin,
            let compressed = LZ4Block.compress(payload), compressed.count < payload.count
        {
            payload = compressed[...]
            flags = compressedFlag
        }
        var row = ByteWriter(capacity: payload.count + 32)
        row.write(version)
        row.write(flags)
        row.write(chain.high)
        row.write(chain.low)
        row.write(UInt32(body.count))
        row.write(payload)
        row.write(CRC32C.checksum(row.bytes))
        return row.bytes
    }

    private static func write(_ part: RowPart, into body: inout ByteWriter) {
        body.write(part.group.rawValue)
        body.writeVarint(part.hardState.term.rawValue)
        // Node ids start at 1, so 0 means no vote.
        body.writeVarint(part.hardState.vote?.rawValue ?? 0)
        body.writeVarint(part.hardState.commit.rawValue)
        write(part.rebase, isRepairing: part.hardState.isRepairing, into: &body)
        body.writeVarint(part.entries.first?.index.rawValue ?? 0)
        body.writeCount(part.entries.count)
        for entry in part.entries {
            body.writeVarint(entry.term.rawValue)
            switch entry.content {
            case .noop: body.write(EntryTag.noop.rawValue)
            case .command(let payload):
                body.write(EntryTag.command.rawValue)
                body.writeLengthPrefixed(payload)
            case .membership(let membership):
                body.write(EntryTag.membership.rawValue)
                body.writeLengthPrefixed(membership.encoded[...])
            }
        }
    }

    private static func write(
        _ rebase: Rebase?,
        isRepairing: Bool,
        into body: inout ByteWriter
    ) {
        let tag: RebaseTag =
            switch rebase {
            case nil: .none
            case .trimmed: .trimmed
            case .reset: .reset
            }
        body.write(tag.rawValue | (isRepairing ? repairingFlag : 0))
        guard let base = rebase?.base else { return }
        body.writeVarint(base.term.rawValue)
        body.writeVarint(base.index.rawValue)
    }

    // MARK: Reading

    /// Returns the size that a stored row has, or would have, without compression.
    static func expandedBytes(_ blob: [UInt8]) -> Int {
        guard blob.count >= bodyLengthRange.upperBound, blob[0] == version else {
            return blob.count
        }
        let length = blob[bodyLengthRange].reversed().reduce(0) { $0 << 8 | Int($1) }
        return max(blob.count, min(length, Limits.rowBytesMax) + overheadBytes)
    }

    /// Decodes a row. Returns its parts and the chain value that it continues.
    static func decode(_ row: [UInt8]) throws(DecodeError) -> (chain: ChainValue, parts: [RowPart])
    {
        guard row.count >= overheadBytes else { throw .truncated }
        var reader = try ByteReader(checked: row[...])
        let version = try reader.readUInt8()
        guard version == Self.version else { throw .unknownTag(version) }
        let flags = try reader.readUInt8()
        guard flags & ~compressedFlag == 0 else { throw .unknownTag(flags) }
        let chain = ChainValue(high: try reader.readUInt64(), low: try reader.readUInt64())
        let bodyBytes = Int(try reader.readUInt32())
        guard bodyBytes <= Limits.rowBytesMax else { throw .tooLarge(bodyBytes) }
        var payload = reader.readRest()
        if flags & compressedFlag != 0 {
            payload = try LZ4Block.decompress(
                payload,
                originalCount: bodyBytes,
                limit: Limits.rowBytesMax
            )[...]
        }
        guard payload.count == bodyBytes else { throw .invalid("length of a row's body") }
        return (chain, try parts(of: payload))
    }

    private static func parts(of body: ArraySlice<UInt8>) throws(DecodeError) -> [RowPart] {
        var reader = ByteReader(body)
        var parts: [RowPart] = []
        for _ in 0..<(try reader.readCount(limit: Limits.groupsMax)) {
            parts.append(try part(&reader))
        }
        try reader.expectEnd()
        return parts
    }

    private static func part(_ reader: inout ByteReader) throws(DecodeError) -> RowPart {
        let group = GroupID(try reader.readUInt16())
        var hardState = HardState()
        hardState.term = Term(try reader.readVarint())
        let vote = try reader.readVarint()
        hardState.vote = vote == 0 ? nil : NodeID(vote)
        hardState.commit = LogIndex(try reader.readVarint())
        let byte = try reader.readUInt8()
        hardState.isRepairing = byte & repairingFlag != 0
        let rebase = try rebase(byte & ~repairingFlag, &reader)
        let first = try index(&reader)
        let count = try reader.readCount(limit: Limits.rowEntriesMax)
        guard count == 0 || first >= 1 else { throw .invalid("index of a row's first entry") }
        var entries: [Entry] = []
        for offset in 0..<UInt64(count) {
            let term = Term(try reader.readVarint())
            let content = try content(&reader)
            entries.append(Entry(term: term, index: LogIndex(first + offset), content: content))
        }
        return RowPart(group: group, hardState: hardState, rebase: rebase, entries: entries)
    }

    private static func content(_ reader: inout ByteReader) throws(DecodeError) -> Entry.Content {
        guard let tag = EntryTag(rawValue: try reader.readUInt8()) else {
            throw .invalid("kind of an entry")
        }
        switch tag {
        case .noop: return .noop
        case .command:
            return .command(try reader.readLengthPrefixed(limit: Limits.entryBytesMax))
        case .membership:
            let bytes = try reader.readLengthPrefixed(limit: Limits.membershipBytesMax)
            guard let membership = Membership(encoded: bytes) else {
                throw .invalid("membership of an entry")
            }
            return .membership(membership)
        }
    }

    private static func rebase(
        _ byte: UInt8,
        _ reader: inout ByteReader
    ) throws(DecodeError) -> Rebase? {
        guard let tag = RebaseTag(rawValue: byte) else {
            throw .invalid("start of a log")
        }
        guard tag != .none else { return nil }
        let term = Term(try reader.readVarint())
        let base = LogPosition(term: term, index: LogIndex(try index(&reader)))
        return tag == .reset ? .reset(base) : .trimmed(base)
    }

    /// Reads an index, and rejects values large enough to overflow in later additions.
    private static func index(_ reader: inout ByteReader) throws(DecodeError) -> UInt64 {
        let index = try reader.readVarint()
        guard index <= UInt64(Int64.max) else { throw .invalid("index of an entry") }
        return index
    }
}
