// Sends a backup to a pipe, and receives one from a pipe. Both use a temporary file, so the memory
// does not grow with the backup. A pipe alone is not enough: the writer starts a group again if its
// leader changes, and a restore reads the backup twice.
//
// It must never send a byte of a backup that is not complete and verified.

import Dispatch
import Glibc
import NodeBasics

/// A backup on its way to a pipe: write it to `path`, then call `send`.
package struct OutgoingBackup: Sendable {
    /// Only this user can enter it, because the backup may be unencrypted.
    private let directory: String

    package var path: String { directory + "/backup" }

    package init() throws(LogStoreError) {
        var template = BackupStream.temporaryName
        guard mkdtemp(&template) != nil else { throw BackupStream.temporaryFailure(errno) }
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }

    /// Removes the temporary files.
    package func remove() {
        BackupWriter.removeUnfinished(for: path)
        unlink(path)
        rmdir(directory)
    }

    /// Copies the finished backup to `descriptor`, and syncs that if it is a file. Returns 0, or
    /// the `errno` of the write that failed.
    package func send(to descriptor: CInt) async throws(LogStoreError) -> CInt {
        guard let file = try ReadableFile(path: path) else { throw .systemError("open of \(path)") }
        // The reader may take hours. If this process is killed meanwhile, it leaves nothing.
        remove()
        // On its own thread, because the task that handles interrupts may need this one.
        let result: Result<CInt, LogStoreError> = await withCheckedContinuation { continuation in
            DispatchQueue.global().async {
                let code = Result { () throws(LogStoreError) in try Self.copy(file, to: descriptor)
                }
                continuation.resume(returning: code)
            }
        }
        return try result.get()
    }

    private static func copy(_ file: ReadableFile, to output: CInt) throws(LogStoreError) -> CInt {
        for offset in stride(from: 0, to: file.byteCount, by: BackupStream.chunkBytes) {
            let bytes = try file.read(at: offset, count: BackupStream.chunkBytes)
            let code = writeAll(bytes[...], to: output)
            guard code == 0 else { return code }
        }
        return fsync(output) == 0 || errno == EINVAL ? 0 : errno
    }
}

/// Copies a backup from a pipe to a file without a name.
struct BackupStream {
    /// The bytes that are in memory at a time.
    fileprivate static let chunkBytes = 256 * 1024

    private let input: CInt
    private let name: String
    private let copy: CInt
    private var byteCount: UInt64 = 0

    /// Returns what `input` provides, which is called `name` in errors. Stops reading at the first
    /// byte that cannot belong to a backup, so that other data does not fill the disk.
    /// `BackupReader` then reports the problem, as for a file.
    static func receive(from input: CInt, named name: String) throws(LogStoreError) -> ReadableFile
    {
        var template = temporaryName
        let copy = mkstemp(&template)
        guard copy >= 0 else { throw temporaryFailure(errno) }
        defer { close(copy) }
        unlink(template)
        var stream = BackupStream(input: input, name: name, copy: copy)
        try stream.copyBackup()
        return try ReadableFile(duplicating: copy, named: name, from: 0, count: stream.byteCount)
    }

    private mutating func copyBackup() throws(LogStoreError) {
        let start = try copyNext(BackupFormat.headerBytes)
        guard let header = try? BackupFormat.header(start) else { return }
        if header.settings != nil {
            let head = try copyNext(BackupFrame.headBytes)
            _ = try copyNext((try? BackupFrame.length(after: head)) ?? 0)
        }
        for _ in 0..<header.groupCount {
            let fields = try copyNext(BackupFormat.partBytes)
            guard var remaining = try? BackupFormat.part(fields).byteCount else { return }
            while remaining > 0 {
                let copied = try copyNext(Int(min(remaining, UInt64(Self.chunkBytes))))
                guard !copied.isEmpty else { return }
                remaining -= UInt64(copied.count)
            }
        }
        // The input must end here.
        _ = try copyNext(1)
    }

    /// Copies and returns `count` bytes, or fewer if the input ends first.
    private mutating func copyNext(_ count: Int) throws(LogStoreError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            let received = bytes[filled...].withUnsafeMutableBytes {
                read(input, $0.baseAddress, $0.count)
            }
            if received == 0 { break }
            if received > 0 {
                filled += received
            } else if errno == EAGAIN {
                // Another process that shares the pipe has made it non-blocking.
                var readable = pollfd(fd: input, events: Int16(POLLIN), revents: 0)
                poll(&readable, 1, -1)
            } else if errno != EINTR {
                throw .systemError("read of \(name)")
            }
        }
        bytes.removeLast(count - filled)
        let code = writeAll(bytes[...], to: copy)
        guard code == 0 else { throw Self.temporaryFailure(code) }
        byteCount += UInt64(filled)
        return bytes
    }

    // MARK: Temporary files

    /// The default is not `/tmp`, which is often in memory.
    private static var temporaryDirectory: String {
        let configured = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        return configured.isEmpty ? "/var/tmp" : configured
    }

    /// A template for `mkstemp` and `mkdtemp`.
    fileprivate static var temporaryName: [CChar] {
        Array((temporaryDirectory + "/holdfast-backup-XXXXXX").utf8CString)
    }

    fileprivate static func temporaryFailure(_ code: CInt) -> LogStoreError {
        .io(
            call: "storing a temporary copy of the backup in \(temporaryDirectory)",
            reason: String(cString: strerror(code)) + " (TMPDIR selects another directory)"
        )
    }
}
