// Writes the snapshots of all groups into one backup file (see `BackupFormat`).
//
// For each group in order, call `beginGroup` and then `appendChunk` for each chunk, or call
// `writeWholeGroup`. Then call `finish`. If the source of a group fails midway, call `discardGroup`
// and begin that group again. If a method of this class throws, give up the backup.
//
// The file is named `PATH.unfinished-PID` until `finish` renames it, and `deinit` removes it if it
// is unfinished. A killed process leaves that file behind, and perhaps the scratch directory
// `PATH.unfinished-PID.group`. Both contain session data.

import FoundationEssentials
import Glibc
package import RaftCore
package import Sealing

/// A backup that is being written. Used by one thread at a time.
package final class BackupWriter {
    private let path: String
    private let temporaryPath: String
    private let descriptor: CInt
    private let cluster: ClusterID
    private let groupCount: Int
    private var isFinished = false
    private var nextGroup: UInt16 = 0
    /// The number of bytes still to be written for the current group.
    private var remainingBytes: UInt64 = 0
    /// The current size of the file.
    package private(set) var bytesWritten: UInt64 = 0
    /// The file offset at which the current group starts.
    private var groupStart: UInt64 = 0

    /// Creates the temporary file and writes the header. Throws if `path` already exists or the
    /// file cannot be written.
    package init(path: String, _ header: BackupHeader) throws(LogStoreError) {
        self.path = path
        temporaryPath = Self.temporaryPath(for: path)
        cluster = header.cluster
        groupCount = header.groupCount
        guard access(path, F_OK) != 0 else {
            throw .io(call: "making \(path)", reason: "it already exists")
        }
        // An earlier process with the same PID may have left a file behind.
        Self.removeUnfinished(for: path)
        descriptor = open(temporaryPath, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .systemError("open of \(temporaryPath)") }
        try write(BackupFormat.encode(header)[...])
    }

    deinit {
        Glibc.close(descriptor)
        // Needed even after `finish`, which on some file systems links instead of renaming.
        Self.removeUnfinished(for: path)
    }

    // MARK: Writing groups

    /// Starts the next group; the previous one must be complete. Exactly `byteCount` bytes of its
    /// snapshot file must follow.
    package func beginGroup(at position: LogPosition, byteCount: UInt64) throws(LogStoreError) {
        precondition(
            remainingBytes == 0 && Int(nextGroup) < groupCount,
            "the previous group is complete"
        )
        groupStart = bytesWritten
        let part = BackupPart(group: GroupID(nextGroup), position: position, byteCount: byteCount)
        try write(BackupFormat.encode(part)[...])
        remainingBytes = byteCount
        nextGroup += 1
    }

    /// Appends the next chunk of the current group's snapshot. The chunks must not exceed the size
    /// given to `beginGroup`.
    package func appendChunk(_ bytes: ArraySlice<UInt8>) throws(LogStoreError) {
        precondition(UInt64(bytes.count) <= remainingBytes, "a group has the announced size")
        try write(bytes)
        remainingBytes -= UInt64(bytes.count)
    }

    /// Removes the current group from the file, so that a failed copy can start again.
    ///
    /// Call this at most once after each successful `beginGroup`. That is not checked: a second
    /// call would step back another group without removing that group's bytes.
    package func discardGroup() throws(LogStoreError) {
        precondition(nextGroup > 0 && !isFinished)
        nextGroup -= 1
        remainingBytes = 0
        bytesWritten = groupStart
        guard ftruncate(descriptor, off_t(groupStart)) == 0,
            lseek(descriptor, off_t(groupStart), SEEK_SET) == off_t(groupStart)
        else { throw .systemError("truncation of \(temporaryPath)") }
    }

    /// Writes the next group; the previous one must be complete. `store` writes the snapshot,
    /// sealed with `keys`, to a scratch file, which is then copied into the backup.
    ///
    /// After an error the scratch directory may remain; later calls of this method then fail.
    package func writeWholeGroup(
        at mark: SnapshotMark,
        keys: SealingKeys,
        _ store: (SnapshotWriter) throws(LogStoreError) -> Void
    ) throws(LogStoreError) {
        let directory = Self.scratchPath(for: path)
        guard mkdir(directory, 0o700) == 0 else {
            throw .systemError("making the directory \(directory)")
        }
        let files = SnapshotFiles(directory: directory, cluster: cluster, keys: keys)
        let group = GroupID(nextGroup)
        try store(try files.writer(of: group, at: mark))
        guard let reader = try files.reader(of: group, at: mark.position) else {
            throw .damage(.missingFile(directory))
        }
        try beginGroup(at: mark.position, byteCount: reader.byteCount)
        var offset: UInt64 = 0
        while remainingBytes > 0 {
            let chunk = try reader.read(at: offset, bytesMax: Limits.snapshotWriteBackBytes)
            guard case .bytes(let bytes, _) = chunk else { throw .damage(.missingFile(directory)) }
            try appendChunk(bytes[...])
            offset += UInt64(bytes.count)
        }
        do {
            try FileManager.default.removeItem(atPath: directory)
        } catch {
            throw .io(call: "removal of \(directory)", reason: "\(error)")
        }
    }

    private func write(_ bytes: ArraySlice<UInt8>) throws(LogStoreError) {
        try bytes.write(to: descriptor, of: temporaryPath)
        bytesWritten += UInt64(bytes.count)
    }

    // MARK: Finishing

    /// Syncs and verifies the backup, gives it its final name, and returns its size in bytes. All
    /// groups must be complete.
    ///
    /// Throws if that name now exists, or if a snapshot is damaged (it is not decrypted for this
    /// check). If only the final sync of the directory fails, the backup has its final name.
    @discardableResult
    package func finish() throws(LogStoreError) -> UInt64 {
        precondition(remainingBytes == 0 && Int(nextGroup) == groupCount, "all groups are complete")
        guard fsync(descriptor) == 0 else { throw .systemError("fsync of \(temporaryPath)") }
        // Read the file back to verify it.
        let reader = try BackupReader(path: temporaryPath, keys: nil)
        for group in 0..<groupCount { try reader.sections(of: GroupID(UInt16(group))) { _ in } }
        try ExclusiveRename.move(temporaryPath, to: path)
        isFinished = true
        try DataDirectory.sync(parentOf: path)
        return bytesWritten
    }

    // MARK: Temporary files

    /// Removes the unfinished backup of this process. Call this before an exit that skips `deinit`.
    package static func removeUnfinished(for path: String) {
        unlink(temporaryPath(for: path))
        // The scratch directory usually does not exist.
        try? FileManager.default.removeItem(atPath: scratchPath(for: path))
    }

    private static func temporaryPath(for path: String) -> String {
        "\(path).unfinished-\(getpid())"
    }

    /// The directory in which `writeWholeGroup` stores a snapshot before copying it.
    private static func scratchPath(for path: String) -> String {
        temporaryPath(for: path) + ".group"
    }
}
