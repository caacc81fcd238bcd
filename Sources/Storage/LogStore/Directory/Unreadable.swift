// Treats a file that the disk cannot read as damaged, at startup and in `holdfast verify`. Treating
// it as an I/O error would make every later startup fail, and the node would never get its data
// from the other nodes. A file that cannot be opened is not damaged: the usual cause is a change of
// ownership, which tends to affect all nodes.

import Glibc

extension LogStoreError {
    /// Creates an error from `errno` for a failed read.
    static func unreadable(_ path: String) -> LogStoreError {
        .damage(.unreadable(file: path, reason: String(cString: strerror(errno))))
    }
}

extension DataDirectory {
    /// Replaces SQLite's "malformed" error with one that names the unreadable file, if there is
    /// one. SQLite also reports read errors as corruption, so this reads the journal's files in
    /// full.
    static func diagnose(_ reason: LogStoreError, in directory: String) -> LogStoreError {
        guard case .damage(.database) = reason else { return reason }
        for name in [databaseName, walName] {
            do throws(LogStoreError) {
                try readToEnd(directory + name)
            } catch {
                return error
            }
        }
        return reason
    }

    private static func readToEnd(_ path: String) throws(LogStoreError) {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        // A missing file is reported elsewhere.
        guard file >= 0 else { return }
        defer { Glibc.close(file) }
        var chunk = [UInt8](repeating: 0, count: Limits.journalChunkBytes)
        var count = 1
        while count > 0 {
            count = chunk.withUnsafeMutableBytes { Glibc.read(file, $0.baseAddress, $0.count) }
        }
        guard count == 0 else { throw .unreadable(path) }
    }
}
