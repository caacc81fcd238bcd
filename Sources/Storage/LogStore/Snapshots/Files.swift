// File I/O for snapshots. An `UnfinishedFile` is being written, and is removed unless it is
// committed under its final name. A `ReadableFile` supports random access from several threads.

import CLogStore
import FoundationEssentials
import Glibc
import NodeBasics

/// A file that does not have its final name yet.
final class UnfinishedFile {
    /// The name prefix of unfinished files, by which leftovers from a crash are found at startup.
    static let prefix = "unfinished-"

    private let directory: String
    private let path: String
    private let descriptor: CInt
    private var isCommitted = false
    private(set) var byteCount: UInt64 = 0
    /// The number of bytes at the end that were not written to the disk yet.
    private var bufferedBytes = 0
    var makesPauses = true

    init(in directory: String) throws(LogStoreError) {
        self.directory = directory
        path = directory + "/" + Self.prefix + UUID().uuidString
        descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .systemError("open of \(path)") }
    }

    deinit {
        Glibc.close(descriptor)
        // A failure is harmless: the next startup removes the file.
        if !isCommitted { try? removeFile(path) }
    }

    func append(_ bytes: ArraySlice<UInt8>) throws(LogStoreError) {
        try bytes.write(to: descriptor, of: path)
        byteCount += UInt64(bytes.count)
        bufferedBytes += bytes.count
        if bufferedBytes >= Limits.snapshotWriteBackBytes { try writeBack() }
    }

    /// Writes the buffered data to the disk, and then pauses for as long as the write took (clamped
    /// by `Limits`), so that commits can use the disk.
    private func writeBack() throws(LogStoreError) {
        let startTime = ContinuousClock.now
        let start = Int64(byteCount) - Int64(bufferedBytes)
        guard log_store_write_back(descriptor, start, Int64(bufferedBytes)) == 0 else {
            // The sync at the end would not report the error again.
            throw .systemError("sync_file_range of \(path)")
        }
        bufferedBytes = 0
        guard makesPauses else { return }
        let pause = max(
            Limits.snapshotPauseMin,
            min(ContinuousClock.now - startTime, Limits.snapshotPauseMax)
        )
        // Without the pause commits would wait for these writes one after another.
        usleep(useconds_t(pause / .microseconds(1)))
    }

    /// Opens the data written so far.
    func reader() throws(LogStoreError) -> ReadableFile {
        guard let file = try ReadableFile(path: path) else { throw .io(call: "open", reason: path) }
        return file
    }

    func sync() throws(LogStoreError) {
        guard fsync(descriptor) == 0 else { throw .systemError("fsync of \(path)") }
    }

    /// Syncs the file and durably renames it to `name`, replacing any existing file.
    func commit(as name: String) throws(LogStoreError) {
        try sync()
        guard rename(path, directory + "/" + name) == 0 else {
            throw .systemError("rename of \(path)")
        }
        isCommitted = true
        try DataDirectory.sync(directory)
    }
}

/// Removes a file, if it still exists. Freeing a large file at once keeps the file system busy for
/// so long that commits must wait. So if no process reads the file and it has no other hard link,
/// it is first truncated step by step.
func removeFile(_ path: String) throws(LogStoreError) {
    let descriptor = open(path, O_RDWR | O_CLOEXEC)
    defer { if descriptor >= 0 { Glibc.close(descriptor) } }
    guard unlink(path) == 0 || errno == ENOENT else { throw .systemError("removal of \(path)") }
    var status = stat()
    guard descriptor >= 0, flock(descriptor, LOCK_EX | LOCK_NB) == 0,
        fstat(descriptor, &status) == 0, status.st_nlink == 0
    else { return }
    // The file is already unlinked: if it cannot be truncated, closing the descriptor frees the
    // rest.
    var size = status.st_size - off_t(Limits.removalStepBytes)
    while size > 0, ftruncate(descriptor, size) == 0 { size -= off_t(Limits.removalStepBytes) }
}

extension ArraySlice<UInt8> {
    func write(to descriptor: CInt, of path: String) throws(LogStoreError) {
        let code = writeAll(self, to: descriptor)
        guard code == 0 else { throw .systemError("write of \(path)", code: code) }
    }
}

/// A file that is open for reading, or a part of one. It stays readable after it was removed.
final class ReadableFile: Sendable {
    let path: String
    let byteCount: UInt64
    /// The offset of the part in the file.
    private let start: UInt64
    private let descriptor: CInt

    /// Opens the whole file. Returns `nil` if there is no such file.
    init?(path: String) throws(LogStoreError) {
        self.path = path
        start = 0
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return nil }
            throw .systemError("open of \(path)")
        }
        // The lock tells `removeFile` that the file is being read. Reading and removal still work
        // if the file system has no locks.
        let isBeingRemoved = flock(descriptor, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            let error = LogStoreError.systemError("fstat of \(path)")
            Glibc.close(descriptor)
            throw error
        }
        guard !isBeingRemoved, status.st_nlink > 0 else {
            Glibc.close(descriptor)
            return nil
        }
        byteCount = UInt64(clamping: status.st_size)
    }

    /// Opens a byte range of an open file, which may have no name. `name` is for errors.
    init(
        duplicating file: CInt,
        named name: String,
        from start: UInt64,
        count: UInt64
    ) throws(LogStoreError) {
        let duplicate = fcntl(file, F_DUPFD_CLOEXEC, 0)
        guard duplicate >= 0 else { throw .systemError("open of \(name)") }
        descriptor = duplicate
        path = name
        self.start = start
        byteCount = count
    }

    deinit { Glibc.close(descriptor) }

    /// Opens a byte range, which must be within this one.
    func part(from offset: UInt64, count: UInt64) throws(LogStoreError) -> ReadableFile {
        try ReadableFile(duplicating: descriptor, named: path, from: start + offset, count: count)
    }

    /// Returns `count` bytes from `offset` on, or fewer if the file ends first.
    func read(at offset: UInt64, count: Int) throws(LogStoreError) -> [UInt8] {
        let remaining = byteCount - min(offset, byteCount)
        let wanted = Int(min(UInt64(clamping: count), remaining))
        var failed = false
        let bytes = [UInt8](unsafeUninitializedCapacity: wanted) { buffer, initialized in
            let raw = UnsafeMutableRawBufferPointer(buffer)
            while initialized < wanted {
                let rest = UnsafeMutableRawBufferPointer(rebasing: raw[initialized...])
                // Within the file's size, so it fits in `off_t`.
                let position = off_t(start + offset) + off_t(initialized)
                let count = pread(descriptor, rest.baseAddress, rest.count, position)
                if count < 0, errno == EINTR { continue }
                failed = count < 0
                guard count > 0 else { return }
                initialized += count
            }
        }
        guard !failed else { throw .systemError("read of \(path)") }
        return bytes
    }
}
