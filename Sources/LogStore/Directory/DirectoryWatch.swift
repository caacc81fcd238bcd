// Notices files that vanish from the directory of a running node, for example by a cleaning job.
// An open file can still be written and synced, but the next start would not find it.

package import RaftCore

/// The files of the journal, which stay open and are never replaced.
package struct JournalWatch {
    private let paths: [String]
    private var known: [String: FileStatus] = [:]

    package init(_ store: LogStore) {
        paths = [
            store.directory.databasePath, store.directory.walPath, store.directory.sidecarPath,
        ]
        _ = lostFile()
    }

    /// Returns the path of a file that is gone, or is another file now.
    package mutating func lostFile() -> String? {
        paths.first { path in
            let status = FileStatus(path)
            guard let old = known[path] else {
                known[path] = status
                return false
            }
            return status?.device != old.device || status?.number != old.number
        }
    }
}

/// Keeps copies of the small files without which a node does not start.
package struct SmallFileWatch {
    private let paths: [String]
    private var copies: [String: (status: FileStatus, bytes: [UInt8])] = [:]

    package init(directory: String) {
        paths = [DataDirectory.identityName, "/peers", "/founders", "/restored"].map {
            directory + $0
        }
    }

    /// Writes the deleted files again, and returns their paths. Call it on the thread that changes
    /// them.
    package mutating func restore() throws(LogStoreError) -> [String] {
        var restored: [String] = []
        for path in paths {
            guard let status = FileStatus(path) else {
                guard let bytes = copies[path]?.bytes else { continue }
                try DurableFile.replace(path, with: bytes)
                restored.append(path)
                continue
            }
            guard status != copies[path]?.status else { continue }
            let bytes = try DurableFile.read(path, bytesMax: Int(clamping: status.size))
            if let bytes { copies[path] = (status, bytes) }
        }
        return restored
    }
}

extension SnapshotFiles {
    /// Returns the index of each group's newest snapshot.
    package func newest() throws(LogStoreError) -> [GroupID: LogIndex] {
        Dictionary(try names().map { ($0.group, $0.position.index) }, uniquingKeysWith: max)
    }
}
