// A user of the operating system, for messages about the owners of files.

import Glibc
import Sealing

package struct SystemUser: Hashable, Sendable, CustomStringConvertible {
    package let id: UInt32

    package static var current: SystemUser { SystemUser(id: geteuid()) }

    package var isRoot: Bool { id == 0 }

    /// Whether the package's service runs as this user.
    var isOfPackage: Bool { entry?.name == "holdfast" }

    /// Makes the user the owner of a file. Returns `false`, with `errno`, if that fails.
    func take(_ path: String) -> Bool { lchown(path, id, entry?.group ?? gid_t.max) == 0 }

    /// The user's name or, without one, the id.
    package var description: String { entry?.name ?? "\(id)" }

    /// The argument of `sudo -u`.
    var sudoWord: String { (entry?.name ?? "#\(id)").shellWord }

    private var entry: (name: String, group: gid_t)? {
        var record = passwd()
        var found: UnsafeMutablePointer<passwd>?
        var buffer = [CChar](repeating: 0, count: 16 * 1024)
        return buffer.withUnsafeMutableBufferPointer { buffer in
            guard let start = buffer.baseAddress,
                getpwuid_r(id, &record, start, buffer.count, &found) == 0, found != nil
            else { return nil }
            return (String(cString: record.pw_name), record.pw_gid)
        }
    }

    /// Returns the owner of a file; `nil` if its status cannot be read.
    init?(owning path: String) {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        id = status.st_uid
    }

    init(id: UInt32) { self.id = id }

    /// Makes this process run as the user, with the user's groups, permanently. A user without an
    /// account gets the group of `path`. Returns `false` if the process may not do that.
    package func become(owning path: String) -> Bool {
        var status = stat()
        guard stat(path, &status) == 0 else { return false }
        let entry = entry
        let group = entry?.group ?? status.st_gid
        let result = entry.map { initgroups($0.name, group) } ?? setgroups(0, nil)
        return result == 0 && setgid(group) == 0 && setuid(id) == 0
    }
}
