// Inspects data directories that no store has open.

import FoundationEssentials
import Glibc

extension LogStore {
    /// Whether a file system is mounted at `path`.
    static func isMountPoint(directory path: String) -> Bool {
        var directory = stat()
        var parent = stat()
        guard stat(path, &directory) == 0, stat(path + "/..", &parent) == 0 else { return false }
        // Only `/` is its own parent.
        return directory.st_dev != parent.st_dev || directory.st_ino == parent.st_ino
    }

    /// The size of the unfinished files that `open` removes at startup. 0 if the directory cannot
    /// be read.
    package static func unfinishedBytes(directory path: String) -> UInt64 {
        let snapshots = path + DataDirectory.snapshotsName
        let names = (try? FileManager.default.contentsOfDirectory(atPath: snapshots)) ?? []
        let files =
            names.filter { $0.hasPrefix(UnfinishedFile.prefix) }.map { snapshots + "/" + $0 }
            + [path + DataDirectory.databaseCopyName]
        return files.reduce(0) { sum, file in
            var status = stat()
            return stat(file, &status) == 0 ? sum + UInt64(clamping: status.st_size) : sum
        }
    }
}
