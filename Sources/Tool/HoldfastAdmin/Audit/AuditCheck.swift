// Verifies the hash chain of an audit trail (`AuditTrail`).

import Glibc
package import LogStore
import TextFiles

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
        let (directory, name) = splitPath(path)
        let prefix = Array((name + ".").utf8)
        let numbers = fileNames(in: directory).compactMap { other -> Int? in
            guard other.utf8.starts(with: prefix) else { return nil }
            return Int(String(decoding: other.utf8.dropFirst(prefix.count), as: UTF8.self))
        }.sorted()
        // A large number is a time or a date. logrotate counts, and its newest file has number 1.
        var timed = numbers.filter { $0 > countMax }.map { "\(path).\($0)" }[...]
        var counted = numbers.filter { $0 <= countMax }.reversed().map { "\(path).\($0)" }[...]
        var files: [String] = []
        while let first = timed.first, let second = counted.first {
            let isTimedOlder = lastWrite(of: first) <= lastWrite(of: second)
            files.append(isTimedOlder ? timed.removeFirst() : counted.removeFirst())
        }
        return files + Array(timed) + Array(counted) + [path]
    }

    private static let countMax = 99_999

    private static func lastWrite(of path: String) -> (seconds: Int, nanoseconds: Int) {
        var status = stat()
        guard stat(path, &status) == 0 else { return (0, 0) }
        return (status.st_mtim.tv_sec, status.st_mtim.tv_nsec)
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
