// Tests the backup file: it contains exactly the snapshots that were written to it.

import Bytes
import Foundation
import RaftCore
import Sealing
import Testing

@testable import LogStore

@Suite("Backup files")
struct BackupFileTests {
    private let header = BackupHeader(cluster: testNode.cluster, groupCount: 3, takenAt: 17)

    private func position(_ group: Int) -> LogPosition {
        LogPosition(term: Term(2), index: LogIndex(UInt64(10 + group)))
    }

    /// Creates a backup of three groups from the snapshots of a store.
    private func backup(_ directory: TemporaryDirectory) throws -> String {
        let store = try start(directory).store
        let path = directory.path + "/backup"
        let writer = try BackupWriter(path: path, header)
        for number in 0..<3 {
            let group = GroupID(UInt16(number))
            let mark = SnapshotMark(position: position(number), membership: testVoters)
            try store.snapshots.write(group, mark)
            let reader = try #require(
                try store.snapshots.reader(of: group, at: mark.position)
            )
            let bytes = try reader.bytes(inPieces: 100)
            if number == 1 {
                // First half of another snapshot, which is removed before it was read completely.
                try writer.beginGroup(at: position(9), byteCount: 900)
                try writer.appendChunk(bytes.prefix(150))
                try writer.discardGroup()
            }
            try writer.beginGroup(at: mark.position, byteCount: UInt64(bytes.count))
            try writer.appendChunk(bytes.prefix(70))
            try writer.appendChunk(bytes.dropFirst(70))
        }
        #expect(!FileManager.default.fileExists(atPath: path))
        try writer.finish()
        try store.close()
        return path
    }

    /// Copies the snapshots of these groups in this order, one of them with a flipped bit.
    private func copy(
        _ groups: [Int],
        of store: LogStore,
        to writer: BackupWriter,
        damaged: Int? = nil
    ) throws {
        for number in groups {
            let reader = try #require(
                try store.snapshots.reader(of: GroupID(UInt16(number)), at: position(number))
            )
            var bytes = try reader.bytes(inPieces: 100)
            if number == damaged { bytes[bytes.count / 2] ^= 1 }
            try writer.beginGroup(at: position(number), byteCount: UInt64(bytes.count))
            try writer.appendChunk(bytes[...])
        }
    }

    /// Reads everything like a restore.
    private func readAll(_ path: String, _ keys: SealingKeys) throws -> [[[UInt8]]] {
        let reader = try BackupReader(path: path, keys: keys)
        return try (0..<reader.header.groupCount).map { number in
            var sections: [[UInt8]] = []
            try reader.sections(of: GroupID(UInt16(number))) { sections.append(Array($0)) }
            return sections
        }
    }

    @Test("each group's snapshot is unchanged, sealed or not")
    func whole() throws {
        for keys in [SealingKeys.none, testKeys()] {
            let directory = TemporaryDirectory(keys: keys)
            let path = try backup(directory)
            let reader = try BackupReader(path: path, keys: keys)
            #expect(reader.header == header)
            let groups = try readAll(path, keys)
            for number in 0..<3 {
                let group = GroupID(UInt16(number))
                let mark = SnapshotMark(position: position(number), membership: testVoters)
                #expect(groups[number] == testSections(group, mark))
                #expect(reader.positions[Int(group.rawValue)] == mark.position)
            }
            var status = stat()
            #expect(stat(path, &status) == 0 && status.st_mode & 0o777 == 0o600)
            #expect(!FileManager.default.fileExists(atPath: path + ".unfinished"))
        }
    }

    @Test("a missing key is reported as such, not as damage")
    func missingKey() throws {
        let ring = testRing()
        let directory = TemporaryDirectory(keys: SealingKeys(ring, seals: true))
        let path = try backup(directory)
        for keys in [SealingKeys.none, testKeys()] {
            #expect(throws: LogStoreError.missingKey(ring.active, of: path)) {
                _ = try readAll(path, keys)
            }
        }
    }

    @Test("every flipped bit and every early end is detected, with its offset")
    func damage() throws {
        for keys in [SealingKeys.none, testKeys()] {
            let directory = TemporaryDirectory(keys: keys)
            let path = try backup(directory)
            let intact = try Data(contentsOf: URL(fileURLWithPath: path))
            var cases = 0
            func damageOffset(of bytes: Data) throws -> UInt64? {
                try bytes.write(to: URL(fileURLWithPath: path))
                do {
                    _ = try readAll(path, keys)
                    return nil
                } catch LogStoreError.damage(.backup(_, let offset, _)) {
                    return offset
                }
            }
            for byte in intact.indices {
                var flipped = intact
                flipped[byte] ^= 1 << UInt8(byte % 8)
                let offset = try damageOffset(of: flipped)
                // The reported offset is that of the damaged part.
                #expect(offset.map { $0 <= byte } == true, "byte \(byte) of \(intact.count)")
                cases += 1
            }
            for count in stride(from: 0, to: intact.count, by: 3) {
                #expect(try damageOffset(of: intact.prefix(count)) != nil, "cut at \(count)")
                cases += 1
            }
            #expect(try damageOffset(of: intact + Data([0])) == UInt64(intact.count))
            #expect(try damageOffset(of: intact) == nil)
            print("damaged backups: \(cases) cases")
            #expect(cases >= 1_000)
        }
    }

    @Test("a backup of another format is reported as such, not as damaged")
    func otherFormat() throws {
        let directory = TemporaryDirectory()
        let path = try backup(directory)
        var bytes = BackupFormat.encode(header)
        bytes[4] = 4
        var writer = ByteWriter()
        writer.write(bytes[..<(bytes.count - 4)])
        writer.write(CRC32C.checksum(writer.bytes))
        try Data(writer.bytes).write(to: URL(fileURLWithPath: path))
        let error = try #require(throws: LogStoreError.self) { _ = try readAll(path, .none) }
        #expect(error.description.contains("is a backup of format 4"))
        #expect(!error.description.contains("damaged"))
    }

    @Test("a position that leaves no number for a next one is rejected")
    func positions() throws {
        let intact = [
            LogPosition.origin, LogPosition(term: Term(1), index: LogIndex(1)),
            LogPosition(term: RaftCore.Limits.highestTerm, index: RaftCore.Limits.highestIndex),
        ]
        let forged = [
            LogPosition(term: Term(.max), index: LogIndex(9)),
            LogPosition(term: Term(1), index: LogIndex(UInt64(Int64.max))),
            LogPosition(term: .zero, index: LogIndex(9)),
            LogPosition(term: Term(9), index: .zero),
        ]
        for position in intact + forged {
            let part = BackupPart(group: GroupID(0), position: position, byteCount: 1)
            let mark = SnapshotMark(position: position, membership: testVoters)
            let header = SnapshotHeader(cluster: testNode.cluster, group: GroupID(0), mark: mark)
            if intact.contains(position) {
                #expect(try BackupFormat.part(BackupFormat.encode(part)) == part)
                #expect(try SnapshotFormat.header(SnapshotFormat.encode(header)).header == header)
            } else {
                #expect(throws: DecodeError.self) {
                    _ = try BackupFormat.part(BackupFormat.encode(part))
                }
                #expect(throws: DecodeError.self) {
                    _ = try SnapshotFormat.header(SnapshotFormat.encode(header))
                }
            }
        }
    }

    @Test("a backup of a damaged snapshot fails, with or without the keys")
    func damaged() throws {
        for keys in [SealingKeys.none, testKeys()] {
            let directory = TemporaryDirectory(keys: keys)
            let path = try backup(directory)
            let store = try open(directory)
            let writer = try BackupWriter(path: path + "-2", header)
            try copy([0, 1, 2], of: store, to: writer, damaged: 1)
            store.abandon()
            #expect(throws: LogStoreError.self) { try writer.finish() }
            #expect(!FileManager.default.fileExists(atPath: path + "-2"))
        }
    }

    @Test("swapped snapshots of two groups are detected")
    func swapped() throws {
        let directory = TemporaryDirectory()
        let path = try backup(directory)
        let store = try open(directory)
        let writer = try BackupWriter(path: directory.path + "/other", header)
        try copy([0, 2, 1], of: store, to: writer)
        #expect(throws: LogStoreError.self) { try writer.finish() }
        store.abandon()
        #expect(try readAll(path, .none).count == 3)
    }

    @Test("an unfinished backup is removed, and existing files are not overwritten")
    func unfinished() throws {
        let directory = TemporaryDirectory()
        let path = try backup(directory)
        let before = try Data(contentsOf: URL(fileURLWithPath: path))
        #expect(throws: LogStoreError.self) { _ = try BackupWriter(path: path, header) }
        #expect(try Data(contentsOf: URL(fileURLWithPath: path)) == before)
        do {
            let writer = try BackupWriter(path: path + "-2", header)
            try writer.beginGroup(at: position(0), byteCount: 10)
        }
        do {
            // Two at the same time: the first one to finish gets the name.
            let writers = try (0..<2).map { _ in try BackupWriter(path: path + "-2", header) }
            let store = try open(directory)
            for writer in writers {
                try copy([0, 1, 2], of: store, to: writer)
            }
            store.abandon()
            try writers[1].finish()
            #expect(throws: LogStoreError.self) { try writers[0].finish() }
            #expect(try readAll(path + "-2", .none).count == 3)
            try FileManager.default.removeItem(atPath: path + "-2")
        }
        let names = try FileManager.default.contentsOfDirectory(atPath: directory.path)
        #expect(names.filter { $0.hasPrefix("backup") } == ["backup"])
    }

    @Test("each way to rename a file keeps it complete, and replaces no other file")
    func names() throws {
        let directory = TemporaryDirectory()
        try FileManager.default.createDirectory(
            atPath: directory.path,
            withIntermediateDirectories: true
        )
        let (old, new) = (directory.path + "/old", directory.path + "/new")
        func put(_ text: String, _ path: String) throws {
            try Data(text.utf8).write(to: URL(fileURLWithPath: path))
        }
        func text(_ path: String) throws -> String {
            try String(contentsOfFile: path, encoding: .utf8)
        }
        for method in ExclusiveRename.allCases {
            try put("backup", old)
            try put("other", new)
            #expect(throws: LogStoreError.self) {
                try ExclusiveRename.move(old, to: new, methods: [method])
            }
            #expect(try text(new) == "other")
            #expect(try text(old) == "backup")
            try FileManager.default.removeItem(atPath: new)
            try ExclusiveRename.move(old, to: new, methods: [method])
            #expect(try text(new) == "backup")
            try FileManager.default.removeItem(atPath: new)
        }
    }
}
