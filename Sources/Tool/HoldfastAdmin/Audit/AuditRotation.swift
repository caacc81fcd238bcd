// Lets the audit trail continue after another program, such as logrotate, has moved, removed or
// emptied its file.

import Glibc
import LogStore
import NodeBasics
import TextFiles

/// The end of a trail, from which a new file continues it.
struct AuditPosition: Equatable {
    /// The hash of the last line.
    var head: String
    var cursor: String
}

/// Stores the position in `.NAME.position` beside the trail, for a process that starts after a
/// rotation. The name is hidden, so that the patterns of logrotate do not match it.
///
/// The file is written after the trail is durable, so it is never ahead. It is not synced: it
/// counts only if the trail's file is empty, and an old position repeats events but loses none.
struct AuditPositionFile {
    let path: String
    /// Far more than the cursor of the largest cluster needs.
    private static let bytesMax = 1024 * 1024

    init(ofTrail trail: String) {
        let (directory, name) = splitPath(trail)
        path = directory + "." + name + ".position"
    }

    /// Returns `nil` if the file is missing or damaged.
    func read() -> AuditPosition? {
        guard let bytes = try? DurableFile.read(path, bytesMax: Self.bytesMax) else { return nil }
        let words = bytes.prefix { $0 != UInt8(ascii: "\n") }.split(separator: UInt8(ascii: " "))
            .map { String(decoding: $0, as: UTF8.self) }
        guard words.count == 3 else { return nil }
        let position = AuditPosition(head: words[0], cursor: words[1])
        return bytes.starts(with: Self.line(position)) ? position : nil
    }

    /// Returns 0, or the `errno` of the failure.
    func write(_ position: AuditPosition) -> CInt {
        let file = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard file >= 0 else { return errno }
        defer { close(file) }
        return writeAll(Self.line(position)[...], to: file)
    }

    /// The line ends with its hash, because it is overwritten in place and a crash may tear it.
    private static func line(_ position: AuditPosition) -> [UInt8] {
        let text = "\(position.head) \(position.cursor)"
        return Array("\(text) \(AuditTrail.hash(Array(text.utf8)[...]))\n".utf8)
    }
}

/// A copy of the trail's file that another program is creating, or has just created.
///
/// logrotate's `copytruncate` copies the file and then empties it, so lines that were added in
/// between are in neither file. The end of the copy shows which events must be read again. The copy
/// is kept open, because it may be compressed and removed right after the truncation.
final class AuditCopy {
    let file: CInt

    /// An older copy is somebody's backup, and unrelated to a truncation.
    private static let ageSecondsMax = 60
    /// Enough to contain the hash of a line, which stands for all earlier lines.
    private static let comparedBytes = 16 * 1024

    var size: Int { FileStatus(descriptor: file).map { Int(clamping: $0.size) } ?? 0 }
    var isRecent: Bool { FileStatus(descriptor: file).map(Self.isRecent) ?? false }

    private init(_ file: CInt) { self.file = file }

    deinit { close(file) }

    /// Returns the longest recent file beside `path` that has a similar name, and whose
    /// contents are a prefix of the open file `original`.
    static func find(of original: CInt, at path: String) -> AuditCopy? {
        let (directory, name) = splitPath(path)
        // With logrotate's `extension`, the copy of `audit.log` is `audit.1.log`.
        let stem = name.utf8.prefix { $0 != UInt8(ascii: ".") }
        let own = FileStatus(descriptor: original)?.number
        return fileNames(in: directory).compactMap { other -> AuditCopy? in
            guard other.utf8.starts(with: stem), let status = FileStatus(directory + other),
                status.number != own, !status.isPipe, isRecent(status)
            else { return nil }
            let file = open(directory + other, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
            guard file >= 0 else { return nil }
            let copy = AuditCopy(file)
            let size = copy.size
            guard let tail = Self.tail(of: file, before: size) else { return nil }
            return tail == Self.tail(of: original, before: size) ? copy : nil
        }.max { $0.size < $1.size }
    }

    /// Returns the last bytes before `end`; `nil` if there are none, or the file is shorter.
    private static func tail(of file: CInt, before end: Int) -> [UInt8]? {
        let count = min(end, comparedBytes)
        var bytes = [UInt8](repeating: 0, count: count)
        return count > 0 && pread(file, &bytes, count, off_t(end - count)) == count ? bytes : nil
    }

    private static func isRecent(_ status: FileStatus) -> Bool {
        time(nil) - status.changeSeconds <= ageSecondsMax
    }
}
