// Checks that this process may use a data directory, before anything in it is opened. Otherwise a
// startup would fail halfway, with an error that blames the disk, and would rename a snapshot that
// it may not read as damaged.
//
// It must never change anything, and must work while a node has the directory open.

import CLogStore
import Glibc
package import NodeBasics
package import RaftCore
package import Sealing

package struct DirectoryAccess {
    private let path: String
    private let user = SystemUser.current

    /// The files that a node changes in place, or writes before it renames them.
    static let writtenNames =
        ["log.db", "log.db-wal", "log.db-shm", "durable", "votes", "applying"]
        + readNames.map { $0 + ".new" }
    /// The files that a node only reads or replaces.
    static let readNames = [
        "founders", "founding", "new-cluster", "peers", "restored", "upgrade", "max-memory",
        "progress", "copied", "identity",
    ]

    package init(_ path: String) { self.path = path }

    /// The directory's owner, if this process is root's and the node is that user's: the user has
    /// created the node, or is the package's. Root could use the directory, but would leave files
    /// in it that the owner cannot open. Root may use other users' directories, as containers do.
    package var rightfulUser: SystemUser? {
        guard user.isRoot, let owner = SystemUser(owning: path), !owner.isRoot else { return nil }
        let creator = SystemUser(owning: path + DataDirectory.identityName)
        return owner.isOfPackage || creator?.isRoot == false ? owner : nil
    }

    /// Whether the node has only ever waited for the others to agree that the cluster is new.
    package var isUnconfirmed: Bool { access(path + "/founding", F_OK) == 0 }

    /// Throws unless this process can create the directory, or use it and all of the node's files.
    package func require() throws(FatalReason) {
        var status = stat()
        guard stat(path, &status) == 0 else { return try requireCreatable() }
        guard status.st_mode & S_IFMT == S_IFDIR else {
            throw .refused("\(path) is not a directory. Correct 'data' or --data.")
        }
        if let owner = rightfulUser {
            throw .refused(
                "\(path) belongs to user \(owner), who could not open the files that root would "
                    + "create in it. Start the node as that user: by its service, or with: "
                    + "sudo -u \(owner.sudoWord) holdfastd"
            )
        }
        try require(path, R_OK | W_OK | X_OK)
        for name in Self.readNames { try require(path + "/" + name, R_OK) }
        for name in Self.writtenNames { try require(path + "/" + name, R_OK | W_OK) }
        try require(path + DataDirectory.snapshotsName, R_OK | W_OK | X_OK)
        let files = SnapshotFiles(in: path, of: ClusterID(high: 0, low: 0), .none)
        // Opening the store reports a directory that cannot be listed.
        for name in (try? files.names()) ?? [] { try require(files.path(name), R_OK) }
    }

    /// Other errors than a lack of rights are left to the code that opens the file.
    private func require(_ file: String, _ mode: CInt) throws(FatalReason) {
        guard faccessat(AT_FDCWD, file, mode, AT_EACCESS) != 0 else { return }
        if errno == EROFS { throw .refused("\(file) is \(Self.readOnlyAdvice)") }
        guard errno == EACCES, let owner = SystemUser(owning: file) else { return }
        let verb = mode == R_OK ? "read" : "write to"
        guard owner != user else {
            throw .refused(
                "the mode of \(file) does not let its owner \(verb) it. Run: chmod -R u+rwX "
                    + path.shellWord
            )
        }
        // A mistyped path may be a directory of the system, which must keep its owner.
        let advice =
            file == path
            ? "Correct 'data' or the node's user. Only if the directory is for this node alone, run"
            : "Run"
        throw .refused(
            "\(file) belongs to user \(owner), and user \(user), who runs this, may not \(verb) "
                + "it. \(advice): chown -R \(user) \(path.shellWord)"
        )
    }

    /// Whether a reboot empties the directory, which need not exist yet.
    package var isInMemory: Bool {
        log_store_is_in_memory(access(path, F_OK) == 0 ? path : existingParent.path) != 0
    }

    private var existingParent: (path: String, status: stat) {
        var parent = path.utf8[...]
        var status = stat()
        var existing: String
        repeat {
            let end = parent.lastIndex(of: UInt8(ascii: "/"))
            parent = parent[..<(end ?? parent.startIndex)]
            existing =
                end == nil ? "." : parent.isEmpty ? "/" : String(decoding: parent, as: UTF8.self)
        } while stat(existing, &status) != 0 && !parent.isEmpty
        return (existing, status)
    }

    private func requireCreatable() throws(FatalReason) {
        let (existing, status) = existingParent
        let start = "the data directory \(path) cannot be"
        guard status.st_mode & S_IFMT == S_IFDIR else {
            throw .refused(
                "\(start) created: \(existing) is no directory. Correct 'data' or --data."
            )
        }
        guard faccessat(AT_FDCWD, existing, X_OK, AT_EACCESS) == 0 || errno != EACCES else {
            throw .refused(
                "\(start) reached: user \(user), who runs this, may not enter \(existing). Start "
                    + "the node as its own user, or give this user access to that directory."
            )
        }
        guard faccessat(AT_FDCWD, existing, W_OK, AT_EACCESS) != 0 else { return }
        if errno == EROFS {
            throw .refused("\(start) created: \(existing) is \(Self.readOnlyAdvice)")
        }
        guard errno == EACCES else { return }
        throw .refused(
            "\(start) created: user \(user), who runs this, may not write to \(existing). Run as "
                + "root: install -d -o \(user) -m 700 \(path.shellWord)"
        )
    }

    private static let readOnlyAdvice =
        "on a read-only file system. Mount a writable volume there (in a systemd unit, name it in "
        + "ReadWritePaths=), or correct 'data' or --data."

    /// Returns whether the directory has data, as opposed to being new. Throws if it is not the
    /// directory of this node, or if `keys` do not open the newest snapshots.
    package func hasData(
        of node: NodeIdentity,
        groupCount: Int,
        keys: SealingKeys
    ) throws(LogStoreError) -> Bool {
        let expected = Identity(node: node, groupCount: groupCount)
        guard try DataDirectory.verifyIdentity(path, expected) != nil else { return false }
        let files = SnapshotFiles(in: path, of: node.cluster, keys)
        // A startup repairs most other problems, and `holdfast verify` finds them.
        for name in ((try? files.names(groupCount: groupCount)) ?? []).compactMap(\.first) {
            do throws(LogStoreError) {
                try files.reader(of: name.group, at: name.position)?.checkEnd()
            } catch {
                if case .missingKey = error { throw error }
            }
        }
        return true
    }

    /// The last entry in each group's newest snapshot, by the names of the files.
    package var snapshotIndexes: [GroupID: LogIndex] {
        // Opening the store reports a directory that cannot be listed.
        (try? SnapshotFiles(in: path, of: ClusterID(high: 0, low: 0), .none).newest()) ?? [:]
    }

    /// Whether a process has the directory open. Asking takes the lock for a moment, so ask only if
    /// no node can start now.
    package var isInUse: Bool {
        do throws(LogStoreError) {
            DataDirectory.unlock(try DataDirectory.lock(path))
            return false
        } catch {
            return error == .inUse(directory: path)
        }
    }
}
