// Writes the snapshots of all groups into one backup file (see `BackupFormat`). An unfinished
// backup is removed, unless the process is killed: then a file `PATH.unfinished-` with the process
// id remains.
//
// For each group in order, call `begin` and then `append` for each chunk, or call `add` once. Then
// call `finish`.

import Foundation
import Glibc
package import RaftCore
package import Sealing

/// A backup that is being written. Used by one thread at a time.
package final class BackupWriter {
    private let path: String
    private let temporary: String
    private let descriptor: CInt
    private let cluster: ClusterID
    private let groupCount: Int
    private var isFinished = false
    private var nextGroup: UInt16 = 0
    /// The number of bytes still to be written for the current group.
    private var remainingBytes: UInt64 = 0
    /// The number of bytes written so far.
    package private(set) var end: UInt64 = 0
    /// The offset of the current group.
    private var groupStart: UInt64 = 0

    /// Throws if `path` already exists or cannot be written to.
    package init(path: String, _ header: BackupHeader) throws(LogStoreError) {
        self.path = path
        temporary = Self.temporary(for: path)
        cluster = header.cluster
        groupCount = header.groupCount
        guard access(path, F_OK) != 0 else {
            throw .io(call: "making \(path)", reason: "it already exists")
        }
        // An earlier process with the same PID may have left a file behind.
        Self.removeUnfinished(for: path)
        descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .systemError("open of \(temporary)") }
        try write(BackupFormat.encode(header)[...])
    }

    deinit {
        Glibc.close(descriptor)
        // Also after `finish`: `ExclusiveRename` may have left the temporary name.
        Self.removeUnfinished(for: path)
    }

    private static func temporary(for path: String) -> String {
        "\(path).unfinished-\(getpid())"
    }

    /// Removes the unfinished backup of this process. Call this before an exit that skips `deinit`.
    package static func removeUnfinished(for path: String) {
        unlink(temporary(for: path))
        // The scratch directory usually does not exist.
        try? FileManager.default.removeItem(atPath: scratch(for: path))
    }

    /// The directory in which `add` stores a snapshot before copying it into the backup.
    private static func scratch(for path: String) -> String { temporary(for: path) + ".group" }

    /// Returns the cluster of a snapshot file, given its first bytes; `nil` if they are invalid.
    package static func cluster(ofSnapshot firstBytes: ArraySlice<UInt8>) -> ClusterID? {
        do {
            let start = Array(firstBytes.prefix(SnapshotFormat.headerBytesMax))
            return try SnapshotFormat.headerIfComplete(start)?.header.cluster
        } catch {
            return nil
        }
    }

    /// Starts the next group, whose snapshot file has this size.
    package func begin(at position: LogPosition, byteCount: UInt64) throws(LogStoreError) {
        precondition(
            remainingBytes == 0 && Int(nextGroup) < groupCount,
            "the previous group is complete"
        )
        groupStart = end
        let part = BackupPart(group: GroupID(nextGroup), position: position, byteCount: byteCount)
        try write(BackupFormat.encode(part)[...])
        remainingBytes = byteCount
        nextGroup += 1
    }

    /// Discards the current group, so that it can begin again if its snapshot no longer exists.
    package func rollBack() throws(LogStoreError) {
        precondition(nextGroup > 0 && !isFinished)
        nextGroup -= 1
        remainingBytes = 0
        end = groupStart
        guard ftruncate(descriptor, off_t(groupStart)) == 0,
            lseek(descriptor, off_t(groupStart), SEEK_SET) == off_t(groupStart)
        else { throw .systemError("truncation of \(temporary)") }
    }

    /// Adds the next chunk of the group.
    package func append(_ bytes: ArraySlice<UInt8>) throws(LogStoreError) {
        precondition(UInt64(bytes.count) <= remainingBytes, "a group has the announced size")
        try write(bytes)
        remainingBytes -= UInt64(bytes.count)
    }

    /// Adds the next group as a whole: `store` writes its snapshot, which is sealed with `keys`.
    package func add(
        at mark: SnapshotMark,
        keys: SealingKeys,
        _ store: (SnapshotWriter) throws(LogStoreError) -> Void
    ) throws(LogStoreError) {
        let directory = Self.scratch(for: path)
        guard mkdir(directory, 0o700) == 0 else {
            throw .systemError("making the directory \(directory)")
        }
        let files = SnapshotFiles(directory: directory, cluster: cluster, keys: keys)
        let group = GroupID(nextGroup)
        try store(try files.writer(of: group, at: mark))
        guard let reader = try files.reader(of: group, at: mark.position) else {
            throw .damage(.missingFile(directory))
        }
        try begin(at: mark.position, byteCount: reader.byteCount)
        var offset: UInt64 = 0
        while remainingBytes > 0 {
            let chunk = try reader.read(at: offset, bytesMax: Limits.snapshotWriteBackBytes)
            guard case .bytes(let bytes, _) = chunk else { throw .damage(.missingFile(directory)) }
            try append(bytes[...])
            offset += UInt64(bytes.count)
        }
        do {
            try FileManager.default.removeItem(atPath: directory)
        } catch {
            throw .io(call: "removal of \(directory)", reason: "\(error)")
        }
    }

    /// Syncs the backup, gives it its final name, and returns its size in bytes. Throws if that
    /// name now exists, or if a snapshot fails the checks that are possible without the keys.
    @discardableResult
    package func finish() throws(LogStoreError) -> UInt64 {
        precondition(remainingBytes == 0 && Int(nextGroup) == groupCount, "all groups are complete")
        guard fsync(descriptor) == 0 else { throw .systemError("fsync of \(temporary)") }
        let written = try BackupReader(path: temporary, keys: nil)
        for group in 0..<groupCount { try written.sections(of: GroupID(UInt16(group))) { _ in } }
        try ExclusiveRename.move(temporary, to: path)
        isFinished = true
        try DataDirectory.sync(parentOf: path)
        return end
    }

    private func write(_ bytes: ArraySlice<UInt8>) throws(LogStoreError) {
        try bytes.write(to: descriptor, of: temporary)
        end += UInt64(bytes.count)
    }
}
