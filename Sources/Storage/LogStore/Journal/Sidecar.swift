// The sidecar, a file named `durable`, lets recovery detect writes that the disk has lost.
//
//     8 bytes    sequence number of the last journal row that is known to be durable
//     16 bytes   hash of that row (`ChainValue`)
//     8 bytes    number of writes to the vote file
//     4 bytes    CRC-32C of all of this
//
// The sidecar is written after each sync of the journal, but usually not synced itself. So it may
// lag behind the journal and the vote file, but is never ahead of them. If the journal ends before
// the recorded row, it has lost durable data. If the vote file has a lower count, it is outdated.
//
// The sidecar is synced at startup, and before the cleaner moves the start of the journal. So the
// recorded row is never before that start.

import Bytes
import Glibc

struct Sidecar {
    static let byteCount = 36

    struct Contents: Hashable {
        /// The last row that is known to be durable.
        var row: ChainMark
        /// The number of times that the vote file was written.
        var votes: UInt64
    }

    private let file: CInt

    /// Opens the file. If `contents` is given, creates the file if necessary and writes the
    /// contents without syncing.
    init(path: String, initially contents: Contents?) throws(LogStoreError) {
        let flags = O_RDWR | O_CLOEXEC | (contents == nil ? 0 : O_CREAT)
        file = open(path, flags, 0o600)
        guard file >= 0 else { throw .failedOpen(of: path) }
        guard let contents else { return }
        do throws(LogStoreError) {
            try write(contents)
        } catch {
            close()
            throw error
        }
    }

    func write(_ contents: Contents) throws(LogStoreError) {
        var writer = ByteWriter(capacity: Self.byteCount)
        writer.write(contents.row.sequence)
        writer.write(contents.row.chain.high)
        writer.write(contents.row.chain.low)
        writer.write(contents.votes)
        writer.write(CRC32C.checksum(writer.bytes))
        let bytes = writer.bytes
        let count = bytes.withUnsafeBytes { pwrite(file, $0.baseAddress, $0.count, 0) }
        guard count == Self.byteCount else { throw .systemError("write of the sidecar") }
    }

    /// Reads the file, which need not be writable.
    static func contents(of path: String) throws(LogStoreError) -> Contents {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw .failedOpen(of: path) }
        defer { Glibc.close(file) }
        return try read(file)
    }

    func read() throws(LogStoreError) -> Contents { try Self.read(file) }

    private static func read(_ file: CInt) throws(LogStoreError) -> Contents {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        let count = bytes.withUnsafeMutableBytes { pread(file, $0.baseAddress, $0.count, 0) }
        guard count == byteCount else { throw .damage(.sidecar) }
        do {
            var reader = try ByteReader(checked: bytes[...])
            let mark = ChainMark(
                sequence: try reader.readUInt64(),
                chain: ChainValue(high: try reader.readUInt64(), low: try reader.readUInt64())
            )
            return Contents(row: mark, votes: try reader.readUInt64())
        } catch {
            throw .damage(.sidecar)
        }
    }

    /// Makes the contents durable. They are written even if the file already has them: an earlier
    /// process may have failed to sync it.
    func persist(_ contents: Contents) throws(LogStoreError) {
        try write(contents)
        guard fsync(file) == 0 else { throw .systemError("fsync of the sidecar") }
    }

    func close() { Glibc.close(file) }
}

extension LogStoreError {
    package static func systemError(_ call: String, code: Int32 = errno) -> LogStoreError {
        .io(call: call, reason: String(cString: strerror(code)))
    }

    /// Creates an error from `errno` for a file that must exist.
    static func failedOpen(of path: String) -> LogStoreError {
        errno == ENOENT ? .damage(.missingFile(path)) : .systemError("open of \(path)")
    }

    /// Creates an error for a write that returned `count` instead of the full length. A short write
    /// does not set `errno`.
    static func failedWrite(of path: String, returning count: Int) -> LogStoreError {
        guard count >= 0 else { return .systemError("write of \(path)") }
        let reason = "only \(count) bytes were written; the disk may be full"
        return .io(call: "write of \(path)", reason: reason)
    }
}
