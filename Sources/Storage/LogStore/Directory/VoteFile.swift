// The file `votes`: this node's votes, stored apart from the journal. If the journal loses rows,
// the votes must not be lost with it: with them the node can continue, repair its log (see
// `LogRepair.swift` of RaftCore), and get the missing entries from the other nodes.
//
// The file holds two copies of this:
//
//     8 bytes    number of writes, which identifies the newer copy
//     4 bytes    number of groups
//     17 bytes   for each group: term u64, vote u64 (0: none), repairing flag u8
//     4 bytes    CRC-32C of all of this
//     ...        zeros up to a whole page
//
// Both copies are written and synced, one after the other, before a row with a new term or vote is
// stored. So each readable copy contains every vote that the node has sent. Both are rewritten at
// startup even if they are equal, because one of them may be only in the page cache.
//
// Each copy fills whole pages, because Linux reads a page before a partial write, and that read
// could fail.
//
// After damage to the journal the node relies on this file, so it must never lack a vote. It is
// therefore created only from a journal that was read completely and is valid.

import Bytes
import Glibc
import RaftCore

struct VoteRecord: Hashable {
    var term = Term.zero
    var vote: NodeID?
    /// Whether the group's log may lack acknowledged entries. If so, the group does not vote.
    var isRepairing = false

    init() {}

    init(_ state: HardState) {
        term = state.term
        vote = state.vote
        isRepairing = state.isRepairing
    }

    /// Whether the record contains the vote in `state`, or a later one.
    func covers(_ state: HardState) -> Bool {
        if term != state.term { return term > state.term }
        return state.vote == nil || vote == state.vote
    }
}

struct VoteFile {
    private let file: CInt
    private let path: String
    /// The number of updates so far. `Sidecar` records it, to detect an outdated file.
    private(set) var writes: UInt64
    /// The records by group.
    private(set) var records: [VoteRecord]

    /// Opens the file, and rewrites both copies from the newer one. Throws `LogStoreError.damage`
    /// if the file is missing or neither copy is readable.
    init(path: String, groupCount: Int) throws(LogStoreError) {
        self.path = path
        file = open(path, O_RDWR | O_CLOEXEC)
        guard file >= 0 else { throw .failedOpen(of: path) }
        do throws(LogStoreError) {
            (writes, records) = try Self.newest(in: file, groupCount)
            try writeCopies()
        } catch {
            Glibc.close(file)
            throw error
        }
    }

    typealias Contents = (writes: UInt64, records: [VoteRecord])

    /// Reads the file without changing it. Throws the same errors as `init`.
    static func contents(
        of path: String,
        groupCount: Int
    ) throws(LogStoreError) -> Contents {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw .failedOpen(of: path) }
        defer { Glibc.close(file) }
        return try newest(in: file, groupCount)
    }

    /// Creates the file, or replaces an outdated or unreadable one, as if it had been written
    /// `count` times before.
    init(
        path: String,
        records: [VoteRecord],
        after count: UInt64
    ) throws(LogStoreError) {
        self.path = path
        self.records = records
        writes = count
        file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw .systemError("open of \(path)") }
        do throws(LogStoreError) {
            // Truncate first: otherwise a crash between the two writes could leave an old copy that
            // looks newer.
            guard ftruncate(file, 0) == 0, fdatasync(file) == 0 else {
                throw .systemError("emptying of \(path)")
            }
            try write()
        } catch {
            Glibc.close(file)
            throw error
        }
    }

    func close() { Glibc.close(file) }

    // MARK: Writing

    /// Makes the votes in the parts durable, if any have changed.
    mutating func persist(_ parts: [RowPart]) throws(LogStoreError) {
        let hasChanges = parts.contains {
            records[Int($0.group.rawValue)] != VoteRecord($0.hardState)
        }
        guard hasChanges else { return }
        for part in parts { records[Int(part.group.rawValue)] = VoteRecord(part.hardState) }
        try write()
    }

    /// Marks all groups as repairing, so that none of them votes.
    mutating func markAllRepairing() throws(LogStoreError) {
        for index in records.indices { records[index].isRepairing = true }
        try write()
    }

    private mutating func write() throws(LogStoreError) {
        writes &+= 1
        try writeCopies()
    }

    /// Writes the copies one after the other, so that one of them is always complete.
    private func writeCopies() throws(LogStoreError) {
        let bytes = encoded
        for copy in 0..<2 {
            let offset = off_t(Self.offset(ofCopy: copy, records.count))
            let count = bytes.withUnsafeBytes { pwrite(file, $0.baseAddress, $0.count, offset) }
            guard count == bytes.count else { throw .failedWrite(of: path, returning: count) }
            guard fdatasync(file) == 0 else { throw .systemError("fdatasync of \(path)") }
        }
    }

    private var encoded: [UInt8] {
        var writer = ByteWriter(capacity: Self.byteCount(records.count))
        writer.write(writes)
        writer.write(UInt32(records.count))
        for record in records {
            writer.write(record.term.rawValue)
            // Node ids start at 1.
            writer.write(record.vote?.rawValue ?? 0)
            writer.write(record.isRepairing)
        }
        writer.write(CRC32C.checksum(writer.bytes))
        let padding = Self.offset(ofCopy: 1, records.count) - writer.bytes.count
        return writer.bytes + [UInt8](repeating: 0, count: padding)
    }

    /// The size of one copy without padding: 16 bytes of counts and checksum, and 17 for each
    /// group.
    private static func byteCount(_ groupCount: Int) -> Int { 16 + 17 * groupCount }

    /// Returns the offset of a copy. The copies are on separate pages, so one bad sector cannot
    /// destroy both.
    static func offset(ofCopy copy: Int, _ groupCount: Int) -> Int {
        let pages = (byteCount(groupCount) + Limits.pageBytes - 1) / Limits.pageBytes
        return copy * pages * Limits.pageBytes
    }

    // MARK: Reading

    /// Reads both copies, and returns the newest that is complete and readable.
    private static func newest(in file: CInt, _ groupCount: Int) throws(LogStoreError) -> Contents {
        let copies = (0..<2).compactMap { try? read(file, groupCount, copy: $0) }
        guard let newest = copies.max(by: { $0.writes < $1.writes }) else {
            throw .damage(.votes)
        }
        return newest
    }

    private static func read(_ file: CInt, _ groupCount: Int, copy: Int) throws(DecodeError)
        -> Contents
    {
        var bytes = [UInt8](repeating: 0, count: byteCount(groupCount))
        let count = bytes.withUnsafeMutableBytes {
            pread(file, $0.baseAddress, $0.count, off_t(offset(ofCopy: copy, groupCount)))
        }
        guard count == bytes.count else { throw .truncated }
        var reader = try ByteReader(checked: bytes[...])
        let writes = try reader.readUInt64()
        guard try reader.readUInt32() == UInt32(clamping: groupCount) else {
            throw .invalid("number of groups in a vote file")
        }
        var records: [VoteRecord] = []
        for _ in 0..<groupCount {
            var record = VoteRecord()
            record.term = Term(try reader.readUInt64())
            let vote = try reader.readUInt64()
            record.vote = vote == 0 ? nil : NodeID(vote)
            record.isRepairing = try reader.readFlag()
            records.append(record)
        }
        return (writes, records)
    }
}
