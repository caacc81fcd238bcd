// Keeps the snapshots open that backups are copying: a busy group replaces its snapshot many times
// during a slow copy. A copy is known by the offset that it needs next, so that it can continue on
// another connection. Used only on the snapshot thread.

import LogStore
package import RaftCore

package struct BackupReaders {
    package struct Chunk: Sendable {
        /// The size of the file in bytes.
        package var total: UInt64
        /// Distinguishes the file from others with the same name.
        package var tag: UInt32
        package var bytes: ArraySlice<UInt8>
    }

    private struct Copy {
        var reader: SnapshotReader
        var nextOffset: UInt64
        var readAt: Instant
    }

    /// The least recently read first.
    private var copies: [Copy] = []

    /// Each can hold the disk space of a removed snapshot.
    private static let copiesMax = 4
    /// As long as the tool waits for a chunk.
    static let timeoutMilliseconds: UInt64 = 30_000

    /// Returns `nil` if the file is gone or was replaced, or if it ends before the chunk.
    mutating func read(_ request: BackupChunkRequest, from files: SnapshotFiles, at now: Instant)
        throws(LogStoreError) -> Chunk?
    {
        func isWanted(_ reader: SnapshotReader) -> Bool {
            reader.group == request.group && reader.mark.position == request.position
                && request.tag.map { $0 == reader.tag } != false
        }
        let known = copies.firstIndex { isWanted($0.reader) && $0.nextOffset == request.offset }
        let reader =
            if let known { copies.remove(at: known).reader as SnapshotReader? } else {
                try files.reader(of: request.group, at: request.position)
            }
        guard let reader, isWanted(reader),
            case .bytes(let bytes, let isLast) = try reader.read(
                at: request.offset,
                bytesMax: Limits.backupChunkBytes
            )
        else { return nil }
        if request.offset == 0 { try reader.checkEnd() }
        if !isLast {
            if copies.count == Self.copiesMax { copies.removeFirst() }
            copies.append(
                Copy(reader: reader, nextOffset: request.offset + UInt64(bytes.count), readAt: now)
            )
        }
        return Chunk(total: reader.byteCount, tag: reader.tag, bytes: bytes)
    }

    mutating func closeStalled(at now: Instant) {
        copies.removeAll { now.milliseconds(since: $0.readAt) >= Self.timeoutMilliseconds }
    }
}

package struct BackupChunkRequest: Sendable {
    var group: GroupID
    var position: LogPosition
    var offset: UInt64
    /// The tag that was returned with the earlier chunks, by which a replaced file is detected;
    /// `nil` for the first chunk.
    var tag: UInt64?

    package init(group: GroupID, position: LogPosition, offset: UInt64, tag: UInt64? = nil) {
        (self.group, self.position, self.offset, self.tag) = (group, position, offset, tag)
    }
}
