// Checks, moves and removes data directories that no store has open. A restore creates a directory
// under another name, then moves it to its final path.

import Foundation
import Glibc

extension LogStore {
    /// Whether `path` does not exist or is an empty directory.
    package static func isVacant(directory path: String) -> Bool {
        guard access(path, F_OK) == 0 else { return true }
        do {
            return try FileManager.default.contentsOfDirectory(atPath: path).isEmpty
        } catch {
            // Unreadable, or not a directory.
            return false
        }
    }

    /// Returns the path without symbolic links and without "." and "..". Its last part need not
    /// exist.
    package static func resolved(directory path: String) -> String {
        let url = URL(fileURLWithPath: path).standardizedFileURL
        let resolvedURL = url.resolvingSymlinksInPath()
        if access(resolvedURL.path, F_OK) == 0 { return resolvedURL.path }
        let parent = url.deletingLastPathComponent().resolvingSymlinksInPath()
        return parent.appendingPathComponent(url.lastPathComponent).path
    }

    /// Whether a file system is mounted at `path`. A rename cannot replace a mount point.
    package static func isMountPoint(directory path: String) -> Bool {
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

    /// Removes an unused directory with its contents, if it exists. Throws if a store has it open.
    package static func discard(directory path: String) throws(LogStoreError) {
        guard access(path, F_OK) == 0 else { return }
        let lock = try DataDirectory.lock(path)
        defer { DataDirectory.unlock(lock) }
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            throw .io(call: "removal of \(path)", reason: "\(error)")
        }
    }

    /// Renames a closed directory durably. An empty directory at the new path is replaced.
    package static func move(directory old: String, to new: String) throws(LogStoreError) {
        guard rename(old, new) == 0 else { throw .systemError("rename of \(old) to \(new)") }
        try DataDirectory.sync(parentOf: new)
    }
}
