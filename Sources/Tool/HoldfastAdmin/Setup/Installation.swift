// Replaces a machine's files together, and puts the previous ones back if a later check fails.

import Glibc
import LogStore
package import NodeBasics
import TextFiles

package struct Installation {
    /// The group of the service, if the directory belongs to one.
    private let group: UInt32?
    /// The files that were written, and whether each had a predecessor.
    private var written: [(path: String, hadPrevious: Bool)] = []

    package var paths: [String] { written.map(\.path) }

    package init(in directory: String) throws(FatalReason) {
        try NewCluster.createDirectory(directory)
        group = FileStatus(directory)?.inheritedGroup
    }

    /// Returns the text of a file; `nil` if there is none.
    package static func text(at path: String) throws(FatalReason) -> String? {
        guard access(path, F_OK) == 0 || errno != ENOENT else { return nil }
        do {
            return try FileText.read(path, bytesMax: Invitation.bytesMax)
        } catch {
            throw .disk("\(path) cannot be read: \(error.reason). Run this as root")
        }
    }

    /// Does nothing if the file has this text. Only its owner and the service can read a secret.
    package mutating func write(_ text: String, to path: String, isSecret: Bool = false)
        throws(FatalReason)
    {
        let old = try Self.text(at: path)
        guard old?.trimmedLines != text.trimmedLines else { return }
        let (new, previous) = (path + ".new", path + ".previous")
        try NewCluster.createDirectory(splitPath(path).directory)
        for leftover in [new, previous] { unlink(leftover) }
        let mode: mode_t = !isSecret ? 0o644 : group == nil ? 0o600 : 0o640
        try Self.create(new, with: text, mode: mode, group: group)
        guard old == nil || link(path, previous) == 0, rename(new, path) == 0 else {
            defer { unlink(new) }
            throw NewCluster.cannotCreate(path)
        }
        written.append((path, old != nil))
    }

    /// Creates and syncs a file that must not exist. `mode` overrides the umask.
    static func create(_ path: String, with text: String, mode: mode_t, group: UInt32? = nil)
        throws(FatalReason)
    {
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw NewCluster.cannotCreate(path) }
        defer { close(file) }
        guard writeAll(Array(text.utf8)[...], to: file) == 0,
            fchown(file, .max, group ?? .max) == 0, fchmod(file, mode) == 0, fsync(file) == 0
        else {
            defer { unlink(path) }
            throw NewCluster.cannotCreate(path)
        }
    }

    /// Makes `undo` remove a file that the caller is about to write, unless it exists already.
    mutating func willCreate(_ path: String) {
        if access(path, F_OK) != 0 { written.append((path, false)) }
    }

    package func undo() {
        for (path, hadPrevious) in written.reversed() {
            _ = hadPrevious ? rename(path + ".previous", path) : unlink(path)
        }
    }

    /// Makes the files durable. The previous version of `kept` stays beside it.
    package func finish(keeping kept: String? = nil) throws(FatalReason) {
        for path in paths {
            if path != kept { unlink(path + ".previous") }
            do { try DurableFile.syncNames(beside: path) } catch {
                throw .disk("\(error)")
            }
        }
    }
}
