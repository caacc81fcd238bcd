// Reads and writes a key ring in a file. The file is read only if no other user can change it, and
// at most a trusted group can read it (`KeyFileAccess`). It is replaced atomically: after a power
// cut the old or the new ring is there, never a mixture. The temporary file is never more widely
// readable than the final one.
//
// In: a path, and a ring to write. Out: the ring in the file. It must never write a key to any file
// except this one and the temporary file that replaces it.

import Glibc
import TextFiles

package enum KeyFile {
    /// Returns the ring in the file, which must be a regular file that `KeyFileAccess` allows.
    package static func read(_ path: String) throws(KeySourceError) -> KeyRing {
        // Without O_NONBLOCK, opening a pipe would block until another process writes to it.
        let file = Glibc.open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)
        guard file >= 0 else {
            switch errno {
            case ENOENT: throw .missingFile(path)
            case EACCES:
                var status = stat()
                guard stat(path, &status) == 0 else {
                    throw .closedDirectory(path, user: geteuid())
                }
                throw .notReadable(path, user: geteuid())
            default: throw .systemError("open", path)
            }
        }
        defer { Glibc.close(file) }
        // Checks the open file: the path may name a different file by now.
        var status = stat()
        guard fstat(file, &status) == 0 else { throw .systemError("fstat", path) }
        try checkTypeAndOwner(status, path)
        guard KeyFileAccess.current.allows(status) else {
            throw .openToOthers(path, mode: status.st_mode & 0o7777)
        }
        guard status.st_size <= Limits.ringBytesMax else {
            throw .unreadable(source: path, .tooLong)
        }
        let bytes: [UInt8]
        do {
            bytes = try FileText.bytes(of: file, bytesMax: Limits.ringBytesMax)
        } catch {
            throw .io(call: "read", path: path, reason: error.reason)
        }
        do {
            return try KeyRing(decoding: bytes)
        } catch {
            throw .unreadable(source: path, error)
        }
    }

    /// Locks the file against other processes that call this, until this process ends. Call it
    /// before reading a ring that is to be changed. Waits up to `Limits.lockTimeout` if another
    /// process has the lock.
    package static func lock(_ path: String) throws(KeySourceError) {
        // A separate, empty file, because each change replaces the keys file. It is never removed:
        // otherwise two processes could each lock a file of this name.
        let lock = path + ".lock"
        let handle = Glibc.open(lock, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard handle >= 0 else { throw .systemError("open", lock) }
        let deadline = ContinuousClock.now + Limits.lockTimeout
        while flock(handle, LOCK_EX | LOCK_NB) != 0 {
            guard errno == EINTR || errno == EWOULDBLOCK else { throw .systemError("lock", lock) }
            guard .now < deadline else {
                let reason = "another process has held it for \(Limits.lockTimeout)"
                throw .io(call: "lock", path: lock, reason: reason)
            }
            usleep(20_000)
        }
    }

    /// Writes the ring, and returns when it is durable. The file is readable only by its owner, and
    /// by the old file's group if that group could read it and this process can assign it.
    package static func write(_ ring: KeyRing, to path: String) throws(KeySourceError) {
        // The rename replaces the old file with a regular file of this user. So refuse a symbolic
        // link, and a file that belongs to neither this user nor root.
        var status = stat()
        var group: gid_t?
        if lstat(path, &status) == 0 {
            try checkTypeAndOwner(status, path)
            let isGroupReadable = status.st_mode & 0o077 == KeyFileAccess.groupRead
            if isGroupReadable, KeyFileAccess.current.canAssignFile(to: status.st_gid) {
                group = status.st_gid
            }
        } else if errno != ENOENT {
            throw .systemError("lstat", path)
        }
        let temporary = path + ".new"
        // Removes a file that a crash has left, which may have any mode. If this fails,
        // `createFile` reports it.
        unlink(temporary)
        do throws(KeySourceError) {
            try createFile(temporary, ring.encoded, for: group)
            guard rename(temporary, path) == 0 else { throw .systemError("rename", temporary) }
        } catch {
            unlink(temporary)
            throw error
        }
        try syncDirectory(of: path)
    }

    /// Writes the ring to a new file, which only its owner, and `group` if given, can read. Throws
    /// if the file exists.
    package static func create(
        _ ring: KeyRing,
        at path: String,
        for group: UInt32?
    ) throws(KeySourceError) {
        try createFile(path, ring.encoded, for: group)
        try syncDirectory(of: path)
    }

    private static func checkTypeAndOwner(_ status: stat, _ path: String) throws(KeySourceError) {
        guard status.st_mode & S_IFMT == S_IFREG else { throw .notAFile(path) }
        guard status.st_uid == geteuid() || status.st_uid == 0 else {
            throw .otherOwner(path, owner: status.st_uid)
        }
    }

    /// Creates and syncs a file that only its owner, and `group` if given, can read.
    private static func createFile(
        _ path: String,
        _ bytes: [UInt8],
        for group: gid_t?
    ) throws(KeySourceError) {
        // O_EXCL: never writes into an existing file of another user.
        let flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW
        let file = Glibc.open(path, flags, 0o600)
        guard file >= 0 else { throw .systemError("open", path) }
        var isComplete = false
        defer {
            Glibc.close(file)
            if !isComplete { unlink(path) }
        }
        if let group, fchown(file, uid_t.max, group) != 0 { throw .systemError("fchown", path) }
        // Overrides the umask.
        let mode = 0o600 | (group == nil ? 0 : KeyFileAccess.groupRead)
        guard fchmod(file, mode) == 0 else { throw .systemError("fchmod", path) }
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw .systemError("write", path) }
            rest = rest.dropFirst(count)
        }
        guard fsync(file) == 0 else { throw .systemError("fsync", path) }
        isComplete = true
    }

    private static func syncDirectory(of path: String) throws(KeySourceError) {
        let directory = splitPath(path).directory + "."
        let handle = Glibc.open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard handle >= 0 else { throw .systemError("open", directory) }
        defer { Glibc.close(handle) }
        guard fsync(handle) == 0 else { throw .systemError("fsync", directory) }
    }
}
