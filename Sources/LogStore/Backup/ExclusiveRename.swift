// Renames a finished file without replacing an existing file. No system call for this works on
// every file system, so several methods are tried in order until one is supported.

import CLogStore
import Glibc

enum ExclusiveRename: CaseIterable {
    /// A rename that fails if the name is taken. Supported by local file systems.
    case rename
    /// A hard link; the caller must remove the old name. Supported by network file systems.
    case link
    /// An empty file reserves the name first, and is then replaced. A crash in between leaves the
    /// empty file, which no restore accepts.
    case reserve

    /// Renames the file at `old` to `new`. Throws if that name is taken, or if the file system
    /// supports none of the `methods`.
    static func move(
        _ old: String,
        to new: String,
        methods: [ExclusiveRename] = ExclusiveRename.allCases
    ) throws(LogStoreError) {
        for method in methods {
            if method.attempt(from: old, to: new) { return }
            // The errors for a call or a flag that the file system or a sandbox does not support.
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
