// Tests the cleaner: the size of the journal stays limited even if a group is idle, an interrupted
// cleaning changes nothing, and losses at the start of the journal are detected.

import Bytes
import Foundation
import RaftCore
import TestKit
import Testing

@testable import LogStore

@Suite("LogStore's cleaner")
struct CleaningTests {
    private let rule = CleaningRule(
        obsoleteBytesMin: 20_000,
        readBytesMax: 4_000,
        removedRowsMax: 10,
        removedBytesMax: 4_000
    )

    private func snapshot(_ group: GroupID, at index: UInt64, in store: LogStore) throws {
        let position = LogPosition(term: Term(1), index: LogIndex(index))
        try store.snapshots.write(
            group,
            SnapshotMark(position: position, membership: testVoters)
        )
    }

    /// Adds `count` entries of about 200 bytes to group 0, one with each store, and sometimes
    /// compacts its log to the last 20.
    private func run(
        _ store: LogStore,
        _ log: inout ClosedRange<UInt64>,
        count: Int,
        afterEach: () throws -> Void = {}
    ) throws {
        for _ in 0..<count {
            let next = log.upperBound + 1
            var base: LogPosition?
            if next.isMultiple(of: 50) {
                base = LogPosition(term: Term(1), index: LogIndex(next - 20))
                try snapshot(GroupID(0), at: next - 1, in: store)
                log = (next - 20)...next
            } else {
                log = log.lowerBound...next
            }
            let added = batch(term: 1, base: base, [command(1, next, bytes: 200)])
            try store.store([(GroupID(0), added)])
            try afterEach()
        }
    }

    @Test(
        "a scrub leaves no obsolete row in the files, also after a crash",
        arguments: [nil, 3, 12]
    )
    func scrub(crashStep: Int?) throws {
        let directory = TemporaryDirectory()
        var store = try start(directory).store
        var random = SeededRandom(1)
        // Random, so that compression leaves it as it is.
        let secret = (0..<32).map { _ in UInt8.random(in: 0...255, using: &random) }
        func isOnDisk() throws -> Bool {
            try ["log.db", "log.db-wal"].contains {
                try Data(contentsOf: directory.file($0)).range(of: Data(secret)) != nil
            }
        }
        let idle = (1...40).map { command(1, $0, bytes: 150) }
        try store.store([(GroupID(1), batch(term: 1, idle))])
        for index in 1...60 as ClosedRange<UInt64> {
            let payload =
                (0..<index * 150).map { _ in UInt8.random(in: 0...255, using: &random) } + secret
            let entry = Entry(
                term: Term(1),
                index: LogIndex(index),
                content: .command(payload[...])
            )
            try store.store([(GroupID(0), batch(term: 1, [entry]))])
        }
        try snapshot(GroupID(0), at: 60, in: store)
        let base = LogPosition(term: Term(1), index: LogIndex(60))
        try store.store([(GroupID(0), batch(term: 1, base: base, []))])
        store.cleaning = rule
        while try store.clean() == .unfinished {}
        #expect(try store.statistics.removedRows > 0 && isOnDisk(), "free pages keep their rows")
        if let crashStep {
            try store.startScrubbing()
            for _ in 0..<crashStep { _ = try store.clean() }
            #expect(store.isScrubbing)
            store.abandon()
            store = try start(directory).store
        }
        try store.startScrubbing()
        while try store.clean() == .unfinished {}
        #expect(try !store.isScrubbing && !isOnDisk())
        try store.close()
        #expect(try start(directory).found[1].entries == idle)
    }

    @Test("the size of the journal stays limited through a long run, with two idle groups")
    func bounded() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory).store
        store.cleaning = rule
        let idle = (1...40).map { command(1, $0, bytes: 150) }
        try store.store([(GroupID(1), batch(term: 1, idle)), (GroupID(2), batch(term: 3, []))])
        let idleBytes = store.journalBytes.live
        var log: ClosedRange<UInt64> = 0...0
        var worst = 0
        var written = 0
        for _ in 0..<40 {
            try run(store, &log, count: 100) {
                while try store.clean() == .unfinished {}
                worst = max(worst, store.journalBytes.total)
            }
            written = store.statistics.bytes
            let file = try directory.file("log.db").resourceValues(forKeys: [.fileSizeKey])
            #expect(try #require(file.fileSize) < 400_000)
        }
        // Three times the live data, which is at most 70 entries of 300 bytes and the idle groups;
        // the minimum.
        #expect(worst <= 20_000 + 3 * (70 * 350 + idleBytes), "at worst \(worst) bytes")
        #expect(written > 20 * worst, "\(written) bytes in all")
        #expect(store.statistics.cleanings >= 20)
        #expect(store.statistics.relocatedGroups >= 20)
        #expect(store.statistics.relocatedBytes * 2 < written, "relocating costs less than storing")
        let groups = try found(in: directory)
        #expect(groups[0].entries.last?.index == LogIndex(log.upperBound))
        #expect(groups[0].base.index == LogIndex(log.lowerBound))
        #expect(groups[1].entries == idle)
        #expect(groups[2].hardState == HardState(term: Term(3)))
        try store.close()
    }

    @Test("cleaning only when it is urgent keeps up with the stores")
    func pace() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 1).store
        store.cleaning = rule
        var log: ClosedRange<UInt64> = 0...0
        var worst = 0
        var steps = 0
        try run(store, &log, count: 3_000) {
            worst = max(worst, store.journalBytes.total)
            guard store.isCleaningUrgent else { return }
            _ = try store.clean()
            steps += 1
        }
        #expect(worst <= 60_000, "at worst \(worst) bytes")
        #expect(store.statistics.bytes > 10 * worst, "\(store.statistics.bytes) bytes in all")
        #expect((600...1_200).contains(steps), "\(steps) steps for 3,000 rows, of at most 10")
        try store.close()
    }

    @Test("a step removes at least twice as much as was stored since the last one")
    func paceOfLargeStores() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 1).store
        store.cleaning = rule
        // Two of them do not fit into one row.
        func two(after last: UInt64) -> [Entry] {
            [1, 2].map { command(1, last + $0, bytes: 2_500_000) }
        }
        for last in [0, 2, 4, 6] as [UInt64] {
            try store.store([(GroupID(0), batch(term: 1, two(after: last)))])
        }
        let base = LogPosition(term: Term(1), index: LogIndex(8))
        try snapshot(GroupID(0), at: 8, in: store)
        try store.store([(GroupID(0), batch(term: 1, base: base, []))])
        while !store.hasObsoleteRows { #expect(try store.clean() == .unfinished) }
        #expect(store.statistics.removedRows == 0)
        try store.store([(GroupID(0), batch(term: 1, two(after: 8)))])
        _ = try store.clean()
        // One more if the removed entries are a few bytes shorter.
        #expect((4...5).contains(store.statistics.removedRows))
        while try store.clean() == .unfinished {}
        #expect(store.statistics.removedRows == 8)
        try store.close()
    }

    @Test("a group that changes while it is read is relocated in its latest state")
    func movingGroup() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 2).store
        store.cleaning = rule
        store.cleaning.readBytesMax = 400
        let slow = GroupID(1)
        var model: [Entry] = []
        for index in 1...30 as ClosedRange<UInt64> {
            model.append(command(1, index, bytes: 100))
            try store.store([(slow, batch(term: 1, [model[model.count - 1]]))])
        }
        var log: ClosedRange<UInt64> = 0...0
        while store.plan == nil {
            try run(store, &log, count: 50)
            _ = try store.clean()
        }
        #expect(store.plan?.groups == [slow])
        var replaced = 0
        var added = 0
        for round in 0..<200 where store.plan?.groups == [slow] {
            let read = store.plan?.entriesRead.count ?? 0
            if round == 3 {
                // A new leader replaces the end of the log, and some of what was read.
                #expect(read > 5)
                model = model.prefix(5) + [command(2, 6, bytes: 100), noop(2, 7)]
                try store.store([(slow, batch(term: 2, [model[5], model[6]]))])
                replaced += 1
                #expect(store.plan?.entriesRead.count == 5)
            } else if round < 6 {
                let term = model[model.count - 1].term.rawValue
                model.append(command(term, UInt64(model.count + 1), bytes: 100))
                try store.store([(slow, batch(term: term, [model[model.count - 1]]))])
                added += 1
            }
            _ = try store.clean()
        }
        #expect(replaced == 1)
        #expect(added >= 3)
        while try store.clean() == .unfinished {}
        #expect(store.statistics.relocatedGroups == 1)
        #expect(store.statistics.cleanings >= 1)
        #expect(try found(in: directory, groups: 2)[1].entries == model)
        try store.close()
    }

    /// Returns a store that needs cleaning: a busy group has moved on, an idle one has not.
    private func due() throws -> (directory: TemporaryDirectory, store: LogStore) {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 2).store
        store.cleaning = rule
        try store.store([(GroupID(1), batch(term: 1, [noop(1, 1)]))])
        var log: ClosedRange<UInt64> = 0...0
        try run(store, &log, count: 150)
        return (directory, store)
    }

    /// The disk is nearly full: relocating would need more space before any is freed.
    @Test("without free space no group is relocated, and cleaning continues when there is some")
    func noSpace() throws {
        let (directory, store) = try due()
        defer { withExtendedLifetime(directory) {} }
        let rows = store.statistics.rows
        for _ in 0..<20 { #expect(try store.clean(freeBytes: 100) == .done) }
        #expect(store.statistics.rows == rows)
        // The busy group is not relocated, so it needs no space.
        #expect(store.journalBytes.live > 20 * 200)
        while try store.clean(freeBytes: 1_000) == .unfinished {}
        #expect(store.statistics.relocatedGroups == 1)
        #expect(store.statistics.cleanings == 1)
        try store.close()
    }

    @Test("a group that no longer needs old rows does not block a cleaning that lacks free space")
    func movedOnWithoutSpace() throws {
        let (directory, store) = try due()
        defer { withExtendedLifetime(directory) {} }
        #expect(try store.clean(freeBytes: 0) == .done)
        #expect(store.plan?.groups == [GroupID(1)])
        let position = LogPosition(term: Term(1), index: LogIndex(1))
        try snapshot(GroupID(1), at: 1, in: store)
        try store.store([(GroupID(1), batch(term: 1, base: position, []))])
        while try store.clean(freeBytes: 0) == .unfinished {}
        #expect(store.statistics.relocatedGroups == 0)
        #expect(store.statistics.cleanings == 1)
        #expect(store.statistics.removedRows > 20)
        try store.close()
    }

    /// Each group needs its oldest row until its next snapshot, and the snapshots come one after
    /// another.
    @Test("no group is relocated if all of them are active")
    func evenLoad() throws {
        let directory = TemporaryDirectory()
        let count = 8
        let store = try start(directory, groups: count).store
        store.cleaning = rule
        var last = [UInt64](repeating: 0, count: count)
        var worst = 0
        for turn in 0..<8_000 {
            let number = turn % count
            let group = GroupID(UInt16(number))
            last[number] += 1
            let next = last[number]
            var base: LogPosition?
            // The groups' snapshots are spread over the time between two snapshots of one group.
            if next > 10, (next + UInt64(number * 100 / count)).isMultiple(of: 100) {
                base = LogPosition(term: Term(1), index: LogIndex(next - 10))
                try snapshot(group, at: next - 1, in: store)
            }
            try store.store([(group, batch(term: 1, base: base, [command(1, next, bytes: 200)]))])
            while try store.clean() == .unfinished {}
            worst = max(worst, store.journalBytes.total)
        }
        let statistics = store.statistics
        #expect(statistics.cleanings >= 5)
        #expect(worst < statistics.bytes / 3, "at worst \(worst) of \(statistics.bytes) bytes")
        #expect(statistics.relocatedBytes * 20 < statistics.bytes, "\(statistics)")
        try store.close()
    }

    @Test("removed rows leave free space in the file, which is reused before the file grows")
    func reusable() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 1).store
        store.cleaning = rule
        var log: ClosedRange<UInt64> = 0...0
        try run(store, &log, count: 400)
        let before = try store.journal.byteCounts()
        #expect(before.free < 10_000)
        let reusable = try store.reusableBytes()
        #expect(reusable > 50_000)
        while try store.clean() == .unfinished {}
        // The result must not depend on when it is cleaned.
        #expect(try store.reusableBytes() == reusable)
        #expect(try store.journal.byteCounts().free > 50_000)
        try run(store, &log, count: 100)
        #expect(try store.journal.byteCounts().total == before.total)
        try store.close()
    }

    /// The sidecar is written after each store but not synced: a power cut can remove its last half
    /// minute. The next startup may acknowledge the data that it reads without storing anything.
    @Test("a sidecar that a power cut left behind is updated by the next startup")
    func sidecarLeftBehind() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 1).store
        var log: ClosedRange<UInt64> = 0...0
        try run(store, &log, count: 10)
        let early = try Data(contentsOf: directory.file("durable"))
        try run(store, &log, count: 140)
        try store.close()
        let latest = try Data(contentsOf: directory.file("durable"))
        try early.write(to: directory.file("durable"))
        let again = try start(directory, groups: 1).store
        #expect(try Data(contentsOf: directory.file("durable")) == latest)
        again.cleaning = rule
        while try again.clean() == .unfinished {}
        #expect(again.statistics.cleanings == 1)
        #expect(again.statistics.relocatedGroups == 0)
        try again.close()
        #expect(try found(in: directory, groups: 1)[0].entries.last?.index == LogIndex(150))
    }

    @Test("a startup finds the same data after every single step of a cleaning")
    func everyStep() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory).store
        store.cleaning = rule
        let idle = (1...30).map { command(1, $0, bytes: 150) }
        try store.store([(GroupID(1), batch(term: 1, idle)), (GroupID(2), batch(term: 3, []))])
        var log: ClosedRange<UInt64> = 0...0
        try run(store, &log, count: 200)
        let before = try found(in: directory).map(ModelGroup.init)
        var steps = 0
        while try store.clean() == .unfinished {
            steps += 1
            #expect(try found(in: directory).map(ModelGroup.init) == before)
        }
        #expect(steps >= 8, "\(steps) steps")
        #expect(store.statistics.cleanings == 1)
        #expect(store.statistics.removedRows >= 40)
        // The remaining rows before the start are removed after a restart, too.
        try store.close()
        let again = try start(directory).store
        #expect(try again.clean() == .unfinished)
        #expect(try again.clean() == .done)
        try again.close()
    }

    // MARK: Damage

    /// Returns a directory whose journal was cleaned and contains further rows, and the start of
    /// the journal.
    private func cleaned(removingObsoleteRows: Bool = true) throws -> (TemporaryDirectory, UInt64) {
        let directory = TemporaryDirectory()
        let store = try start(directory).store
        store.cleaning = rule
        try store.store([(GroupID(1), batch(term: 1, [noop(1, 1)]))])
        var log: ClosedRange<UInt64> = 0...0
        try run(store, &log, count: 150)
        while store.statistics.cleanings == 0 { _ = try store.clean() }
        if removingObsoleteRows { while try store.clean() == .unfinished {} }
        let first = store.map.firstRow
        #expect(first > 20)
        try store.close()
        return (directory, first)
    }

    private func edit(_ directory: TemporaryDirectory, _ sql: String) throws {
        let database = try Database(path: directory.file("log.db").path)
        try database.executeScript(sql)
        #expect(try database.integer("SELECT changes()") == 1)
        try database.close()
    }

    private func damage(_ directory: TemporaryDirectory) throws -> Damage? {
        let store = try open(directory)
        defer { #expect(throws: Never.self) { try store.close() } }
        do {
            _ = try store.recover()
            return nil
        } catch {
            guard case .damage(let damage) = error else { throw error }
            return damage
        }
    }

    @Test("a missing row at the start of a cleaned journal is damage")
    func lostFront() throws {
        let (directory, first) = try cleaned()
        #expect(try damage(TemporaryDirectory(copyOf: directory)) == nil)
        try edit(directory, "DELETE FROM journal WHERE sequence = \(first)")
        #expect(try damage(directory) == .missingRow(sequence: first))
    }

    @Test("a journal that starts at the wrong row is damage")
    func movedFront() throws {
        let (directory, first) = try cleaned(removingObsoleteRows: false)
        var noticed: [Damage?] = []
        for change in [
            "UPDATE start SET sequence = sequence + 1",
            // The rows before it still exist.
            "UPDATE start SET sequence = sequence - 1",
            "UPDATE start SET high = high + 1",
            "UPDATE start SET low = low - 1",
            "DELETE FROM start",
            "UPDATE start SET sequence = 0",
            "UPDATE start SET sequence = -4",
        ] {
            let copy = try TemporaryDirectory(copyOf: directory)
            try edit(copy, change)
            noticed.append(try damage(copy))
        }
        #expect(
            noticed == [
                .brokenChain(sequence: first + 1), .brokenChain(sequence: first - 1),
                .brokenChain(sequence: first), .brokenChain(sequence: first), .start, .start,
                .start,
            ]
        )
    }

    @Test("a sidecar from before the start of the journal is damage")
    func oldSidecar() throws {
        let (directory, first) = try cleaned()
        for sequence in [0, first - 2] {
            var writer = ByteWriter()
            for word in [sequence, 0, 0, 0] { writer.write(word) }
            writer.write(CRC32C.checksum(writer.bytes))
            try Data(writer.bytes).write(to: directory.file("durable"))
            #expect(
                try damage(TemporaryDirectory(copyOf: directory))
                    == .sidecarBehind(durable: sequence, start: first - 1)
            )
        }
    }
}
