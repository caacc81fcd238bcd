// Sends the audit trail to syslog. A file stores the messages that the server has not accepted yet,
// and the cursor of the event reader:
//
//     sent 0000000002          how many of the messages below were sent
//     HASH                     the hash of the last audit line, which the next one must contain
//     CURSOR                   the position in the cluster's event stream after the last message
//     <86>1 ...                the messages, one per line
//
// The file is replaced before its first message is sent, so no message is lost. The sent count is
// updated after each batch, but not synced: a process crash repeats at most one batch, a power loss
// perhaps the whole file. Receivers recognize repeated messages by their `id`.

package import Bytes
import Glibc
import LogStore

package final class SyslogTrail: AuditLog {
    private static let countPrefix = "sent "
    private static let countWidth = 10
    /// Maximum size of the state file; far more than one page of events needs.
    private static let bytesMax = 256 * 1024 * 1024

    private let path: String
    private let format: SyslogMessage
    /// The open `PATH.lock`, locked for the lifetime of this object to keep other processes out.
    private let lock: CInt
    /// The open state file.
    private var file: CInt = -1
    private var chain = AuditChain()
    private var messages: [[UInt8]] = []
    private var sentCount = 0
    package var head: String { chain.head }
    package private(set) var cursor: String
    private let startCursor: String

    /// Resumes from the state file at `path`, or creates the file for a reader at the cursor
    /// `start`.
    package init(_ path: String, _ format: SyslogMessage, from start: String) throws {
        self.path = path
        self.format = format
        startCursor = start
        cursor = start
        lock = try AuditTrail.open(path + ".lock")
        if let bytes = try DurableFile.read(path, bytesMax: Self.bytesMax) {
            guard restore(bytes) else { throw AuditTrail.otherFile(path) }
            try openState()
        } else {
            try add([["event": .text("audit_begun")]], cursor: start)
        }
    }

    deinit {
        if file >= 0 { close(file) }
        close(lock)
    }

    // MARK: State

    /// Restores the state from a file's bytes. Returns `false` if they are not a valid state.
    private func restore(_ bytes: [UInt8]) -> Bool {
        guard bytes.count <= Self.bytesMax, bytes.last == UInt8(ascii: "\n") else { return false }
        let lines = bytes.dropLast().split(
            separator: UInt8(ascii: "\n"),
            omittingEmptySubsequences: false
        )
        guard lines.count >= 3, lines[0].count == Self.countPrefix.utf8.count + Self.countWidth,
            lines[0].starts(with: Self.countPrefix.utf8),
            let count = Int(String(decoding: lines[0].suffix(Self.countWidth), as: UTF8.self)),
            (0...lines.count - 3).contains(count), lines[1].count == AuditTrail.firstHash.count
        else { return false }
        sentCount = count
        chain.head = String(decoding: lines[1], as: UTF8.self)
        cursor = String(decoding: lines[2], as: UTF8.self)
        messages = lines[3...].map { Array($0) }
        return true
    }

    private func save() throws {
        let header = "\(Self.countPrefix)\(Self.zeroPadded(sentCount))\n\(chain.head)\n\(cursor)\n"
        let bytes = messages.reduce(into: Array(header.utf8)) { $0 += $1 + [UInt8(ascii: "\n")] }
        try DurableFile.replace(path, with: bytes)
        try openState()
    }

    private func openState() throws {
        if file >= 0 { close(file) }
        file = open(path, O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { throw LogStoreError.systemError("open of \(path)") }
    }

    private static func zeroPadded(_ count: Int) -> String {
        let digits = "\(count)"
        return String(repeating: "0", count: Self.countWidth - digits.count) + digits
    }

    // MARK: Messages

    /// Stores a message for each event until it is sent.
    @discardableResult
    package func add(_ events: [JSON], cursor: String) throws -> Bool {
        // Store the first real cursor even without events. A later run that began at `startCursor`
        // again could not tell that the cluster has dropped events in between.
        guard !events.isEmpty || self.cursor == startCursor && cursor != startCursor else {
            return true
        }
        messages =
            Array(unsent)
            + events.map(format.fitted).map { format.encoded($0, line: chain.line($0)) }
        sentCount = 0
        self.cursor = cursor
        try save()
        return true
    }

    /// Messages that the server has not accepted yet.
    package var unsent: ArraySlice<[UInt8]> { messages[sentCount...] }

    /// Records that the server has accepted the next `count` messages.
    package func markSent(_ count: Int) throws {
        sentCount += count
        let digits = Array(Self.zeroPadded(sentCount).utf8)
        guard pwrite(file, digits, digits.count, off_t(Self.countPrefix.utf8.count)) == digits.count
        else {
            throw LogStoreError.systemError("write of \(path)")
        }
    }
}
