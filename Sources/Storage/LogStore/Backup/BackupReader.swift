// Reads a backup and checks everything: each group's snapshot is checked like a received one. The
// caller decides which groups to read; opening the backup already checks that the file is complete.

package import Bytes
package import RaftCore
package import Sealing

/// An open backup. Used by one thread at a time.
package final class BackupReader {
    package let header: BackupHeader
    private let file: ReadableFile
    let keys: SealingKeys?
    private let parts: [(part: BackupPart, start: UInt64)]

    /// Throws `LogStoreError.damage` if the file's headers do not describe exactly one snapshot of
    /// every group. Without `keys`, encrypted sections are not decrypted: their checksums are
    /// checked, and they are returned empty.
    package convenience init(path: String, keys: SealingKeys?) throws(LogStoreError) {
        guard let file = try ReadableFile(path: path) else { throw .systemError("open of \(path)") }
        try self.init(file, keys)
    }

    /// Does the same for a backup from a pipe, which is called `name` in errors.
    package convenience init(
        receivingFrom descriptor: CInt,
        named name: String,
        keys: SealingKeys?
    ) throws(LogStoreError) {
        try self.init(BackupStream.receive(from: descriptor, named: name), keys)
    }

    private init(_ file: ReadableFile, _ keys: SealingKeys?) throws(LogStoreError) {
        self.file = file
        self.keys = keys
        let start = try Self.bytes(of: file, at: 0, count: BackupFormat.headerBytes)
        var (header, offset): (BackupHeader, UInt64)
        do {
            (header, offset) = (try BackupFormat.header(start), UInt64(start.count))
        } catch {
            throw .damage(.backup(file: file.path, offset: 0, error))
        }
        if header.settings != nil {
            var frame = try BackupFrame.read(file, at: &offset)
            header.settings = Array(frame.readRest())
        }
        self.header = header
        parts = try Self.parts(of: file, from: offset, groupCount: header.groupCount)
    }

    private static func parts(
        of file: ReadableFile,
        from start: UInt64,
        groupCount: Int
    ) throws(LogStoreError) -> [(BackupPart, UInt64)] {
        var offset = start
        var parts: [(BackupPart, UInt64)] = []
        for number in 0..<groupCount {
            let bytes = try bytes(of: file, at: offset, count: BackupFormat.partBytes)
            do throws(DecodeError) {
                let part = try BackupFormat.part(bytes)
                guard Int(part.group.rawValue) == number else { throw .invalid("group's number") }
                offset += UInt64(bytes.count)
                guard part.byteCount <= file.byteCount - offset else { throw .truncated }
                parts.append((part, offset))
                offset += part.byteCount
            } catch {
                throw .damage(.backup(file: file.path, offset: offset, error))
            }
        }
        guard offset == file.byteCount else {
            let excess = Int(clamping: file.byteCount - offset)
            throw .damage(.backup(file: file.path, offset: offset, .trailingBytes(excess)))
        }
        return parts
    }

    private static func bytes(
        of file: ReadableFile,
        at offset: UInt64,
        count: Int
    ) throws(LogStoreError) -> [UInt8] {
        let bytes = try file.read(at: offset, count: count)
        guard bytes.count == count else {
            throw .damage(.backup(file: file.path, offset: offset, .truncated))
        }
        return bytes
    }

    package var byteCount: UInt64 { file.byteCount }

    /// The positions of the groups' snapshots.
    package var positions: [LogPosition] { parts.map(\.part.position) }

    /// Returns the cluster's configuration, and whether the keys vouch for it.
    package func configuration() throws(LogStoreError) -> (text: String, isSealed: Bool)? {
        guard let settings = header.settings else { return nil }
        let (entries, isSealed) = try BackupSeal(header.cluster, keys ?? .none).open(
            settings[...],
            of: GroupID(.max),
            in: file.path,
            at: 0
        )
        guard case .command(let text)? = entries.first?.content else { return nil }
        return (String(decoding: text, as: UTF8.self), isSealed)
    }

    /// Passes the sections of a group's snapshot to `body` in order. Throws `LogStoreError.damage`
    /// if the snapshot is invalid anywhere or `body` throws. Also throws
    /// `LogStoreError.missingKey`.
    package func sections(
        of group: GroupID,
        _ body: SectionConsumer
    ) throws(LogStoreError) {
        let (part, start) = parts[Int(group.rawValue)]
        let snapshot = try file.part(from: start, count: part.byteCount)
        var offset: UInt64 = 0
        do throws(ScanFailure) {
            var scanner = try SnapshotScanner(snapshot, keys)
            defer { offset = scanner.lastOffset }
            let found = scanner.header
            guard found.cluster == header.cluster, found.group == group,
                found.mark.position == part.position
            else { throw .otherSnapshot }
            try scanner.forEachSection(body)
        } catch {
            throw error.damage(of: file.path, at: start + offset)
        }
    }

    /// Creates the error for valid sections of a group that the caller cannot decode.
    package func invalid(_ group: GroupID, _ error: DecodeError) -> LogStoreError {
        .damage(.backup(file: file.path, offset: parts[Int(group.rawValue)].start, error))
    }
}

extension ScanFailure {
    fileprivate func damage(of backup: String, at offset: UInt64) -> LogStoreError {
        switch self {
        case .invalid(let error): .damage(.backup(file: backup, offset: offset, error))
        case .missingKey(let key): .missingKey(key, of: backup)
        case .io(let error): error
        }
    }
}
