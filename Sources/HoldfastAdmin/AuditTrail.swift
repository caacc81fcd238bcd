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
// and continues the chain with the line `audit_continued`.

package import Bytes
import Crypto
import Glibc
package import LogStore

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
    func add(_ events: [JSON], cursor: String) throws(AuditTrail.Failure)
}

/// An audit log in a local file.
package final class AuditTrail: AuditLog {
    private let path: String
    /// The cursor of a reader that has read nothing yet.
    private let startCursor: String
    /// The file is rotated when it reaches this size.
    private let bytesMax: Int
    private var file: CInt
    private var byteCount: Int
    private var chain = AuditChain()
    package var head: String { chain.head }
    package private(set) var cursor: String

    /// The `previous` hash of the first line: 64 hexadecimal digits, like every SHA-256.
    package static let firstHash = String(repeating: "0", count: 64)
    fileprivate static let lineStart = "{\"previous\":\""
    private static let cursorKey = ",\"cursor\":\""

    package enum Failure: Error, CustomStringConvertible {
        case inUse(String)
        case otherFile(String)
        case file(LogStoreError)

        package var description: String {
            switch self {
            case .inUse(let path): "another process writes to \(path)"
            case .otherFile(let path):
                "\(path) is not an audit trail of this kind: choose another file"
            case .file(let error): "\(error)"
            }
        }
    }

    /// Opens a trail to append to, or creates one for a reader at the cursor `start`.
    package init(_ path: String, bytesMax: Int, from start: String) throws(Failure) {
        self.path = path
        self.bytesMax = bytesMax
        startCursor = start
        file = try Self.open(path)
        cursor = start
        byteCount = 0
        let size = Int(lseek(file, 0, SEEK_END))
        if let end = try Self.lastBatchEnd(of: file, size, path) {
            (chain.head, cursor, byteCount) = (Self.hash(end.line), end.cursor, end.offset)
        }
        guard ftruncate(file, off_t(byteCount)) == 0 else {
            throw .file(.systemError("truncation of \(path)"))
        }
        // The first line needs a cursor: `lastBatchEnd` refuses a file that has lines but no
        // cursor, which a crash during the first batch would otherwise leave.
        if byteCount == 0 { try add([["event": .text("audit_begun")]], cursor: start) }
    }

    deinit { close(file) }

    /// Opens and locks the file at `path`.
    static func open(_ path: String) throws(Failure) -> CInt {
        while true {
            // A crash during rotation may have left only the new file.
            if access(path, F_OK) != 0 { rename(path + ".new", path) }
            let file = Glibc.open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw .file(.systemError("open of \(path)")) }
            var tries = 0
            // An exiting process may still hold the lock briefly, so poll for up to a second.
            while flock(file, LOCK_EX | LOCK_NB) != 0 {
                guard tries < 20 else {
                    close(file)
                    throw .inUse(path)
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
    private static func lastBatchEnd(
        of file: CInt,
        _ size: Int,
        _ path: String
    ) throws(Failure) -> (line: ArraySlice<UInt8>, cursor: String, offset: Int)? {
        guard size >= 0 else { throw .otherFile(path) }
        // Search the end of the file, and a longer part of it each time that no cursor is found.
        var length = min(size, 64 * 1024)
        while length > 0 {
            var bytes = [UInt8](repeating: 0, count: length)
            guard pread(file, &bytes, length, off_t(size - length)) == length else {
                throw .file(.systemError("read of \(path)"))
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
                guard isPartialFirstLine else { throw .otherFile(path) }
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

    fileprivate static func hash(_ line: ArraySlice<UInt8>) -> String {
        String(decoding: Hex.digits(SHA256.hash(data: line)), as: UTF8.self)
    }

    // MARK: Adding

    /// Appends a line for each event, and returns when they are durable. `cursor` is the reader's
    /// position after them.
    package func add(_ events: [JSON], cursor: String) throws(Failure) {
        var events = events
        if events.isEmpty {
            // Store the first real cursor even without events. A later run that began at
            // `startCursor` again could not detect that the cluster has dropped events in between.
            guard self.cursor == startCursor, cursor != startCursor else { return }
            events = [["event": .text("audit_nothing_yet")]]
        }
        if byteCount >= bytesMax { try rotateFile() }
        var lines: [UInt8] = []
        for (index, event) in events.enumerated() {
            let lineCursor = index == events.count - 1 ? cursor : nil
            lines += chain.line(event, cursor: lineCursor) + [UInt8(ascii: "\n")]
        }
        do {
            try DurableFile.append(lines, to: file, named: path)
        } catch {
            throw .file(error)
        }
        byteCount += lines.count
        self.cursor = cursor
    }

    /// Renames the old file, adding a timestamp, and continues the chain in a new file.
    private func rotateFile() throws(Failure) {
        let event: JSON = ["event": .text("audit_continued")]
        let lines = chain.line(event, cursor: cursor) + [UInt8(ascii: "\n")]
        let new = path + ".new"
        do {
            try DurableFile.replace(new, with: lines)
            let next = try Self.open(new)
            var number = time(nil)
            while access("\(path).\(number)", F_OK) == 0 { number += 1 }
            guard rename(path, "\(path).\(number)") == 0 else {
                throw Failure.file(.systemError("renaming of \(path)"))
            }
            // A process starting concurrently may already have renamed the new file.
            rename(new, path)
            try DurableFile.syncNames(beside: path)
            close(file)
            file = next
        } catch let error as Failure {
            throw error
        } catch let error as LogStoreError {
            throw .file(error)
        } catch {
            throw .file(.systemError("replacement of \(path)"))
        }
        byteCount = lines.count
    }
}

// MARK: Verifying

/// Verifies the chain through all files of a trail.
package struct AuditCheck {
    package private(set) var lineCount = 0
    /// Whether the oldest file is not the beginning of the trail.
    package private(set) var isContinued = false
    /// Whether the last line is incomplete: it is being written, or a crash has truncated it.
    package private(set) var isUnfinished = false
    /// Whether a line has the hash that was passed to the initializer.
    package private(set) var isFound = false
    /// The hash of the last line that was checked; `nil` before the first.
    private var head: String?
    private let expectedHash: String?

    package init(lookingFor expectedHash: String? = nil) {
        self.expectedHash = expectedHash?.lowercased()
    }

    /// Returns all files of a trail, the oldest first.
    package static func files(of path: String) -> [String] {
        let slash = path.lastIndex(of: "/")
        let directory = slash.map { String(path[...$0]) } ?? "./"
        let prefix = path[(slash.map { path.index(after: $0) } ?? path.startIndex)...] + "."
        guard let stream = opendir(directory) else { return [path] }
        defer { closedir(stream) }
        var numbers: [Int] = []
        while let entry = readdir(stream) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name.hasPrefix(prefix), let number = Int(name.dropFirst(prefix.count)) {
                numbers.append(number)
            }
        }
        return numbers.sorted().map { "\(path).\($0)" } + [path]
    }

    /// Returns the number of the first line that breaks the hash chain; `nil` if none does. Call it
    /// for each file in the order of `files(of:)`: the chain continues from one file to the next.
    package mutating func firstBreak(in path: String) throws(LogStoreError) -> Int? {
        guard let stream = fopen(path, "r") else { throw .systemError("open of \(path)") }
        defer { fclose(stream) }
        var buffer: UnsafeMutablePointer<CChar>?
        var capacity = 0
        defer { free(buffer) }
        var number = 0
        while true {
            let count = getline(&buffer, &capacity, stream)
            guard count > 0, let buffer else {
                guard ferror(stream) == 0 else { throw .systemError("read of \(path)") }
                return nil
            }
            number += 1
            let line = Array(UnsafeRawBufferPointer(start: buffer, count: count))
            guard line.last == UInt8(ascii: "\n") else {
                isUnfinished = true
                return nil
            }
            // Only the newest file may end in a partial line: a line after one breaks the chain.
            guard !isUnfinished, extendChain(by: line.dropLast()) else { return number }
        }
    }

    /// Adds a line to the chain. Returns `false` if it lacks the previous line's hash.
    private mutating func extendChain(by line: ArraySlice<UInt8>) -> Bool {
        let start = Array(AuditTrail.lineStart.utf8)
        guard line.starts(with: start), line.count > start.count + 64 else { return false }
        let rest = line.dropFirst(start.count)
        let previous = String(decoding: rest.prefix(64), as: UTF8.self)
        if let head {
            guard previous == head else { return false }
        } else if previous != AuditTrail.firstHash {
            // Only a file created by rotation may begin with a different hash.
            let event = "\",\"event\":\"audit_continued\""
            guard rest.dropFirst(64).starts(with: event.utf8) else { return false }
            isContinued = true
        }
        head = AuditTrail.hash(line)
        if head == expectedHash { isFound = true }
        lineCount += 1
        return true
    }
}
