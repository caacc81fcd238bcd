// Tests one group of several without a usable snapshot that its log continues, while the journal is
// valid. If other nodes have the group, it is reset and repaired; the other groups continue
// normally.

import Bytes
import Foundation
import RaftCore
import Sealing
import TestKit
import Testing

@testable import LogStore

@Suite("A lost group in a valid journal")
struct LostGroupTests {
    private func position(_ index: UInt64) -> LogPosition {
        LogPosition(term: Term(3), index: LogIndex(index))
    }

    private func mark(_ index: UInt64) -> SnapshotMark {
        SnapshotMark(position: position(index), membership: testVoters)
    }

    /// Three groups with a vote, snapshots at 4 and 8, and a log after 6 that ends at 10, as after
    /// a crash.
    private func written(keys: SealingKeys = .none) throws -> TemporaryDirectory {
        let directory = TemporaryDirectory(keys: keys)
        let store = try start(directory).store
        let groups = (0..<3).map { GroupID(UInt16($0)) }
        func write(_ batch: PersistBatch) throws {
            var batch = batch
            batch.hardState = HardState(term: Term(3), vote: NodeID(2), commit: LogIndex(9))
            try store.store(groups.map { ($0, batch) })
        }
        try write(batch(term: 3, (1...10).map { command(3, $0, bytes: 80) }))
        for group in groups {
            try store.snapshots.write(group, mark(4))
            try store.snapshots.write(group, mark(8))
        }
        try write(batch(term: 3, base: position(6), []))
        let copy = try TemporaryDirectory(copyOf: directory)
        try store.close()
        return copy
    }

    private func file(_ group: Int, _ index: UInt64) -> String {
        let id = GroupID(UInt16(group))
        return "snapshots/" + SnapshotName(group: id, position: position(index)).text
    }

    private func spoil(_ group: Int, _ indexes: UInt64..., in directory: TemporaryDirectory) throws
    {
        for index in indexes {
            let file = directory.file(file(group, index))
            var bytes = try Data(contentsOf: file)
            bytes[60] ^= 1
            try bytes.write(to: file)
        }
    }

    /// Returns the groups that a startup finds if other nodes have them.
    private func begun(in directory: TemporaryDirectory) throws -> [RecoveredGroup] {
        try found(in: directory, lostGroups: .reset)
    }

    /// Checks that group 1 only has its vote, and a snapshot at `snapshot`, and that the others
    /// have all data.
    private func expectLost(_ groups: [RecoveredGroup], snapshot: UInt64?) {
        #expect(groups[1].hardState == HardState(term: Term(3), vote: NodeID(2), isRepairing: true))
        #expect(groups[1].base == .origin)
        #expect(groups[1].entries.isEmpty)
        #expect(groups[1].snapshot == snapshot.map(mark))
        for group in [groups[0], groups[2]] { expectWhole(group) }
    }

    private func expectWhole(_ group: RecoveredGroup) {
        #expect(!group.hardState.isRepairing)
        #expect(group.base == position(6))
        #expect(group.entries == (7...10).map { command(3, $0, bytes: 80) })
        #expect(group.snapshot == mark(8))
        #expect(group.skipped.isEmpty)
        #expect(group.loss == nil)
    }

    @Test("it is reset and repairing, and keeps its vote; the others keep their logs")
    func one() throws {
        for isOlderSound in [true, false] {
            let directory = try written()
            try spoil(1, 8, in: directory)
            if !isOlderSound { try spoil(1, 4, in: directory) }
            let store = try open(directory)
            let groups = try store.recover(lostGroups: .reset)
            expectLost(groups, snapshot: isOlderSound ? 4 : nil)
            #expect(groups[1].skipped.count == (isOlderSound ? 1 : 2))
            guard case .snapshot(let name, _) = groups[1].loss else {
                Issue.record("\(String(describing: groups[1].loss))")
                continue
            }
            #expect(name.hasSuffix(file(1, 8)))
            try store.close()
            // The journal records the reset, so later startups do not depend on other nodes.
            for rule in [LostGroups.reset, .fail] {
                let again = try found(in: directory, lostGroups: rule)
                expectLost(again, snapshot: isOlderSound ? 4 : nil)
                #expect(again[1].loss == nil)
            }
        }
    }

    @Test("the check reports it as repairable, even if only the journal contains the votes")
    func check() throws {
        let directory = try written()
        try spoil(1, 8, in: directory)
        for hasVotes in [true, false] {
            if !hasVotes { try FileManager.default.removeItem(at: directory.file("votes")) }
            let report = try checked(directory)
            let lost = Damage.noSnapshot(GroupID(1), base: LogIndex(6))
            #expect(report.findings.contains(.init(damage: lost, consequence: .repaired)))
            #expect(report.findings.allSatisfy { $0.consequence != .refused })
            expectLost(try begun(in: directory), snapshot: 4)
        }
    }

    @Test("a changed version and appended bytes are repaired; another release's file is refused")
    func version() throws {
        for keys in [SealingKeys.none, testKeys()] {
            let directory = try written(keys: keys)
            let url = directory.file(file(1, 8))
            let intact = [UInt8](try Data(contentsOf: url))
            var changed = intact
            changed[4] ^= 4
            for bytes in [changed, intact + [0]] {
                try Data(bytes).write(to: url)
                expectLost(try begun(in: directory), snapshot: 4)
            }
            let fixed = Array(intact.prefix(SnapshotFormat.fixedHeaderBytes))
            let end = fixed.count + (try SnapshotFormat.headerRestBytes(fixed))
            var writer = ByteWriter()
            writer.write(changed[..<(end - 4)])
            writer.write(CRC32C.checksum(writer.bytes))
            writer.write(changed[end...])
            try Data(writer.bytes).write(to: url)
            let store = try open(directory)
            let damage = Damage.snapshot(
                file: directory.path + "/" + file(1, 8),
                .unknownTag(changed[4])
            )
            #expect(throws: LogStoreError.damage(damage)) {
                _ = try store.recover(lostGroups: .reset)
            }
            store.abandon()
        }
    }

    @Test("several groups can be reset at once, also if their files are missing")
    func several() throws {
        let directory = try written()
        try spoil(0, 8, in: directory)
        try FileManager.default.removeItem(at: directory.file(file(2, 8)))
        let groups = try begun(in: directory)
        #expect(groups.map(\.hardState.isRepairing) == [true, false, true])
        #expect(groups.map(\.entries.count) == [0, 4, 0])
        #expect(groups.map(\.snapshot) == [mark(4), mark(8), mark(4)])
        #expect(groups[2].loss == .noSnapshot(GroupID(2), base: LogIndex(6)))
        expectWhole(groups[1])
        try FileManager.default.removeItem(at: directory.file("snapshots"))
        let all = try begun(in: directory)
        #expect(all.map(\.hardState.isRepairing) == [true, true, true])
        #expect(all.map(\.snapshot) == [nil, nil, nil])
    }

    @Test("after a crash at any step, the group is reset by the next startup")
    func steps() throws {
        let directory = try written()
        try spoil(1, 8, 4, in: directory)
        let spoiled = try TemporaryDirectory(copyOf: directory)
        // The vote file is written first.
        var votes = try VoteFile(path: directory.path + "/votes", groupCount: 3)
        let state = HardState(term: Term(3), vote: NodeID(2), isRepairing: true)
        try votes.persist([RowPart(group: GroupID(1), hardState: state, entries: [])])
        votes.close()
        expectLost(try begun(in: directory), snapshot: nil)
        // Files were set aside, but there is no row for it.
        for index in [4, 8] as [UInt64] {
            let path = directory.path + "/" + file(1, index)
            try FileManager.default.moveItem(atPath: path, toPath: path + ".damaged")
        }
        expectLost(try begun(in: directory), snapshot: nil)
        // The row exists, and the files still have their names; then they do not.
        let store = try open(spoiled)
        _ = try store.recover(lostGroups: .reset)
        let crashed = try TemporaryDirectory(copyOf: spoiled)
        expectLost(try found(in: crashed), snapshot: nil)
        for index in [4, 8] as [UInt64] {
            let path = crashed.path + "/" + file(1, index)
            try FileManager.default.moveItem(atPath: path + ".damaged", toPath: path)
        }
        expectLost(try found(in: crashed), snapshot: nil)
        // The first snapshot, which contains the members.
        let first = SnapshotMark(position: .origin, membership: testVoters)
        try store.snapshots.write(GroupID(1), first)
        #expect(try found(in: spoiled)[1].snapshot == first)
        try store.close()
    }

    @Test("data received afterwards is found, while the journal is cleaned")
    func cleaning() throws {
        let directory = try written()
        try spoil(1, 8, in: directory)
        let store = try open(directory)
        _ = try store.recover(lostGroups: .reset)
        store.cleaning = CleaningRule(obsoleteBytesMin: 1, readBytesMax: 100, removedRowsMax: 1)
        func clean(_ check: ([RecoveredGroup]) -> Void) throws {
            var steps = 0
            while try store.clean() == .unfinished {
                steps += 1
                check(try found(in: directory))
            }
            #expect(steps >= 4, "\(steps) steps")
        }
        try clean { expectLost($0, snapshot: 4) }
        // A leader's snapshot, then entries; then the end of the repair, and an own snapshot.
        try store.snapshots.write(GroupID(1), mark(20))
        var next = batch(term: 4, base: position(20), [])
        next.hardState.isRepairing = true
        try store.store([(GroupID(1), next)])
        for index in 21...50 as ClosedRange<UInt64> {
            try store.store([(GroupID(1), batch(term: 4, [command(4, index, bytes: 80)]))])
        }
        let last = LogPosition(term: Term(4), index: LogIndex(49))
        try store.snapshots.write(
            GroupID(1),
            SnapshotMark(position: last, membership: testVoters)
        )
        try store.store([(GroupID(1), batch(term: 4, base: last, []))])
        try clean { groups in
            #expect(groups[1].base == last)
            #expect(groups[1].entries == [command(4, 50, bytes: 80)])
            #expect(groups[1].hardState == HardState(term: Term(4)))
            expectWhole(groups[0])
            expectWhole(groups[2])
        }
        #expect(store.statistics.cleanings == 2)
        try store.close()
    }

    @Test("a single node does not reset the group, and keeps everything")
    func alone() throws {
        let directory = try written()
        try spoil(1, 8, in: directory)
        let names = try directory.snapshotNames()
        let store = try open(directory)
        let error = #expect(throws: LogStoreError.self) { try store.recover() }
        guard case .damage(.snapshot) = error else {
            Issue.record("\(String(describing: error))")
            return
        }
        store.abandon()
        #expect(try directory.snapshotNames() == names)
        expectLost(try begun(in: directory), snapshot: 4)
    }

    /// The owner of the files may have been changed, on all nodes.
    @Test("a group whose snapshot cannot be opened is not reset; one that cannot be read is")
    func closed() throws {
        let directory = try written()
        let file = directory.file(file(1, 8))
        try FileManager.default.removeItem(at: file)
        // The link points to itself.
        try FileManager.default.createSymbolicLink(at: file, withDestinationURL: file)
        let names = try directory.snapshotNames()
        let store = try open(directory)
        let error = #expect(throws: LogStoreError.self) {
            _ = try store.recover(lostGroups: .reset)
        }
        guard case .io = error else {
            Issue.record("\(String(describing: error))")
            return
        }
        store.abandon()
        #expect(try directory.snapshotNames() == names)
        try FileManager.default.removeItem(at: file)
        // It can be opened, but every read fails.
        try FileManager.default.createDirectory(at: file, withIntermediateDirectories: false)
        let groups = try begun(in: directory)
        expectLost(groups, snapshot: 4)
        guard case .unreadable = groups[1].loss else {
            Issue.record("\(String(describing: groups[1].loss))")
            return
        }
    }

    @Test("if several groups fail to load, the error is that of the first")
    func firstError() throws {
        let directory = try written()
        let store = try open(directory)
        let error = #expect(throws: LogStoreError.self) {
            _ = try store.recover(lostGroups: .fail) { (reader) throws(LogStoreError) in
                if reader.group != GroupID(0) { throw reader.invalid(.truncated) }
            }
        }
        #expect(error.map { "\($0)".contains("/00001-") } == true)
        store.abandon()
    }

    @Test(
        "a group whose snapshot is invalid or lacks its key is not reset: nothing is lost"
    )
    func others() throws {
        let directory = try written()
        let store = try open(directory)
        #expect(throws: LogStoreError.self) {
            _ = try store.recover(lostGroups: .reset) { (reader) throws(LogStoreError) in
                if reader.group == GroupID(1) { throw reader.invalid(.invalid("no machine")) }
            }
        }
        store.abandon()
        let ring = testRing()
        let newer = try ring.addingKey(created: .now)
        let keys = SealingKeys(ring, seals: true)
        let sealed = try written(keys: keys)
        keys.replace(with: try newer.activating(newer.newest))
        let files = try open(sealed)
        try files.snapshots.write(GroupID(1), mark(8))
        try files.close()
        keys.replace(with: ring)
        let names = try sealed.snapshotNames()
        let start = try open(sealed)
        let path = sealed.path + "/" + file(1, 8)
        #expect(throws: LogStoreError.missingKey(newer.newest, of: path)) {
            _ = try start.recover(lostGroups: .reset)
        }
        start.abandon()
        #expect(try sealed.snapshotNames() == names)
    }
}
