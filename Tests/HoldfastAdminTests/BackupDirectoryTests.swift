// Tests which files `holdfast backup` deletes, and what a restore finds in the others.

import Bytes
import Foundation
import LogStore
import NodeBasics
import RaftCore
import Sealing
import Testing

@testable import HoldfastAdmin

@Suite("A directory of backups")
final class BackupDirectoryTests {
    private let path = NSTemporaryDirectory() + "holdfast-backups-\(UUID().uuidString)/"
    private let cluster = ClusterID(high: 1, low: 2)
    private let other = ClusterID(high: 3, low: 4)

    init() throws {
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    /// Returns the directory at noon of a day in January 1970.
    private func directory(day: Int, of id: ClusterID? = nil) -> BackupDirectory {
        let time = Date(timeIntervalSince1970: TimeInterval(day * 86_400 - 43_200))
        return BackupDirectory(path, cluster: (id ?? cluster).text, at: time)
    }

    private func name(day: Int, of id: ClusterID? = nil) -> String {
        String(directory(day: day, of: id).newBackup.dropFirst(path.count))
    }

    /// Writes a backup, and returns its name.
    @discardableResult
    private func backup(day: Int, of id: ClusterID? = nil, as file: String? = nil) throws -> String
    {
        let file = file ?? name(day: day, of: id)
        let takenAt = UInt64(day * 86_400 - 43_200) * 1_000
        let header = BackupHeader(cluster: id ?? cluster, groupCount: 1, takenAt: takenAt)
        let writer = try BackupWriter(path: path + file, header)
        let mark = SnapshotMark(position: .origin, membership: .none)
        try writer.writeWholeGroup(at: mark, keys: .none) { (snapshot) throws(LogStoreError) in
            try snapshot.finish(level: .latest)
        }
        try writer.finish()
        return file
    }

    @discardableResult
    private func write(_ name: String, _ text: String = "") throws -> String {
        try text.write(toFile: path + name, atomically: false, encoding: .utf8)
        return name
    }

    private var files: Set<String> {
        get throws { Set(try FileManager.default.contentsOfDirectory(atPath: path)) }
    }

    @Test("the newest backups stay, and those with a later time do not displace them")
    func newest() throws {
        let names = try [1, 2, 3, 4, 20, 21].map { try backup(day: $0) }
        #expect(names[0] == "holdfast-\(cluster.text)-19700101T120000.000Z.hfbk")
        #expect(directory(day: 4).prune(keeping: 2) == .init(deleted: [names[1], names[0]]))
        #expect(directory(day: 4).prune(keeping: 1) == .init(deleted: [names[2]]))
        #expect(try files == Set(names[3...]))
    }

    @Test("an incomplete backup does not count, and nothing is deleted without a new backup")
    func incomplete() throws {
        let names = try (1...4).map { try backup(day: $0) }
        try #require(truncate(path + names[2], 80) == 0)
        for day in [3, 5] {
            let result = directory(day: day).prune(keeping: 1)
            #expect(result.deleted == [] && result.problems.count == 1)
        }
        let result = directory(day: 4).prune(keeping: 2)
        #expect(result.deleted == [names[0]])
        #expect(result.problems.map { $0.contains("cut short") } == [true])
    }

    @Test("links, other names and other clusters' files stay; abandoned files go")
    func foreign() throws {
        try backup(day: 1, of: other)
        try backup(day: 2, of: other, as: name(day: 2))
        let copy = try backup(day: 3, as: name(day: 3) + ".copy")
        try #require(symlink(copy, path + name(day: 3)) == 0)
        try backup(day: 4, as: "holdfast-\(cluster.text)-0-by-hand.hfbk")
        try write(name(day: 5) + ".unfinished-notes")
        try write(name(day: 5, of: other) + ".unfinished-7")
        try write(name(day: 9) + ".unfinished-7")
        try backup(day: 9)
        let before = try files
        let abandoned = try write(name(day: 5) + ".unfinished-7")
        #expect(directory(day: 9).prune(keeping: 1) == .init(deleted: [abandoned]))
        #expect(try files == before)
    }

    @Test("only a recent backup is recorded as the last good one")
    func recording() throws {
        let header = BackupHeader(cluster: cluster, groupCount: 1, takenAt: 0)
        func reason(after seconds: Int64, in id: ClusterID) throws -> String? {
            header.reasonNotToRecord(in: id, at: try #require(CreationTime(unixSeconds: seconds)))
        }
        #expect(try reason(after: 7_200, in: cluster) == nil)
        #expect(try reason(after: 7_201, in: cluster)?.contains("2 hours ago") == true)
        #expect(try reason(after: 0, in: other)?.contains("not from") == true)
    }

    // MARK: The log

    private func entry(_ index: UInt64) -> BackupRecord {
        let last = LogPosition(term: Term(1), index: LogIndex(index))
        return .entries(GroupID(0), after: LogIndex(index - 1), last: last, sealed: [1, 2, 3, 4])
    }

    /// Writes a part of the log with one entry and a report, by default from the noon of day 1.
    @discardableResult
    private func log(
        _ number: Int,
        of id: ClusterID? = nil,
        completeUntil: UInt64 = 43_200_000,
        silentAt: UInt64? = nil,
        isCopy: Bool = false
    ) throws -> String {
        let file = directory(day: 1, of: id).path(ofLog: number)
        let start = LogPosition(
            term: Term(number == 1 ? 0 : 1),
            index: LogIndex(UInt64(number - 1))
        )
        let writer = try BackupLogWriter(path: file, at: [start])
        try writer.append(entry(UInt64(number)))
        let birth = isCopy ? 1 : writer.birth
        try writer.append(
            .progress(.init(completeUntil: completeUntil, silentAt: silentAt, birth: birth))
        )
        return file
    }

    private func open() throws -> OpenBackup { try BackupDirectory.open(path, keys: nil) }

    @Test("a torn end of the log is normal at every byte, and every flipped byte is damage")
    func tornEnd() throws {
        try backup(day: 1)
        let file = URL(fileURLWithPath: try log(1))
        let whole = try Data(contentsOf: file)
        var ends: Set<UInt64> = []
        for count in whole.indices {
            for zeros in [0, 64] {
                try (whole.prefix(count) + Data(count: zeros)).write(to: file)
                #expect(try open().gap == nil)
                ends.insert(try open().ends[0].index.rawValue)
            }
            var flipped = whole
            flipped[count] ^= 1
            try flipped.write(to: file)
            #expect(try open().gap?.contains("is damaged") == true)
        }
        #expect(ends == [0, 1])
    }

    @Test("a missing part of the log and a part of another cluster's are named")
    func missingPart() throws {
        try backup(day: 1)
        let parts = try (1...3).map { try log($0, silentAt: 43_201_000) }
        let now = try #require(CreationTime(unixSeconds: 43_202))
        #expect(try open().doubt(at: now) == nil && open().ends[0].index == LogIndex(3))
        unlink(parts[1])
        #expect(try open().doubt(at: now)?.contains(parts[2]) == true)
        #expect(try open().ends[0].index == LogIndex(1))
        let foreign = try log(1, of: other)
        #expect(try "\(#require(throws: FatalReason.self) { try open() })".contains(foreign))
    }

    @Test(
        "sessions are kept unasked only if the follower saw the cluster stop, and still runs",
        arguments: [
            (nil, 1, false), (1, 6, true), (1, 7, false), (86_400, 86_400, true),
            (86_401, 86_401, false),
        ] as [(UInt64?, Int64, Bool)]
    )
    func doubt(silentUntil: UInt64?, after seconds: Int64, isKept: Bool) throws {
        try backup(day: 1)
        try log(1, silentAt: silentUntil.map { (43_200 + $0) * 1_000 })
        let now = try #require(CreationTime(unixSeconds: 43_200 + seconds))
        #expect(try (open().doubt(at: now) == nil) == isKept)
    }

    @Test(
        "a copy keeps them only if the follower ran when it was made, and not for long",
        .enabled(if: FileStatus.birth(of: "/tmp") != 0, "needs a file system with birth times"),
        arguments: [(0, 900, true), (0, 901, false), (7, 8, false)] as [(Int64, Int64, Bool)]
    )
    func copy(madeAfter delay: Int64, restoredAfter seconds: Int64, isKept: Bool) throws {
        try backup(day: 1)
        let report = CreationTime.now.unixSeconds - delay
        let time = UInt64(report) * 1_000
        try log(1, completeUntil: time, silentAt: time, isCopy: true)
        let now = try #require(CreationTime(unixSeconds: report + seconds))
        #expect(try (open().doubt(at: now) == nil) == isKept)
    }
}
