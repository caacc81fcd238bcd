// Writes one file of a `BackupLog`. It must never leave a part of a record before another one.

import Glibc
import NodeBasics
package import RaftCore
import Synchronization

package final class BackupLogWriter: Sendable {
    package let birth: UInt64
    private let path: String
    private let descriptor: CInt
    private let size = Mutex<off_t>(0)

    /// Creates the file, which begins where these groups stand.
    package init(path: String, at positions: [LogPosition]) throws(LogStoreError) {
        self.path = path
        descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .systemError("open of \(path)") }
        birth = FileStatus.birth(of: path)
        do {
            for (group, last) in positions.enumerated() {
                try append(
                    .entries(GroupID(UInt16(group)), after: last.index, last: last, sealed: [])
                )
            }
            try DataDirectory.sync(parentOf: path)
        } catch {
            unlink(path)
            throw error
        }
    }

    deinit { close(descriptor) }

    /// After an error, such as a full disk, the file is as it was.
    package func append(_ record: BackupRecord) throws(LogStoreError) {
        let bytes = record.encoded
        try size.withLock { (size) throws(LogStoreError) in
            do throws(LogStoreError) {
                try bytes[...].write(to: descriptor, of: path)
                size += off_t(bytes.count)
            } catch {
                if ftruncate(descriptor, size) != 0 { fatal(.disk("\(error)")) }
                throw error
            }
        }
    }

    package func sync() throws(LogStoreError) {
        guard fdatasync(descriptor) == 0 else { throw .systemError("fsync of \(path)") }
    }

    /// Creates the directory, and keeps other writers out of it until this process ends.
    package static func claim(_ directory: String) throws(LogStoreError) {
        try DataDirectory.createDirectories(directory)
        _ = try DataDirectory.lock(directory)
    }
}
