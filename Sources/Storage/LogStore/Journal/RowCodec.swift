// Encodes and decodes the rows of the journal, the SQLite table that holds the Raft logs of all
// groups. A row holds changes to the hard state and the log of one or more groups. A large write is
// split over several rows. Fixed-size numbers are little-endian.
//
//     1 byte    format version
//     1 byte    flags: bit 0, the body is an LZ4 block; bit 1, see `chainValue`
//     16 bytes  hash of the previous row (its "chain value", see `ChainHash`)
//     4 bytes   length of the body before compression
//     ...       body
//     4 bytes   CRC-32C of everything before
//
// The body is the number of parts (`RowPart`) as a varint, followed by each part:
//
//     u16       group
//     varints   term, vote (0: none), commit
//     1 byte    bits 0 to 6: how the log's start moves (`Rebase`): 0 not at all, 1 trimmed, 2 reset
//               bit 7: the log may lack acknowledged entries (`HardState.isRepairing`)
//     varints   if trimmed or reset: term and index of the position after which the log now starts
//     varints   index of the first entry (0: none), number of entries
//     ...       each entry: term (varint), `EntryTag` (1 byte), length and payload unless a no-op
//
// A row that will be sealed (encrypted, see `RowSeal`) is not compressed: repeated bytes shrink
// a row, so its length would reveal whether one session's data matches another's.
//
// `decode` verifies the checksum before it reads any field. `Recovery` then compares the chain
// value with the previous row's hash, before it applies the parts.

import Bytes
import RaftCore

/// One group's changes in a row. Recovery sets `hardState`, applies `rebase`, then adds `entries`.
struct RowPart: Hashable {
    var group: GroupID
    var hardState: HardState
    var rebase: Rebase?
    /// The entries to append. Stored entries at or after the first one's index are removed first.
    var entries: [Entry]
}

/// Moves the start of a group's log. The row records whether the log was trimmed or reset: recovery
/// could not work that out, because the earlier rows may have been deleted.
enum Rebase: Hashable {
    /// Removes the entries up to and including this position, which is in the log.
    case trimmed(LogPosition)
    /// Removes all entries; the log restarts after this position. The cleaner also uses this when
    /// it rewrites a group's log at the end of the journal (`LogStore+Cleaning`).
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
    private static let briefChainFlag: UInt8 = 2
    private static let repairingFlag: UInt8 = 128
    /// The bytes of the header that hold the length of the body.
    private static let bodyLengthRange = 18..<22
    /// The size of the header and the checksum.
    private static let overheadBytes = 26
    /// Smaller bodies are not compressed: that could not save a whole page of the database.
    private static let compressionBytesMin = 4_096

    enum Compression {
        case none
        case lz4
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
        compressing compression: Compression,
        hasBriefChain: Bool = false
    ) -> [UInt8] {
        let capacity = parts.reduce(1_024) { $0 + $1.weight }
        var row = header(flags: hasBriefChain ? briefChainFlag : 0, chain, capacity: capacity)
        let bodyStart = row.count
        row.writeCount(parts.count)
        for part in parts { write(part, into: &row) }
        let bodyBytes = row.count - bodyStart
        if compression == .lz4, bodyBytes >= compressionBytesMin,
            let compressed = LZ4Block.compress(row.bytes[bodyStart...]),
            compressed.count < bodyBytes
        {
            row = header(flags: compressedFlag, chain, capacity: compressed.count + overheadBytes)
            row.write(compressed)
        }
        row.overwrite(UInt32(bodyBytes), at: bodyLengthRange.lowerBound)
        row.write(CRC32C.checksum(row.bytes))
        return row.bytes
    }

    /// Returns the hash that the next row has in its header. In a brief chain, the row's checksum
    /// stands for its body.
    static func chainValue(of row: [UInt8]) -> ChainValue {
        let isBrief = row[1] & briefChainFlag != 0
        return ChainHash.value(
            of: isBrief ? row[..<bodyLengthRange.upperBound] + row.suffix(4) : row[...]
        )
    }

    /// Starts a row, with a placeholder for the length of its body.
    private static func header(flags: UInt8, _ chain: ChainValue, capacity: Int) -> ByteWriter {
        var row = ByteWriter(capacity: capacity)
        row.write(version)
        row.write(flags)
        row.write(chain.high)
        row.write(chain.low)
        row.write(UInt32(0))
        return row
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

    /// Returns the size of a stored row with its body uncompressed, from the length in its header
    /// (little-endian). The header is not verified here, so the length is capped at
    /// `Limits.rowBytesMax`. Returns the stored size if the row is encrypted or too short.
    static func uncompressedSize(_ blob: [UInt8]) -> Int {
        guard blob.count >= bodyLengthRange.upperBound, blob[0] == version else {
            return blob.count
        }
        let length = blob[bodyLengthRange].reversed().reduce(0) { $0 << 8 | Int($1) }
        return max(blob.count, min(length, Limits.rowBytesMax) + overheadBytes)
    }

    static func decode(_ row: [UInt8]) throws(DecodeError) -> (chain: ChainValue, parts: [RowPart])
    {
        guard row.count >= overheadBytes else { throw .truncated }
        var reader = try ByteReader(checked: row[...])
        let version = try reader.readUInt8()
        guard version == Self.version else { throw .unknownTag(version) }
        let flags = try reader.readUInt8()
        guard flags & ~(compressedFlag | briefChainFlag) == 0 else { throw .unknownTag(flags) }
        let chain = ChainValue(high: try reader.readUInt64(), low: try reader.readUInt64())
        let bodyBytes = Int(try reader.readUInt32())
        guard bodyBytes <= Limits.rowBytesMax else { throw .tooLarge(bodyBytes) }
        var body = reader.readRest()
        if flags & compressedFlag != 0 {
            body = try LZ4Block.decompress(
                body,
                originalCount: bodyBytes,
                limit: Limits.rowBytesMax
            )[...]
        }
        guard body.count == bodyBytes else { throw .invalid("the body has the wrong length") }
        return (chain, try readParts(of: body))
    }

    private static func readParts(of body: ArraySlice<UInt8>) throws(DecodeError) -> [RowPart] {
        var reader = ByteReader(body)
        var parts: [RowPart] = []
        for _ in 0..<(try reader.readCount(limit: Limits.groupsMax)) {
            parts.append(try readPart(&reader))
        }
        try reader.expectEnd()
        return parts
    }

    private static func readPart(_ reader: inout ByteReader) throws(DecodeError) -> RowPart {
        let group = GroupID(try reader.readUInt16())
        var hardState = HardState()
        hardState.term = Term(try reader.readVarint())
        let vote = try reader.readVarint()
        hardState.vote = vote == 0 ? nil : NodeID(vote)
        hardState.commit = LogIndex(try reader.readVarint())
        let tagAndFlag = try reader.readUInt8()
        hardState.isRepairing = tagAndFlag & repairingFlag != 0
        let rebase = try readRebase(tagAndFlag & ~repairingFlag, &reader)
        let first = try readIndex(&reader)
        let count = try reader.readCount(limit: Limits.rowEntriesMax)
        guard count == 0 || first >= 1 else { throw .invalid("the first entry has index 0") }
        var entries: [Entry] = []
        for offset in 0..<UInt64(count) {
            let term = Term(try reader.readVarint())
            let content = try readContent(&reader)
            entries.append(Entry(term: term, index: LogIndex(first + offset), content: content))
        }
        return RowPart(group: group, hardState: hardState, rebase: rebase, entries: entries)
    }

    private static func readContent(_ reader: inout ByteReader) throws(DecodeError) -> Entry.Content
    {
        guard let tag = EntryTag(rawValue: try reader.readUInt8()) else {
            throw .invalid("an entry is of an unknown kind")
        }
        switch tag {
        case .noop: return .noop
        case .command:
            return .command(try reader.readLengthPrefixed(limit: Limits.entryBytesMax))
        case .membership:
            let bytes = try reader.readLengthPrefixed(limit: Limits.membershipBytesMax)
            guard let membership = Membership(encoded: bytes) else {
                throw .invalid("a membership entry cannot be decoded")
            }
            return .membership(membership)
        }
    }

    private static func readRebase(
        _ byte: UInt8,
        _ reader: inout ByteReader
    ) throws(DecodeError) -> Rebase? {
        guard let tag = RebaseTag(rawValue: byte) else {
            throw .invalid("the change of the log's start is of an unknown kind")
        }
        guard tag != .none else { return nil }
        let term = Term(try reader.readVarint())
        let base = LogPosition(term: term, index: LogIndex(try readIndex(&reader)))
        return tag == .reset ? .reset(base) : .trimmed(base)
    }

    /// Reads an index, and rejects values large enough to overflow in later additions.
    private static func readIndex(_ reader: inout ByteReader) throws(DecodeError) -> UInt64 {
        let index = try reader.readVarint()
        guard index <= UInt64(Int64.max) else { throw .invalid("a log index is too large") }
        return index
    }
}
