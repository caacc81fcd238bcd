// Decides whether a keys file is private enough. Its owner may have any access, and other users
// none. Its group may only read it, and only in these cases:
// - The process is in that group. Kubernetes mounts secrets that way.
// - It is root's group. systemd gives a secret to root and lets one user read it through an ACL,
//   which `stat` shows as read access for the group.
// - The process runs as root, which manages the files of services.

import Glibc

/// The rights of a process that reads a keys file.
struct KeyFileAccess {
    static let groupRead: mode_t = 0o040

    var groups: Set<gid_t>
    var isRoot = false

    static var current: KeyFileAccess {
        var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        let count = getgroups(CInt(groups.count), &groups)
        let all = Set(groups.prefix(Int(max(0, count))) + [getegid()])
        return KeyFileAccess(groups: all, isRoot: geteuid() == 0)
    }

    /// Whether only the owner, and perhaps a trusted group, can read the file, and only the owner
    /// can change it.
    func allows(_ file: stat) -> Bool {
        switch file.st_mode & 0o077 {
        case 0: true
        case Self.groupRead: file.st_gid == 0 || canAssignFile(to: file.st_gid)
        default: false
        }
    }

    func canAssignFile(to group: gid_t) -> Bool { isRoot || groups.contains(group) }
}
