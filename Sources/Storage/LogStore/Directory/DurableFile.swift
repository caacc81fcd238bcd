// Replaces small files as a whole: after a power cut either the old or the new contents exist,
// never a mixture.

import Glibc
import NodeBasics

package enum DurableFile {
    /// Reads the file; `nil` if there is none. Stops once it has read more than `bytesMax` bytes,
    /// so the caller can detect an oversized file.
    package static func read(_ path: String, bytesMax: Int) throws(LogStoreError) -> [UInt8]? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else {
            if errno == ENOENT { return nil }
            throw .systemError("open of \(path)")
        }
        defer { close(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 * 1024)
        while bytes.count <= bytesMax {
            let count = Glibc.read(file, &chunk, chunk.count)
            guard count >= 0 else { throw .unreadable(path) }
            guard count > 0 else { return bytes }
            bytes += chunk[..<count]
        }
        return bytes
    }

    /// Replaces the file durably. Throws `noSpace` if the disk is full; then the file still has its
    /// old contents.
    package static func replace(_ path: String, with bytes: [UInt8]) throws(LogStoreError) {
        try replace(path) { _ in bytes }
    }

    /// The same, for contents that depend on the new file. `bytes` receives its temporary path.
    package static func replace(_ path: String, bytes: (String) -> [UInt8]) throws(LogStoreError) {
        let temporary = path + ".new"
        let file = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw failure("open of \(temporary)") }
        defer { close(file) }
        try write(bytes(temporary), to: file, temporary)
        guard fsync(file) == 0 else { throw failure("fsync of \(temporary)") }
        guard rename(temporary, path) == 0 else { throw failure("rename of \(temporary)") }
        try DataDirectory.sync(parentOf: path)
    }

    /// Appends to the open file `file`. The data is durable when this returns, except on pipes and
    /// terminals, which cannot be synced.
    package static func append(
        _ bytes: [UInt8],
        to file: CInt,
        named name: String
    ) throws(LogStoreError) {
        try write(bytes, to: file, name)
        guard fsync(file) == 0 || errno == EINVAL else { throw failure("fsync of \(name)") }
    }

    private static func write(_ bytes: [UInt8], to file: CInt, _ path: String) throws(LogStoreError)
    {
        let code = writeAll(bytes[...], to: file)
        guard code == 0 else { throw failure("write of \(path)", code: code) }
    }

    private static func failure(_ call: String, code: CInt = errno) -> LogStoreError {
        code == ENOSPC || code == EDQUOT ? .noSpace(call: call) : .systemError(call, code: code)
    }

    /// Makes the names in the directory of `path` durable, after files were renamed.
    package static func syncNames(beside path: String) throws(LogStoreError) {
        try DataDirectory.sync(parentOf: path)
    }

    /// Removes the file durably.
    package static func remove(_ path: String) throws(LogStoreError) {
        guard unlink(path) == 0 || errno == ENOENT else { throw .systemError("removal of \(path)") }
        try DataDirectory.sync(parentOf: path)
    }
}
