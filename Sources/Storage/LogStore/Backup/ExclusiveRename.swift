// Renames a finished file without replacing an existing file. No system call for this works on
// every file system, so several methods are tried in order until one is supported.

import CLogStore
import Glibc

/// A way to rename a file without replacing another.
enum ExclusiveRename: CaseIterable {
    /// A rename that fails if the name is taken. Supported by local file systems.
    case rename
    /// A hard link; the caller must remove the old name. Supported by network file systems.
    case link
    /// An empty file reserves the name first, and is then replaced. A crash in between leaves the
    /// empty file, which no restore accepts.
    case reserve

    /// Gives the file at `old` the name `new`. The old name may remain; the caller must remove it.
    /// Throws if `new` exists, none of the `methods` is supported, or a call fails.
    static func move(
        _ old: String,
        to new: String,
        methods: [ExclusiveRename] = ExclusiveRename.allCases
    ) throws(LogStoreError) {
        for method in methods {
            if method.attempt(from: old, to: new) { return }
            // Try the next method only if the file system or a sandbox does not support this one.
            guard [EINVAL, ENOSYS, EOPNOTSUPP, EPERM].contains(errno) else { break }
        }
        throw .systemError("making \(new)")
    }

    /// Returns `false` and sets `errno` if this method fails.
    private func attempt(from old: String, to new: String) -> Bool {
        switch self {
        case .rename: return log_store_rename_new(old, new) == 0
        case .link: return Glibc.link(old, new) == 0
        case .reserve:
            let file = open(new, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            guard file >= 0 else { return false }
            close(file)
            if Glibc.rename(old, new) == 0 { return true }
            let reason = errno
            unlink(new)
            errno = reason
            return false
        }
    }
}
