// Fills an empty data directory so that it never looks complete before it is. A restore uses it.
//
//     DIR/unfinished-restore is filled       DIR has no identity: a node refuses to start
//     its files move to DIR                  the same
//     `identity` moves last                  DIR is complete
//
// DIR itself is never renamed or replaced: it may be a mount point, or its parent may belong to
// another user, as with systemd's `StateDirectory`.

import FoundationEssentials
import Glibc
import NodeBasics

package final class StagedDirectory {
    private let target: String
    private let lock: CInt

    /// The directory to fill.
    package var path: String { target + DataDirectory.stagingName }

    /// The names that an interrupted `commit` may have moved. No other name is ever removed.
    private static let movedNames: Set = [
        "durable", "founders", "log.db", "log.db-wal", "peers", "restored", "snapshots", "votes",
    ]

    /// Whether `target` is missing, empty, or contains only what an interrupted attempt has left.
    package static func isVacant(_ target: String) throws(LogStoreError) -> Bool {
        guard access(target, F_OK) == 0 else { return true }
        var status = stat()
        guard stat(target, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else { return false }
        let staging = target + DataDirectory.stagingName
        let isInterrupted = access(staging + DataDirectory.identityName, F_OK) == 0
        return try names(in: target).allSatisfy { name in
            // A new file system has `lost+found`.
            name == "lost+found" || "/" + name == DataDirectory.stagingName
                || isInterrupted && movedNames.contains(name)
        }
    }

    /// Creates and locks `target`, and removes what an interrupted attempt has left. Returns `nil`
    /// if `target` is not vacant.
    package init?(in target: String) throws(LogStoreError) {
        try DataDirectory.createDirectories(target)
        self.target = target
        lock = try DataDirectory.lock(target)
        guard try Self.isVacant(target) else { return nil }
        // The staging directory is emptied last, and stays: it marks the others as leftovers.
        for name in try Self.names(in: target) where Self.movedNames.contains(name) {
            try Self.remove(target + "/" + name)
        }
        try DataDirectory.createDirectories(path)
        try DataDirectory.sync(target)
        for name in try Self.names(in: path) { try Self.remove(path + "/" + name) }
    }

    deinit { DataDirectory.unlock(lock) }

    /// Moves the files to the target, durably. The store at `path` must be closed.
    package func commit() throws(LogStoreError) {
        if let owner = DirectoryAccess(target).rightfulUser { try giveFiles(to: owner) }
        for name in try Self.names(in: path) where "/" + name != DataDirectory.identityName {
            try move("/" + name)
        }
        try DataDirectory.sync(target)
        try move(DataDirectory.identityName)
        try DataDirectory.sync(target)
        // Beside an identity, an empty staging directory does no harm.
        rmdir(path)
    }

    /// Lets root restore for the package's service.
    private func giveFiles(to owner: SystemUser) throws(LogStoreError) {
        // The staging directory stays root's, so that nobody else can exchange a file meanwhile.
        for directory in [path + DataDirectory.snapshotsName, path] {
            for name in try Self.names(in: directory) where !owner.take(directory + "/" + name) {
                throw .systemError("chown of \(directory)/\(name)")
            }
        }
    }

    private func move(_ name: String) throws(LogStoreError) {
        guard rename(path + name, target + name) == 0 else {
            throw .systemError("rename of \(path + name)")
        }
    }

    private static func names(in directory: String) throws(LogStoreError) -> [String] {
        do {
            return try FileManager.default.contentsOfDirectory(atPath: directory)
        } catch {
            throw .io(call: "listing of \(directory)", reason: error.systemReason)
        }
    }

    private static func remove(_ path: String) throws(LogStoreError) {
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            throw .io(call: "removal of \(path)", reason: error.systemReason)
        }
    }
}
