// Wraps the fields of `stat` that identify a file and show whether it has changed.

import CLogStore
import Glibc

package struct FileStatus: Hashable, Sendable {
    package let device: UInt64
    /// The inode number.
    package let number: UInt64
    package let size: UInt64
    package let isPipe: Bool
    package let isRegular: Bool
    /// The group that a directory with the set-group-id bit gives to new files.
    package let inheritedGroup: UInt32?
    /// The last change of the content, owner or permissions.
    package let changeSeconds: Int
    package let changeNanoseconds: Int

    /// Returns `nil` if the file does not exist or its status cannot be read.
    package init?(_ path: String) {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        self.init(status)
    }

    /// Returns `nil` if the descriptor is invalid.
    package init?(descriptor: Int32) {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return nil }
        self.init(status)
    }

    /// Returns when a file was created; 0 if it is missing, or its file system does not record
    /// that.
    package static func birth(of path: String) -> UInt64 { log_store_birth(path) }

    private init(_ status: stat) {
        device = UInt64(status.st_dev)
        number = UInt64(status.st_ino)
        size = UInt64(clamping: status.st_size)
        isPipe = status.st_mode & S_IFMT == S_IFIFO
        isRegular = status.st_mode & S_IFMT == S_IFREG
        inheritedGroup = status.st_mode & S_ISGID != 0 ? status.st_gid : nil
        changeSeconds = status.st_ctim.tv_sec
        changeNanoseconds = status.st_ctim.tv_nsec
    }
}
