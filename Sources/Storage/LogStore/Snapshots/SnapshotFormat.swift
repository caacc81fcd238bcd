// The file format of snapshots. Followers receive the unchanged file, so it does not name the node
// that wrote it. Numbers are little-endian. "Sealed" means encrypted and authenticated
// (`SnapshotSeal`).
//
//     header     4 bytes   "hfsn"
//                1 byte    version: 1, or 2 if the sections are sealed
//                16 bytes  cluster
//                2 bytes   group
//                16 bytes  term and index of the last entry that the snapshot covers
//                2 bytes   length of the membership, and that many bytes (`Membership.encoded`)
//                40 bytes  if sealed: the master key's id, and a salt (`SealedHead`)
//                4 bytes   CRC-32C of the header so far
//
//     for each section:
//     frame      1 byte    kind: 1 uncompressed, 2 compressed with LZ4, 3 and 4 sealed
//                4 bytes   length of the section in the file
//                4 bytes   its original length, before compression or sealing
//                4 bytes   CRC-32C of the 9 bytes before and of the section
//     section    ...       the section's bytes
//
//     trailer    1 byte    kind: 0
//                8 bytes   number of sections
//                8 bytes   sum of their original lengths
//                16 bytes  chain value: a running hash of the header and of each section with its
//                          frame (`ChainValue.continued`); for kind 4, only of the frame
//                4 bytes   CRC-32C of the trailer
//                16 bytes  if sealed: a tag that authenticates the trailer
//
// The file ends there. The caller defines the content of the sections. The checksums detect changed
// bytes; the chain value detects sections that are missing, repeated or from another snapshot; the
// trailer detects an early end. Sealed sections are not compressed, because their length would
// reveal what the sessions in them have in common.

import Bytes
import RaftCore
import Sealing

struct SnapshotHeader: Hashable {
    var cluster: ClusterID
    var group: GroupID
    var mark: SnapshotMark
}

enum SnapshotFormat {
    static let version: UInt8 = 1
    static let sealedVersion: UInt8 = 2
    static let magic = Array("hfsn".utf8)
    /// The header up to the membership.
    static let fixedHeaderBytes = 41
    static let frameBytes = 13
    static let trailerBytes = 37

    enum Kind: UInt8 {
        case trailer = 0
        case uncompressed = 1
        case compressed = 2
        case sealed = 3
        /// Sealed, in a brief chain (`ChainHash`).
        case brief = 4

        var isSealed: Bool { self == .sealed || self == .brief }
    }

    /// The fields that precede each section.
    struct Frame: Hashable {
        var kind: Kind
        /// The length of the section in the file.
        var byteCount: Int
        /// The length before compression or sealing.
        var originalCount: Int
        var checksum: UInt32
    }

    /// The values in the trailer.
    struct Totals: Hashable {
        var sections: UInt64 = 0
        var bytes: UInt64 = 0
        var chain: ChainValue

        /// Counts a section. `framed` is its frame and its bytes, as they are in the file.
        mutating func add(_ framed: ArraySlice<UInt8>, originalCount: Int) {
            sections += 1
            bytes += UInt64(originalCount)
            let isBrief = framed.first == Kind.brief.rawValue
            chain = chain.continued(by: isBrief ? framed.prefix(frameBytes) : framed)
        }
    }

    // MARK: Writing

    /// Encodes the header. `sealedHead` is set if the sections will be sealed.
    static func encode(_ header: SnapshotHeader, _ sealedHead: SealedHead? = nil) -> [UInt8] {
        let membership = header.mark.membership.encoded
        let capacity = fixedHeaderBytes + membership.count + SealedHead.byteCount + 4
        var writer = ByteWriter(capacity: capacity)
        writer.write(magic)
        writer.write(sealedHead == nil ? version : sealedVersion)
        writer.write(header.cluster.high)
        writer.write(header.cluster.low)
        writer.write(header.group.rawValue)
        writer.write(header.mark.position.term.rawValue)
        writer.write(header.mark.position.index.rawValue)
        writer.write(UInt16(membership.count))
        writer.write(membership)
        sealedHead?.write(to: &writer)
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes
    }

    /// Encodes a section with its frame: sealed if there is a seal, otherwise compressed if that
    /// makes it smaller. `number` counts the file's sections from 0.
    static func encode(
        section: ArraySlice<UInt8>,
        _ seal: SnapshotSeal? = nil,
        number: UInt64 = 0,
        hasBriefChain: Bool = false
    ) -> [UInt8] {
        let compressed = seal == nil ? LZ4Block.compress(section) : nil
        let sealed: Kind = hasBriefChain ? .brief : .sealed
        let kind = seal != nil ? sealed : compressed != nil ? .compressed : .uncompressed
        let count = seal != nil ? section.count + SealingContext.tagByteCount : compressed?.count
        var writer = ByteWriter(capacity: frameBytes + (count ?? section.count))
        writer.write(kind.rawValue)
        writer.write(UInt32(count ?? section.count))
        writer.write(UInt32(section.count))
        let seed = CRC32C.checksum(writer.bytes)
        // For the checksum.
        writer.write(UInt32(0))
        if let seal {
            seal.encrypt(section, number: number, into: &writer)
        } else {
            writer.write(compressed?[...] ?? section)
        }
        let checksum = CRC32C.checksum(writer.bytes[frameBytes...], seed: seed)
        writer.overwrite(checksum, at: frameBytes - 4)
        return writer.bytes
    }

    /// Encodes the trailer, without the authentication tag of a sealed file.
    static func encode(_ totals: Totals) -> [UInt8] {
        var writer = ByteWriter(capacity: trailerBytes)
        writer.write(Kind.trailer.rawValue)
        writer.write(totals.sections)
        writer.write(totals.bytes)
        writer.write(totals.chain.high)
        writer.write(totals.chain.low)
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes
    }

    // MARK: Reading

    /// Returns the size of the header after its fixed part.
    static func headerRestBytes(_ fixed: [UInt8]) throws(DecodeError) -> Int {
        var reader = ByteReader(fixed)
        guard try reader.readBytes(count: 4) == magic[...] else { throw .invalid("snapshot file") }
        let version = try reader.readUInt8()
        guard version == Self.version || version == sealedVersion else {
            throw .unknownTag(version)
        }
        var end = ByteReader(fixed[(fixedHeaderBytes - 2)...])
        let count = Int(try end.readUInt16())
        guard count <= Limits.membershipBytesMax else { throw .tooLarge(count) }
        return count + (version == sealedVersion ? SealedHead.byteCount : 0) + 4
    }

    static var headerBytesMax: Int {
        fixedHeaderBytes + Limits.membershipBytesMax + SealedHead.byteCount + 4
    }

    /// Decodes the header at the start of `bytes`; `nil` if the header is incomplete.
    static func headerIfComplete(
        _ bytes: [UInt8]
    ) throws(DecodeError) -> (header: SnapshotHeader, sealedHead: SealedHead?)? {
        guard bytes.count >= fixedHeaderBytes else { return nil }
        let rest = try headerRestBytes(Array(bytes.prefix(fixedHeaderBytes)))
        guard bytes.count >= fixedHeaderBytes + rest else { return nil }
        return try header(Array(bytes.prefix(fixedHeaderBytes + rest)))
    }

    /// Validates a position. A term or index near the maximum must be forged or corrupt, and could
    /// overflow later.
    static func check(_ position: LogPosition) throws(DecodeError) {
        guard position.index <= RaftCore.Limits.highestIndex,
            position.term <= RaftCore.Limits.highestTerm,
            (position.index == .zero) == (position.term == .zero)
        else { throw .invalid("position of a snapshot") }
    }

    static func readPosition(_ reader: inout ByteReader) throws(DecodeError) -> LogPosition {
        let term = Term(try reader.readUInt64())
        let position = LogPosition(term: term, index: LogIndex(try reader.readUInt64()))
        try check(position)
        return position
    }

    /// Decodes a complete header, whose fixed part has passed `headerRestBytes`.
    static func header(
        _ bytes: [UInt8]
    ) throws(DecodeError) -> (header: SnapshotHeader, sealedHead: SealedHead?) {
        var reader = try ByteReader(checked: bytes[...])
        // Skip the magic bytes.
        _ = try reader.readBytes(count: 4)
        let isSealed = try reader.readUInt8() == sealedVersion
        let cluster = ClusterID(high: try reader.readUInt64(), low: try reader.readUInt64())
        let group = GroupID(try reader.readUInt16())
        let position = try readPosition(&reader)
        let membershipBytes = Int(try reader.readUInt16())
        guard let membership = Membership(encoded: try reader.readBytes(count: membershipBytes))
        else { throw .invalid("membership of a snapshot") }
        let sealedHead = isSealed ? try SealedHead(from: &reader) : nil
        try reader.expectEnd()
        let mark = SnapshotMark(position: position, membership: membership)
        return (SnapshotHeader(cluster: cluster, group: group, mark: mark), sealedHead)
    }

    /// Decodes the frame of a section. Throws if `bytes` is the start of the trailer.
    static func decodeFrame(_ bytes: [UInt8]) throws(DecodeError) -> Frame {
        var reader = ByteReader(bytes)
        let tag = try reader.readUInt8()
        guard let kind = Kind(rawValue: tag), kind != .trailer else { throw .unknownTag(tag) }
        let byteCount = Int(try reader.readUInt32())
        let originalCount = Int(try reader.readUInt32())
        // A sealed section is longer than its content.
        let byteCountMax = Limits.snapshotSectionBytesMax + SealingContext.tagByteCount
        guard originalCount <= Limits.snapshotSectionBytesMax, byteCount <= byteCountMax else {
            throw .tooLarge(max(byteCount, originalCount))
        }
        return Frame(
            kind: kind,
            byteCount: byteCount,
            originalCount: originalCount,
            checksum: try reader.readUInt32()
        )
    }

    static func verifyChecksum(_ framed: [UInt8], _ frame: Frame) throws(DecodeError) {
        let seed = CRC32C.checksum(framed[..<(frameBytes - 4)])
        guard CRC32C.checksum(framed[frameBytes...], seed: seed) == frame.checksum else {
            throw .checksumMismatch
        }
    }

    /// Decodes a section. `framed` is its frame and its bytes, as they are in the file. The section
    /// must be sealed if, and only if, there is a seal.
    static func decodeSection(
        _ framed: [UInt8],
        _ frame: Frame,
        _ seal: SnapshotSeal? = nil,
        number: UInt64 = 0
    ) throws(DecodeError) -> ArraySlice<UInt8> {
        try verifyChecksum(framed, frame)
        let bytes = framed[frameBytes...]
        guard frame.kind.isSealed == (seal != nil) else {
            throw .invalid("kind of a snapshot section")
        }
        if let seal {
            let section = try seal.decrypt(bytes, number: number)
            guard section.count == frame.originalCount else { throw .invalid("snapshot section") }
            return section[...]
        }
        guard frame.kind == .compressed else {
            guard frame.byteCount == frame.originalCount else { throw .invalid("snapshot section") }
            return bytes
        }
        return try LZ4Block.decompress(
            bytes,
            originalCount: frame.originalCount,
            limit: Limits.snapshotSectionBytesMax
        )[...]
    }

    /// Returns the maximum size of a sealed file with these sections.
    static func sealedByteCountMax(_ totals: Totals) throws(DecodeError) -> UInt64 {
        let frame = UInt64(frameBytes + SealingContext.tagByteCount)
        let (frames, framesOverflow) = frame.multipliedReportingOverflow(by: totals.sections)
        let headerAndTrailer = UInt64(headerBytesMax + trailerBytes + SealingContext.tagByteCount)
        let (bytes, overheadOverflow) = frames.addingReportingOverflow(headerAndTrailer)
        let (total, totalOverflow) = bytes.addingReportingOverflow(totals.bytes)
        guard !framesOverflow, !overheadOverflow, !totalOverflow, total <= UInt64(Int64.max) else {
            throw .invalid("totals of a snapshot")
        }
        return total
    }

    static func decodeTrailer(_ bytes: [UInt8]) throws(DecodeError) -> Totals {
        var reader = try ByteReader(checked: bytes[...])
        let tag = try reader.readUInt8()
        guard tag == Kind.trailer.rawValue else { throw .unknownTag(tag) }
        return Totals(
            sections: try reader.readUInt64(),
            bytes: try reader.readUInt64(),
            chain: ChainValue(high: try reader.readUInt64(), low: try reader.readUInt64())
        )
    }
}
