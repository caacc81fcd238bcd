// Reads the log that `holdfast backup --follow` keeps after a backup: files of `BackupFrame`s, each
// with one record.
//
//     entries    1 | group u16 | index before the first | last term | last index | `BackupSeal`
//     progress   2 | complete until | silent at, or 0 | the file's birth time, or 0
//
// Numbers are varints, and times are milliseconds since 1970. A record without entries says where
// its group stands. Each file begins with one for every group, so that a missing or shortened file
// shows as a gap.

import Bytes
package import RaftCore
import Sealing

package struct BackupProgress: Equatable, Sendable {
    /// All that was acknowledged before this time is in the earlier records.
    package var completeUntil: UInt64
    /// Set if the cluster has not answered from then until this time.
    package var silentAt: UInt64?
    /// When the file was created. A copy of it has another time.
    var birth: UInt64

    package init(completeUntil: UInt64, silentAt: UInt64?, birth: UInt64) {
        (self.completeUntil, self.silentAt, self.birth) = (completeUntil, silentAt, birth)
    }
}

package enum BackupRecord {
    case entries(GroupID, after: LogIndex, last: LogPosition, sealed: ArraySlice<UInt8>)
    case progress(BackupProgress)

    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 64)
        switch self {
        case .entries(let group, let after, let last, let sealed):
            writer.write(UInt8(1))
            writer.write(group.rawValue)
            for word in [after.rawValue, last.term.rawValue, last.index.rawValue] {
                writer.writeVarint(word)
            }
            writer.write(sealed)
        case .progress(let progress):
            writer.write(UInt8(2))
            for word in [progress.completeUntil, progress.silentAt ?? 0, progress.birth] {
                writer.writeVarint(word)
            }
        }
        return BackupFrame.encode(writer.bytes)
    }

    /// Reads the record at `offset`, and advances that.
    fileprivate init(_ file: ReadableFile, at offset: inout UInt64, groups: Int)
        throws(LogStoreError)
    {
        var reader = try BackupFrame.read(file, at: &offset)
        do throws(DecodeError) {
            switch try reader.readUInt8() {
            case 1:
                let (group, after) = try (reader.readUInt16(), reader.readVarint())
                let last = try LogPosition(
                    term: Term(reader.readVarint()),
                    index: LogIndex(reader.readVarint())
                )
                guard group < groups else { throw .invalid("group's number") }
                try SnapshotFormat.check(last)
                self = .entries(
                    GroupID(group),
                    after: LogIndex(after),
                    last: last,
                    sealed: reader.readRest()
                )
            case 2:
                let (complete, silent) = try (reader.readVarint(), reader.readVarint())
                let (silentAt, birth) = (silent == 0 ? nil : silent, try reader.readVarint())
                self = .progress(.init(completeUntil: complete, silentAt: silentAt, birth: birth))
            case let kind: throw .unknownTag(kind)
            }
        } catch {
            throw .damage(.backup(file: file.path, offset: offset, error))
        }
    }
}

/// The entries that continue a backup without a gap.
package struct BackupLog {
    /// The last entry of each group.
    package private(set) var ends: [LogPosition]
    /// The last report before any gap.
    package private(set) var progress: BackupProgress?
    /// When the file with that report was copied here; `nil` if it is the follower's own.
    package private(set) var copiedAt: UInt64?
    /// Describes the first place where entries are missing or damaged.
    package private(set) var gap: String?
    package private(set) var byteCount: UInt64 = 0
    private let backup: BackupReader
    private var places: [[(file: ReadableFile, offset: UInt64)]]

    /// Checks all checksums of the files, which must be in order. That needs no keys.
    package init(_ paths: [String], after backup: BackupReader) throws(LogStoreError) {
        (self.backup, ends) = (backup, backup.positions)
        places = ends.map { _ in [] }
        for path in paths {
            guard let file = try ReadableFile(path: path) else { continue }
            byteCount += file.byteCount
            do { try scan(file) } catch {
                // A crash leaves a part of a record, and a power cut may leave zeros.
                guard case .damage(.backup(_, let offset, let reason)) = error else { throw error }
                if reason != .truncated,
                    try file.read(at: file.byteCount - 4, count: 4) != [0, 0, 0, 0]
                {
                    gap = gap ?? "\(path) is damaged in the record at byte \(offset)"
                }
            }
        }
    }

    private mutating func scan(_ file: ReadableFile) throws(LogStoreError) {
        let birth = FileStatus.birth(of: file.path)
        var offset: UInt64 = 0
        while offset < file.byteCount {
            let start = offset
            switch try BackupRecord(file, at: &offset, groups: ends.count) {
            case .progress(let new):
                guard gap == nil else { continue }
                (progress, copiedAt) = (new, birth == new.birth || birth == 0 ? nil : birth)
            case .entries(let id, let after, let last, _):
                let group = Int(id.rawValue)
                if after > ends[group].index {
                    gap = gap ?? "entries are missing in or before \(file.path)"
                } else if last.index > ends[group].index {
                    places[group].append((file, start))
                    ends[group] = last
                }
            }
        }
    }

    /// Passes a group's entries to `body`, in order.
    package func entries(of group: GroupID, _ body: (Entry) throws -> Void) throws(LogStoreError) {
        let seal = BackupSeal(backup.header.cluster, backup.keys ?? .none)
        var next = backup.positions[Int(group.rawValue)].index.next
        for (file, start) in places[Int(group.rawValue)] {
            var offset = start
            let record = try BackupRecord(file, at: &offset, groups: ends.count)
            guard case .entries(_, _, let last, let sealed) = record else {
                throw .damage(.missingFile(file.path))
            }
            let entries = try seal.open(sealed, of: group, in: file.path, at: start).entries
            do {
                for entry in entries where entry.index == next {
                    try body(entry)
                    next = next.next
                }
                guard next == last.index.next else {
                    throw DecodeError.invalid("entries are missing")
                }
            } catch {
                throw .damage(
                    .backup(file: file.path, offset: start, error as? DecodeError ?? .truncated)
                )
            }
        }
    }
}
