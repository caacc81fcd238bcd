// Keeps copies of the small files without which a node does not start, and writes them again if
// they vanish while it runs.

import Glibc
package import RaftCore

package struct SmallFileWatch {
    private let directory: String
    private let snapshots: SnapshotFiles
    private var copies: [String: (status: FileStatus, bytes: [UInt8])] = [:]

    package init(directory: String, snapshots: SnapshotFiles) {
        (self.directory, self.snapshots) = (directory, snapshots)
    }

    /// Returns the paths of the files that it has written. `empty` are the groups that have only
    /// their first snapshot. Call this on the thread that changes the files.
    package mutating func restore(empty: [GroupID]) throws(LogStoreError) -> [String] {
        if mkdir(directory + DataDirectory.snapshotsName, 0o700) == 0 {
            try DataDirectory.sync(directory)
        }
        let names = [DataDirectory.identityName, "/peers", "/founders", "/restored"]
        let paths =
            names.map { directory + $0 }
            + empty.map { snapshots.path(SnapshotName(group: $0, position: .origin)) }
        let wanted = Set(paths)
        copies = copies.filter { wanted.contains($0.key) }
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
    package func newest() throws(LogStoreError) -> [GroupID: LogIndex] {
        Dictionary(try names().map { ($0.group, $0.position.index) }, uniquingKeysWith: max)
    }
}
