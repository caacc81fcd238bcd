// Writes the audit trail: a file of JSON lines, each with the SHA-256 of the previous line. If a
// line is changed, removed or moved, the chain is broken there.
//
//     {"previous":"HASH","time":...}
//     {"previous":"HASH","time":...,"cursor":"..."}     the last line of a batch
//
// A batch is the events of one `add`; its cursor is the position after them in the cluster's event
// stream.
//
// A crash may leave part of a batch. So a reopened trail is truncated after its last line with a
// cursor, and the events after that are read again: none is lost or duplicated.
//
// A full file is renamed to `PATH.TIME`, in Unix seconds. Its successor is prepared as `PATH.new`,
// and continues the chain with the line `audit_continued`. So does a new file at PATH after another
// program has rotated the old one (`AuditRotation.swift`).

package import Bytes
import Crypto
import Glibc
import LogStore
import NodeBasics

/// Links each line to the previous one by its hash.
struct AuditChain {
    /// The hash of the last line.
    var head = AuditTrail.firstHash

    /// Returns the next line, without a newline. `cursor` is the reader's position after it.
    mutating func line(_ event: JSON, cursor: String? = nil) -> [UInt8] {
        guard case .object(let fields) = event else { return [] }
        let first = [(key: "previous", value: JSON.text(head))]
        let last = cursor.map { [(key: "cursor", value: JSON.text($0))] } ?? []
        let line = Array(JSON.object(first + fields + last).encoded.utf8)
        head = AuditTrail.hash(line[...])
        return line
    }
}

/// A destination for events. It stores them together with their cursor, so a reader that resumes at
/// `cursor` after a crash neither skips an event nor adds one twice.
package protocol AuditLog: AnyObject {
    /// The hash of the last line.
    var head: String { get }
    /// The position of the event reader after the last batch.
    var cursor: String { get }
    /// Stores a batch. Returns `false` if the reader must read again from `cursor` instead.
    @discardableResult
    func add(_ events: [JSON], cursor: String) throws -> Bool
}

package final class AuditTrail: AuditLog {
    private let path: String
    /// The cursor of a reader that has read nothing yet.
    private let startCursor: String
    /// The file is rotated when it reaches this size.
    private let bytesMax: Int
    private let positionFile: AuditPositionFile
    private let notice: (String) -> Void
    private var hasReportedPosition = false
    private var file: CInt = -1
    private var byteCount = 0
    private var recentCopy: AuditCopy?
    private var chain = AuditChain()
    package var head: String { chain.head }
    package private(set) var cursor: String

    /// The `previous` hash of the first line: 64 hexadecimal digits, like every SHA-256.
    package static let firstHash = String(repeating: "0", count: 64)
    static let lineStart = "{\"previous\":\""
    private static let cursorKey = ",\"cursor\":\""

    static func otherFile(_ path: String) -> FatalReason {
        .disk("\(path) is not an audit trail of this kind: choose another file")
    }

    /// Opens a trail to append to, or creates one for a reader at the cursor `start`. `notice`
    /// receives messages for the operator.
    package init(
        _ path: String,
        bytesMax: Int,
        from start: String,
        notice: @escaping (String) -> Void = { _ in }
    ) throws {
        self.path = path
        self.bytesMax = bytesMax
        self.notice = notice
        positionFile = AuditPositionFile(ofTrail: path)
        startCursor = start
        cursor = start
        try resume { positionFile.read() }
    }

    deinit { if file >= 0 { close(file) } }

    private var position: AuditPosition {
        get { AuditPosition(head: chain.head, cursor: cursor) }
        set { (chain.head, cursor) = (newValue.head, newValue.cursor) }
    }

    /// Opens the file at `path`, and continues after its last batch. If it has none, continues
    /// after `previous`, or begins a new trail.
    private func resume(orAfter previous: () -> AuditPosition?) throws {
        if file >= 0 { close(file) }
        file = -1
        file = try Self.open(path)
        let end = try Self.lastBatchEnd(of: file, Int(lseek(file, 0, SEEK_END)), path)
        byteCount = end?.offset ?? 0
        guard ftruncate(file, off_t(byteCount)) == 0 else {
            throw LogStoreError.systemError("truncation of \(path)")
        }
        if let end {
            position = AuditPosition(head: Self.hash(end.line), cursor: end.cursor)
        } else {
            // The first line needs a cursor: `lastBatchEnd` refuses a file that has lines but no
            // cursor, which a crash during the first batch would otherwise leave.
            let previous = previous()
            if let previous { position = previous }
            let event: JSON = ["event": .text(previous == nil ? "audit_begun" : "audit_continued")]
            let line = chain.line(event, cursor: cursor) + [UInt8(ascii: "\n")]
            try DurableFile.append(line, to: file, named: path)
            do {
                try DurableFile.syncNames(beside: path)
            } catch {
                // Syncing a directory needs the permission to read it, which a writer may lack.
                if case .namesNotDurable = error { throw error }
            }
            byteCount = line.count
        }
        savePosition()
    }

    /// Opens and locks the file at `path`.
    static func open(_ path: String) throws -> CInt {
        while true {
            // A crash during rotation may have left only the new file.
            if access(path, F_OK) != 0 { rename(path + ".new", path) }
            let file = Glibc.open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw LogStoreError.systemError("open of \(path)") }
            var tries = 0
            // An exiting process may still hold the lock briefly, so poll for up to a second.
            while flock(file, LOCK_EX | LOCK_NB) != 0 {
                guard tries < 20 else {
                    close(file)
                    throw FatalReason.disk("another process writes to \(path)")
                }
                tries += 1
                usleep(50_000)
            }
            // Another process may have replaced the file meanwhile.
            if FileStatus(descriptor: file)?.number == FileStatus(path)?.number { return file }
            close(file)
        }
    }

    /// Returns the last line with a cursor, and the offset after it; `nil` if the file is empty or
    /// has only part of the first line. Throws if any other file has no cursor, so that a file
    /// named by mistake is not truncated.
    private static func lastBatchEnd(of file: CInt, _ size: Int, _ path: String) throws -> (
        line: ArraySlice<UInt8>, cursor: String, offset: Int
    )? {
        guard size >= 0 else { throw otherFile(path) }
        // Search the end of the file, and a longer part of it each time that no cursor is found.
        var length = min(size, 64 * 1024)
        while length > 0 {
            var bytes = [UInt8](repeating: 0, count: length)
            guard pread(file, &bytes, length, off_t(size - length)) == length else {
                throw LogStoreError.systemError("read of \(path)")
            }
            var rest = bytes[...]
            while let end = rest.lastIndex(of: UInt8(ascii: "\n")) {
                let previousEnd = rest[..<end].lastIndex(of: UInt8(ascii: "\n"))
                // The line may begin before the part that was read.
                guard let start = previousEnd.map({ $0 + 1 }) ?? (length == size ? 0 : nil) else {
                    break
                }
                if let cursor = Self.cursor(in: rest[start..<end]) {
                    return (rest[start..<end], cursor, size - length + end + 1)
                }
                rest = rest[..<start]
            }
            if length == size {
                let isPartialFirstLine =
                    !bytes.contains(UInt8(ascii: "\n"))
                    && zip(bytes, lineStart.utf8).allSatisfy { $0 == $1 }
                guard isPartialFirstLine else { throw otherFile(path) }
                return nil
            }
            length = min(size, length * 4)
        }
        return nil
    }

    /// Returns CURSOR if the line ends with `,"cursor":"CURSOR"}`. User input cannot forge this
    /// ending, because its quotation marks are escaped.
    private static func cursor(in line: ArraySlice<UInt8>) -> String? {
        let quote = UInt8(ascii: "\"")
        guard line.suffix(2).elementsEqual("\"}".utf8) else { return nil }
        let text = line.dropLast(2)
        let value = text[(text.lastIndex(of: quote) ?? text.endIndex)...].dropFirst()
        let key = text.dropLast(value.count).suffix(cursorKey.utf8.count)
        guard key.elementsEqual(cursorKey.utf8) else { return nil }
        return String(decoding: value, as: UTF8.self)
    }

    static func hash(_ line: ArraySlice<UInt8>) -> String {
        String(decoding: Hex.digits(SHA256.hash(data: line)), as: UTF8.self)
    }

    // MARK: Adding

    /// Appends a line for each event, and returns when they are durable. `cursor` is the reader's
    /// position after them. Returns `false` if another program has rotated the file.
    @discardableResult
    package func add(_ events: [JSON], cursor: String) throws -> Bool {
        guard isAtPath, fileSize >= byteCount else {
            try continueAfterRotation()
            return false
        }
        var events = events
        if events.isEmpty {
            // Store the first real cursor even without events. A later run that began at
            // `startCursor` again could not detect that the cluster has dropped events in between.
            guard self.cursor == startCursor, cursor != startCursor else { return true }
            events = [["event": .text("audit_nothing_yet")]]
        }
        if byteCount >= bytesMax { try rotateFile() }
        var extended = chain
        var lines: [UInt8] = []
        for (index, event) in events.enumerated() {
            let lineCursor = index == events.count - 1 ? cursor : nil
            lines += extended.line(event, cursor: lineCursor) + [UInt8(ascii: "\n")]
        }
        guard try append(lines) else {
            try continueAfterRotation()
            return false
        }
        position = AuditPosition(head: extended.head, cursor: cursor)
        savePosition()
        return true
    }

    /// Appends a batch durably. Returns `false` if a rotation during the write may have lost it.
    private func append(_ lines: [UInt8]) throws -> Bool {
        let code = writeAll(lines[...], to: file)
        guard code == 0 else { throw LogStoreError.systemError("write of \(path)", code: code) }
        // These checks precede the slow sync: a rotation that begins after them has the batch.
        if recentCopy?.isRecent == false { recentCopy = nil }
        recentCopy = AuditCopy.find(of: file, at: path) ?? recentCopy
        var status = stat()
        guard fstat(file, &status) == 0, status.st_nlink > 0 else { return false }
        guard status.st_size >= byteCount + lines.count else {
            // If the file was emptied just before the write, the batch lacks its first line.
            if status.st_size == lines.count, ftruncate(file, 0) != 0 {
                throw LogStoreError.systemError("truncation of \(path)")
            }
            return false
        }
        try DurableFile.append([], to: file, named: path)
        byteCount += lines.count
        return true
    }

    /// A failure does not stop the trail: only its file, not its directory, has to be writable.
    private func savePosition() {
        let code = positionFile.write(position)
        guard code != 0, !hasReportedPosition else { return }
        hasReportedPosition = true
        notice(
            "\(positionFile.path) cannot be written: \(String(cString: strerror(code))). If "
                + "\(path) is rotated while this command is stopped, events will be repeated"
        )
    }

    // MARK: Rotating

    private var fileSize: Int { Int(lseek(file, 0, SEEK_END)) }

    /// Whether `path` still names the open file.
    private var isAtPath: Bool {
        guard let own = FileStatus(descriptor: file), let named = FileStatus(path) else {
            return false
        }
        return (own.device, own.number) == (named.device, named.number)
    }

    /// Continues in the file that is now at `path`, after the last batch that the old one keeps.
    private func continueAfterRotation() throws {
        var previous = position
        let wasTruncated = isAtPath
        if wasTruncated, let copy = recentCopy, copy.isRecent, copy.size <= byteCount,
            let end = try? Self.lastBatchEnd(of: copy.file, copy.size, path)
        {
            previous = AuditPosition(head: Self.hash(end.line), cursor: end.cursor)
        }
        recentCopy = nil
        // logrotate creates the new file and then sets its owner. It fails if the file exists.
        for _ in 0..<10 where access(path, W_OK) != 0 { usleep(50_000) }
        try resume { previous }
        let change = wasTruncated ? "truncated" : "moved or removed"
        notice("\(path) was \(change); the trail continues in a new file")
    }

    /// Renames the old file, adding a timestamp, and continues the chain in a new file.
    private func rotateFile() throws {
        let event: JSON = ["event": .text("audit_continued")]
        let lines = chain.line(event, cursor: cursor) + [UInt8(ascii: "\n")]
        let new = path + ".new"
        try DurableFile.replace(new, with: lines)
        let next = try Self.open(new)
        var number = time(nil)
        while access("\(path).\(number)", F_OK) == 0 { number += 1 }
        guard rename(path, "\(path).\(number)") == 0 else {
            throw LogStoreError.systemError("renaming of \(path)")
        }
        // A process starting concurrently may already have renamed the new file.
        rename(new, path)
        try DurableFile.syncNames(beside: path)
        close(file)
        file = next
        byteCount = lines.count
        recentCopy = nil
        savePosition()
    }
}
