// Locks the data directory and checks which node it belongs to. All of this happens before the
// database is opened, so a directory that is refused stays unchanged.
//
//     .           locked while the store is open
//     identity    the node that the directory belongs to
//     durable     the last durable row of the journal (`Sidecar`)
//     votes       the node's votes
//     log.db      the journal, with log.db-wal beside it
//     snapshots   a directory with all snapshots
//     log.db.new  a copy of log.db that will replace it, while encryption is being turned on
//     damaged-N   a damaged journal that was set aside
//     ballast     disk space that the server reserves and can release (`DiskSpace`)
//     applying    the entry that each group is applying (`ApplyRecord`)
//     founders    the initial members of the node's groups (`InitialMembersFile`)
//     founding    exists while a new cluster is bootstrapped (`BootstrapMark`)
//     peers       the peers that the node has met (`PeersFile`)
//     progress    how much the peers have stored (`CopyWatch`)
//     copied      exists while the node runs on a copy of its files (`CopyWatch`)
//     restored    the backup that the data comes from (`RestoreRecord`)
//     upgrade     when the cluster's level rises (`LevelRise`)
//     unfinished-restore  the files of a restore until it is complete (`StagedDirectory`)

import Bytes
import Glibc

struct DataDirectory {
    let path: String
    let identity: Identity
    private let lock: CInt

    var databasePath: String { path + Self.databaseName }
    /// The path of a new database until it replaces the current one.
    var databaseCopyPath: String { path + Self.databaseCopyName }
    var sidecarPath: String { path + Self.sidecarName }
    var walPath: String { path + Self.walName }
    var votesPath: String { path + Self.votesName }
    var snapshotsPath: String { path + Self.snapshotsName }

    static let databaseName = "/log.db"
    static let databaseCopyName = "/log.db.new"
    static let walName = "/log.db-wal"
    static let votesName = "/votes"
    static let sidecarName = "/durable"
    static let snapshotsName = "/snapshots"
    static let identityName = "/identity"
    static let stagingName = "/unfinished-restore"

    /// Opens the directory of the node `expected`. If there is none, creates it with that identity.
    init(path: String, identity expected: Identity) throws(LogStoreError) {
        self.path = path
        try Self.createDirectories(path)
        lock = try Self.lock(path)
        do {
            identity = try Self.verifyOrCreateIdentity(path, expected)
            try Self.createDirectories(path + Self.snapshotsName)
        } catch {
            Self.unlock(lock)
            throw error
        }
    }

    func close() { Self.unlock(lock) }

    // MARK: The lock

    /// Locks the directory. Throws if it is already open or does not exist. The directory itself is
    /// locked, because a file in it could be removed while one process has it locked, and another
    /// process would then lock a new file.
    static func lock(_ path: String) throws(LogStoreError) -> CInt {
        let lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lock >= 0 else { throw .systemError("open of \(path)") }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            let reason =
                errno == EWOULDBLOCK
                ? LogStoreError.inUse(directory: path) : .systemError("lock of \(path)")
            Glibc.close(lock)
            throw reason
        }
        return lock
    }

    static func unlock(_ lock: CInt) {
        // Unlock explicitly: a child process that is being spawned may have a copy of the
        // descriptor, and then closing this one would leave the directory locked until the child
        // closes its copy.
        flock(lock, LOCK_UN)
        Glibc.close(lock)
    }

    // MARK: The identity

    static func identity(in path: String) throws(LogStoreError) -> Identity {
        guard let identity = try identityIfPresent(in: path) else {
            throw .damage(.missingFile(path + identityName))
        }
        return identity
    }

    static func identityIfPresent(in path: String) throws(LogStoreError) -> Identity? {
        guard
            let bytes = try DurableFile.read(path + identityName, bytesMax: Limits.identityBytesMax)
        else {
            guard access(path + stagingName, F_OK) != 0 else {
                throw .unfinishedRestore(directory: path)
            }
            return nil
        }
        do {
            return try Identity(decoding: bytes)
        } catch {
            throw .damage(.identity)
        }
    }

    /// Raises the format number in the identity file to the format of `level`. Returns false if the
    /// stored number is already that high.
    static func raiseFormat(of path: String, to level: ClusterLevel) throws(LogStoreError) -> Bool {
        var identity = try identity(in: path)
        let format = Identity.format(at: level)
        guard identity.format < format else { return false }
        identity.format = format
        try DurableFile.replace(path + identityName, with: identity.encoded)
        return true
    }

    /// Returns the stored identity if it matches `expected`. Stores `expected` if the directory is
    /// new.
    private static func verifyOrCreateIdentity(
        _ path: String,
        _ expected: Identity
    ) throws(LogStoreError) -> Identity {
        if let found = try verifyIdentity(path, expected) { return found }
        try syncAncestors(of: path)
        try DurableFile.replace(path + identityName, with: expected.encoded)
        return expected
    }

    /// Returns the stored identity if it matches `expected`; `nil` if the directory is new.
    static func verifyIdentity(
        _ path: String,
        _ expected: Identity
    ) throws(LogStoreError) -> Identity? {
        if let found = try identityIfPresent(in: path) {
            try found.check(against: expected, directory: path)
            return found
        }
        // If any of these exists, the directory is not new: it has lost its identity file.
        for name in [databaseName, sidecarName, votesName, snapshotsName]
        where access(path + name, F_OK) == 0 {
            throw .damage(.missingFile(path + identityName))
        }
        return nil
    }

    // MARK: Creating and removing files

    /// Creates the directory and any missing parents, durably.
    static func createDirectories(_ path: String) throws(LogStoreError) {
        var current = path.unicodeScalars.first == "/" ? "" : "."
        for part in path.unicodeScalars.split(separator: "/").map(String.init) {
            let parent = current.isEmpty ? "/" : current
            current += "/" + part
            if mkdir(current, 0o700) == 0 {
                // Make the directory durable before its contents. If the directory were missing
                // after a power cut, the node would start as a new one and could vote again.
                try sync(parent)
            } else if errno != EEXIST {
                throw .systemError("making the directory \(current)")
            }
        }
    }

    /// Creates the empty file for a database. SQLite would make it readable for others; the files
    /// that SQLite creates beside it take the mode of this one.
    static func makeEmptyFile(_ path: String) throws(LogStoreError) {
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw .systemError("open of \(path)") }
        Glibc.close(file)
    }

    /// Removes an unfinished copy that a crash left behind.
    func removeDatabaseCopy() throws(LogStoreError) {
        guard unlink(databaseCopyPath) == 0 || errno == ENOENT else {
            throw .systemError("removal of \(databaseCopyPath)")
        }
    }

    // MARK: Syncing

    /// Makes the contents of a file durable.
    static func sync(file path: String) throws(LogStoreError) {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw .systemError("open of \(path)") }
        defer { Glibc.close(file) }
        guard fsync(file) == 0 else { throw .systemError("fsync of \(path)") }
    }

    /// Makes the names of the directory's files durable.
    func sync() throws(LogStoreError) { try Self.sync(path) }

    /// Makes the names of the directory and of its ancestors durable, up to their mount point. The
    /// operator, or a process that crashed, may have created them without a sync.
    private static func syncAncestors(of path: String) throws(LogStoreError) {
        var current = path
        while !LogStore.isMountPoint(directory: current) {
            current += "/.."
            do throws(LogStoreError) {
                try sync(current)
            } catch {
                // The node needs no permission to open an ancestor, but a failed sync is fatal.
                if case .namesNotDurable = error { throw error }
                return
            }
        }
    }

    /// Makes the directory entry of `path` durable.
    static func sync(parentOf path: String) throws(LogStoreError) {
        guard let slash = path.unicodeScalars.lastIndex(of: "/") else { return try sync(".") }
        try sync(slash == path.startIndex ? "/" : String(path[..<slash]))
    }

    /// Makes the names of the files in the directory at `path` durable. Fails for a regular file.
    static func sync(_ path: String) throws(LogStoreError) {
        let directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { throw .systemError("open of \(path)") }
        defer { Glibc.close(directory) }
        guard fsync(directory) == 0 else {
            let reason = String(cString: strerror(errno))
            throw FailedSync.report(.namesNotDurable(directory: path, reason: reason))
        }
    }
}
