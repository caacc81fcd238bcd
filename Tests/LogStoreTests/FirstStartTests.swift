// Tests that an interrupted first startup is completed by the next one, which snapshot a startup
// uses, and when it must refuse.

import Bytes
import Foundation
import RaftCore
import Synchronization
import TestKit
import Testing

@testable import LogStore

@Suite("Startups of the log store")
struct FirstStartTests {
    private let origin = SnapshotMark(position: .origin, membership: testVoters)

    private func mark(_ term: UInt64, _ index: UInt64) -> SnapshotMark {
        SnapshotMark(
            position: LogPosition(term: Term(term), index: LogIndex(index)),
            membership: testVoters
        )
    }

    @Test("a first startup interrupted after any step is completed by the next one")
    func cutShort() throws {
        // The files that a first startup creates, in the order in which they become durable.
        let whole = TemporaryDirectory()
        let store = try start(whole).store
        let steps = ["identity", "snapshots", "durable", "log.db"]
        var completed = 0
        for count in 0...steps.count {
            let directory = TemporaryDirectory()
            try FileManager.default.createDirectory(
                atPath: directory.path,
                withIntermediateDirectories: true
            )
            for name in steps.prefix(count) where name != "snapshots" {
                if name == "log.db" {
                    try Data().write(to: directory.file(name))
                } else {
                    try FileManager.default.copyItem(
                        at: whole.file(name),
                        to: directory.file(name)
                    )
                }
            }
            if count > 1 {
                try FileManager.default.createDirectory(
                    at: directory.file("snapshots"),
                    withIntermediateDirectories: true
                )
            }
            let again = try start(directory)
            #expect(again.found.allSatisfy { $0.snapshot == nil && $0.entries.isEmpty })
            try again.store.close()
            #expect(try found(in: directory).allSatisfy { $0.snapshot == origin })
            completed += 1
        }
        #expect(completed == 5)
        try store.close()
    }

    @Test("a first startup interrupted between or within the groups' snapshots is completed")
    func cutShortSnapshots() throws {
        var completed = 0
        for done in 0...3 {
            for isWriting in [false, true] where done < 3 || !isWriting {
                let directory = TemporaryDirectory()
                let store = try open(directory)
                #expect(try store.recover().allSatisfy { $0.snapshot == nil })
                for number in 0..<done {
                    try store.snapshots.write(GroupID(UInt16(number)), origin)
                }
                var writer: SnapshotWriter?
                if isWriting {
                    writer = try store.snapshots.writer(of: GroupID(UInt16(done)), at: origin)
                    try writer?.append([1, 2, 3])
                }
                let copy = try TemporaryDirectory(copyOf: directory)
                let again = try start(copy)
                let expected = (0..<3).map { $0 < done ? origin : nil }
                #expect(again.found.map(\.snapshot) == expected)
                try again.store.store([(GroupID(0), batch(term: 1, [noop(1, 1)]))])
                #expect(try found(in: copy).allSatisfy { $0.snapshot == origin })
                #expect(try copy.snapshotNames().count == 3)
                try again.store.close()
                writer = nil
                try store.close()
                completed += 1
            }
        }
        #expect(completed == 7)
    }

    @Test("the check skips a journal with a rollback file only if no row is durable")
    func rollbackFile() throws {
        let new = TemporaryDirectory()
        try open(new).close()
        try Data([1]).write(to: new.file("log.db-journal"))
        #expect(try checked(new).findings.map(\.consequence) == [.tolerated])

        let directory = try written(base: 0)
        try Data([1]).write(to: directory.file("log.db-journal"))
        let before = try directory.contents()
        #expect(throws: LogStoreError.self) { _ = try checked(directory) }
        #expect(try directory.contents() == before)
        // SQLite ignores an empty rollback file.
        try Data().write(to: directory.file("log.db-journal"))
        #expect(try checked(directory).entries == 10)
        try Data(repeating: 7, count: 8_192).write(to: directory.file("log.db"))
        #expect(try !checked(directory).isReadable)
    }

    @Test("a journal with rows but without a snapshot of a group is damage")
    func missing() throws {
        for group in 0..<3 {
            let directory = TemporaryDirectory()
            let store = try start(directory).store
            try store.store([(GroupID(1), batch(term: 1, [noop(1, 1)]))])
            try store.close()
            let name = try directory.snapshotNames()[group]
            try FileManager.default.removeItem(at: directory.file("snapshots/" + name))
            let id = GroupID(UInt16(group))
            #expect(throws: LogStoreError.damage(.noSnapshot(id, base: .zero))) {
                _ = try found(in: directory)
            }
            // The missing directory does not make it a new node either.
            try FileManager.default.removeItem(at: directory.file("snapshots"))
            #expect(throws: LogStoreError.damage(.noSnapshot(GroupID(0), base: .zero))) {
                _ = try found(in: directory)
            }
        }
    }

    @Test("snapshots without journal and sidecar are damage, not a new node")
    func lostJournal() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory).store
        try store.store([(GroupID(1), batch(term: 1, [noop(1, 1)]))])
        try store.close()
        for name in ["log.db", "durable"] {
            try FileManager.default.removeItem(at: directory.file(name))
        }
        #expect(throws: LogStoreError.damage(.missingFile(directory.file("log.db").path))) {
            _ = try open(directory)
        }
        try FileManager.default.removeItem(at: directory.file("identity"))
        #expect(throws: LogStoreError.damage(.missingFile(directory.file("identity").path))) {
            _ = try open(directory)
        }
    }

    /// One group with snapshots at 4 and 8, and a log that starts after `base` and ends at 10.
    private func written(base: UInt64) throws -> TemporaryDirectory {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 1).store
        let entries = (1...10).map { noop(1, $0) }
        try store.store([(GroupID(0), batch(term: 1, entries))])
        try store.snapshots.write(GroupID(0), mark(1, 4))
        try store.snapshots.write(GroupID(0), mark(1, 8))
        if base > 0 {
            let position = LogPosition(term: Term(1), index: LogIndex(base))
            try store.store([(GroupID(0), batch(term: 1, base: position, []))])
        }
        try store.close()
        #expect(try directory.snapshotNames().count == 2)
        return directory
    }

    private func spoil(_ directory: TemporaryDirectory, _ index: UInt64) throws -> String {
        let name = SnapshotName(group: GroupID(0), position: mark(1, index).position).text
        let file = directory.file("snapshots/" + name)
        var bytes = try Data(contentsOf: file)
        bytes[60] ^= 1
        try bytes.write(to: file)
        return name
    }

    /// Returns the reason why a startup refuses; `nil` if it does not.
    private func damage(_ directory: TemporaryDirectory) throws -> Damage? {
        do throws(LogStoreError) {
            let store = try open(directory, groups: 1)
            defer { #expect(throws: Never.self) { try store.close() } }
            _ = try store.recover()
            return nil
        } catch .damage(let damage) {
            return damage
        }
    }

    @Test("an older snapshot replaces an invalid one if the log reaches back to it")
    func olderServes() throws {
        for base in [0, 3, 4] as [UInt64] {
            let directory = try written(base: base)
            let name = try spoil(directory, 8)
            let group = try found(in: directory, groups: 1)[0]
            #expect(group.snapshot == mark(1, 4))
            #expect(group.base.index == LogIndex(base))
            #expect(group.entries.count == Int(10 - base))
            #expect(group.skipped.map(\.file).allSatisfy { $0.hasSuffix(name) })
            guard case .damage(.snapshot(let file, _)) = group.skipped.first?.error else {
                Issue.record("it was skipped for another reason than damage")
                continue
            }
            #expect(file.hasSuffix(name))
        }
    }

    @Test("a skipped snapshot is kept, and does not replace a valid one")
    func setAside() throws {
        let directory = try written(base: 0)
        let name = try spoil(directory, 8)
        let spoiled = try Data(contentsOf: directory.file("snapshots/" + name))
        var store = try open(directory, groups: 1)
        #expect(try store.recover()[0].snapshot == mark(1, 4))
        try store.snapshots.write(GroupID(0), mark(1, 9))
        let four = SnapshotName(group: GroupID(0), position: mark(1, 4).position).text
        let nine = try spoil(directory, 9)
        #expect(try directory.snapshotNames() == [four, name + ".damaged", nine])
        // The valid one still exists when the next one is damaged, too.
        try store.close()
        store = try open(directory, groups: 1)
        #expect(try store.recover()[0].snapshot == mark(1, 4))
        // Nor does a second one at that entry replace the first one.
        try store.snapshots.write(GroupID(0), mark(1, 8))
        #expect(try spoil(directory, 8) == name)
        try store.close()
        store = try open(directory, groups: 1)
        let found = try store.recover()[0]
        #expect(found.snapshot == mark(1, 4))
        #expect(found.skipped.map(\.keptAs).allSatisfy { $0.hasSuffix(".2.damaged") })
        #expect(
            try directory.snapshotNames()
                == [four, name + ".2.damaged", name + ".damaged", nine + ".damaged"]
        )
        let kept = try Data(contentsOf: directory.file("snapshots/" + name + ".damaged"))
        #expect(kept == spoiled)
        try store.close()
    }

    @Test("a snapshot that cannot be read or loaded is skipped if an older one is usable")
    func unusable() throws {
        for base in [4, 5] as [UInt64] {
            let directory = try written(base: base)
            let name = SnapshotName(group: GroupID(0), position: mark(1, 8).position).text
            // It can be opened, but every read fails.
            let file = directory.file("snapshots/" + name)
            try FileManager.default.removeItem(at: file)
            try FileManager.default.createDirectory(at: file, withIntermediateDirectories: false)
            let store = try open(directory, groups: 1)
            guard base == 4 else {
                let error = #expect(throws: LogStoreError.self) { try store.recover() }
                guard case .damage(.unreadable) = error else {
                    Issue.record("\(String(describing: error))")
                    continue
                }
                // It keeps its name, because a later startup may be able to read it.
                #expect(try directory.snapshotNames().contains(name))
                continue
            }
            let found = try store.recover()[0]
            #expect(found.snapshot == mark(1, 4))
            guard case .damage(.unreadable) = found.skipped.first?.error else {
                Issue.record("a read failed")
                continue
            }
            #expect(try directory.snapshotNames().contains(name + ".damaged"))
            try store.close()
        }
        let directory = try written(base: 4)
        let store = try open(directory, groups: 1)
        let tries = Mutex<[UInt64]>([])
        let found = try store.recover(lostGroups: .fail) { (reader) throws(LogStoreError) in
            let index = reader.mark.position.index.rawValue
            tries.withLock { $0.append(index) }
            if index == 8 { throw reader.invalid(.invalid("no machine")) }
        }
        #expect(tries.withLock { $0 } == [8, 4])
        #expect(found[0].snapshot == mark(1, 4))
        #expect(found[0].skipped.first?.reason.contains("no machine") == true)
        try store.close()
    }

    @Test("an invalid snapshot on which the log depends is damage")
    func noneServes() throws {
        for base in [5, 8] as [UInt64] {
            let directory = try written(base: base)
            let name = try spoil(directory, 8)
            guard case .snapshot(let file, _) = try damage(directory) else {
                Issue.record("the log starts after the older snapshot")
                return
            }
            #expect(file.hasSuffix(name))
            try FileManager.default.removeItem(at: directory.file("snapshots/" + name))
            #expect(try damage(directory) == .noSnapshot(GroupID(0), base: LogIndex(base)))
        }
        let directory = try written(base: 3)
        _ = try spoil(directory, 4)
        #expect(try damage(directory) == nil, "the newest is valid")
        _ = try spoil(directory, 8)
        guard case .snapshot = try damage(directory) else {
            Issue.record("none is valid")
            return
        }
    }

    @Test("a received snapshot is found before the log records it")
    func received() throws {
        let directory = try written(base: 4)
        var store = try open(directory, groups: 1)
        _ = try store.recover()
        try store.snapshots.write(GroupID(0), mark(2, 30))
        let group = try found(in: directory, groups: 1)[0]
        #expect(group.snapshot == mark(2, 30))
        #expect(group.base.index == LogIndex(4))
        #expect(group.entries.count == 6)
        // Then the log records it: it does not contain that entry, so all of its entries are
        // removed.
        try store.store([(GroupID(0), batch(term: 2, base: mark(2, 30).position, [noop(2, 31)]))])
        try store.close()
        store = try open(directory, groups: 1)
        let last = try store.recover()[0]
        #expect(last.base == mark(2, 30).position)
        #expect(last.entries == [noop(2, 31)])
        try store.close()
    }

    @Test("entries after a base stay if the log contains the base; otherwise all are removed")
    func bases() throws {
        let kept = try written(base: 6)
        #expect(try found(in: kept, groups: 1)[0].entries == (7...10).map { noop(1, $0) })
        let directory = try written(base: 4)
        let store = try start(directory, groups: 1).store
        // The same index as entry 9, with another term.
        try store.snapshots.write(GroupID(0), mark(2, 9))
        try store.store([(GroupID(0), batch(term: 2, base: mark(2, 9).position, []))])
        let group = try found(in: directory, groups: 1)[0]
        #expect(group.base == mark(2, 9).position)
        #expect(group.entries.isEmpty)
        try store.close()
    }
}
