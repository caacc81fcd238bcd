// The format of a backup: one file with a snapshot of every group of a node.
//
//     header     4 bytes   "hfbk"
//                1 byte    version
//                16 bytes  the cluster that was backed up
//                2 bytes   number of groups
//                8 bytes   start of the backup, milliseconds since 1970
//                4 bytes   CRC-32C of the header so far
//     settings   a `BackupFrame` with the configuration (`BackupSeal`); only in version 3
//     group      2 bytes   number: they are in order, from 0
//     (each)     16 bytes  term and index of the snapshot's position
//                8 bytes   length of the snapshot file
//                4 bytes   CRC-32C of this so far
//                ...       the unchanged snapshot file (`SnapshotFormat`)
//
// The file ends there. Each snapshot has its own checksums, and is encrypted if the cluster
// encrypts its data, so the backup adds no encryption of its own.

import Bytes
package import RaftCore

package struct BackupHeader: Hashable, Sendable {
    /// The cluster that was backed up.
    package var cluster: ClusterID
    package var groupCount: Int
    /// When the backup started, in milliseconds since 1970. The backup contains every write
    /// acknowledged before then. For data salvaged from a stopped node, this is the earliest time
    /// of its state machines that have sessions instead.
    package var takenAt: UInt64
    /// The sealed configuration; `nil` in version 2.
    package var settings: [UInt8]?

    package init(cluster: ClusterID, groupCount: Int, takenAt: UInt64) {
        self.cluster = cluster
        self.groupCount = groupCount
        self.takenAt = takenAt
    }
}

struct BackupPart: Hashable {
    var group: GroupID
    var position: LogPosition
    var byteCount: UInt64
}

enum BackupFormat {
    private static let magic = Array("hfbk".utf8)
    static let headerBytes = 35
    static let partBytes = 30

    static func encode(_ header: BackupHeader) -> [UInt8] {
        var writer = ByteWriter(capacity: headerBytes)
        writer.write(magic)
        writer.write(UInt8(header.settings == nil ? 2 : 3))
        writer.write(header.cluster.high)
        writer.write(header.cluster.low)
        writer.write(UInt16(header.groupCount))
        writer.write(header.takenAt)
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes + (header.settings.map(BackupFrame.encode) ?? [])
    }

    /// Decodes the header of a backup. Its settings are empty if they follow.
    static func header(_ bytes: [UInt8]) throws(DecodeError) -> BackupHeader {
        var start = ByteReader(bytes)
        guard try start.readBytes(count: magic.count) == magic[...] else {
            throw .invalid("start of a backup")
        }
        var reader = try ByteReader(checked: bytes[...])
        _ = try reader.readBytes(count: magic.count)
        let version = try reader.readUInt8()
        guard version == 2 || version == 3 else { throw .unknownTag(version) }
        let cluster = ClusterID(high: try reader.readUInt64(), low: try reader.readUInt64())
        let groupCount = Int(try reader.readUInt16())
        guard (1...Limits.groupsMax).contains(groupCount) else { throw .tooLarge(groupCount) }
        let takenAt = try reader.readUInt64()
        try reader.expectEnd()
        var header = BackupHeader(cluster: cluster, groupCount: groupCount, takenAt: takenAt)
        if version == 3 { header.settings = [] }
        return header
    }

    static func encode(_ part: BackupPart) -> [UInt8] {
        var writer = ByteWriter(capacity: partBytes)
        writer.write(part.group.rawValue)
        writer.write(part.position.term.rawValue)
        writer.write(part.position.index.rawValue)
        writer.write(part.byteCount)
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes
    }

    /// Decodes the fields that precede a group's snapshot file.
    static func part(_ bytes: [UInt8]) throws(DecodeError) -> BackupPart {
        var reader = try ByteReader(checked: bytes[...])
        let group = GroupID(try reader.readUInt16())
        let position = try SnapshotFormat.readPosition(&reader)
        let byteCount = try reader.readUInt64()
        try reader.expectEnd()
        return BackupPart(group: group, position: position, byteCount: byteCount)
    }
}

/// Bytes with checksums: length u32 | its CRC-32C | the bytes | their CRC-32C.
enum BackupFrame {
    static let headBytes = 8

    static func encode(_ body: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: body.count + 12)
        writer.write(UInt32(body.count))
        writer.write(CRC32C.checksum(writer.bytes))
        writer.write(body)
        writer.write(CRC32C.checksum(body))
        return writer.bytes
    }

    static func length(after head: [UInt8]) throws(DecodeError) -> Int {
        guard head.count == headBytes else { throw .truncated }
        var reader = try ByteReader(checked: head[...])
        let length = Int(try reader.readUInt32())
        guard length <= 2 * Limits.rowBytesMax else { throw .tooLarge(length) }
        return length + 4
    }

    /// Reads the frame at `offset`, and advances that.
    static func read(_ file: ReadableFile, at offset: inout UInt64) throws(LogStoreError)
        -> ByteReader
    {
        do {
            let count = try length(after: file.read(at: offset, count: headBytes))
            let bytes = try file.read(at: offset + UInt64(headBytes), count: count)
            guard bytes.count == count else { throw DecodeError.truncated }
            let body = try ByteReader(checked: bytes[...])
            offset += UInt64(headBytes + count)
            return body
        } catch {
            throw error as? LogStoreError
                ?? .damage(
                    .backup(file: file.path, offset: offset, error as? DecodeError ?? .truncated)
                )
        }
    }
}

extension ClusterID {
    /// Returns the cluster of a snapshot file, given its first bytes; `nil` if they contain no
    /// complete, valid header.
    package static func parse(snapshotPrefix: ArraySlice<UInt8>) -> ClusterID? {
        let start = Array(snapshotPrefix.prefix(SnapshotFormat.headerBytesMax))
        return try? SnapshotFormat.headerIfComplete(start)?.header.cluster
    }
}
