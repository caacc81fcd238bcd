// Inspects data directories that no store has open.

import FoundationEssentials

extension LogStore {
    static func isMountPoint(directory path: String) -> Bool {
        guard let own = FileStatus(path), let parent = FileStatus(path + "/..") else {
            return false
        }
        // Only `/` is its own parent.
        return own.device != parent.device || own.number == parent.number
    }

    /// The size of the unfinished files that `open` removes at startup. 0 if the directory cannot
    /// be read.
    package static func unfinishedBytes(directory path: String) -> UInt64 {
        let snapshots = path + DataDirectory.snapshotsName
        let names = (try? FileManager.default.contentsOfDirectory(atPath: snapshots)) ?? []
        let files =
            names.filter { $0.hasPrefix(UnfinishedFile.prefix) }.map { snapshots + "/" + $0 }
            + [path + DataDirectory.databaseCopyName]
        return files.reduce(0) { $0 + (FileStatus($1)?.size ?? 0) }
    }
}
