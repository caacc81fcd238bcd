// Tests a damaged journal that is set aside: the votes stay, and everything else comes from the
// other nodes. Also tests the vote file, on which this depends.

import Foundation
import RaftCore
import TestKit
import Testing

@testable import LogStore

@Suite("A journal that was set aside")
struct SetAsideTests {
    private let groups = 2

    /// Two groups with entries, votes, and a snapshot of group 0 at 5, as after a crash.
    private func written() throws -> TemporaryDirectory {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: groups).store
        for number in 1...10 as ClosedRange<UInt64> {
            var first = batch(term: 3, [command(3, number, bytes: 50)])
            first.hardState.vote = NodeID(2)
            var second = batch(term: 5, [command(5, number, bytes: 50)])
            second.hardState.vote = NodeID(3)
            try store.store([(GroupID(0), first), (GroupID(1), second)])
        }
        let position = LogPosition(term: Term(3), index: LogIndex(5))
        try store.snapshots.write(
            GroupID(0),
            SnapshotMark(position: position, membership: testVoters)
        )
        let copy = try TemporaryDirectory(copyOf: directory)
        try store.close()
        return copy
    }

    private func setAside(_ directory: TemporaryDirectory) throws -> String {
        try LogStore.setJournalAside(
            directory: directory.path,
            identity: testNode,
            groupCount: groups,
            keys: directory.keys
        )
    }

    private func groupsFound(in directory: TemporaryDirectory) throws -> [RecoveredGroup] {
        try found(in: directory, groups: groups)
    }

    private func flip(_ name: String, at byte: Int, in directory: TemporaryDirectory) throws {
        var bytes = try Data(contentsOf: directory.file(name))
        bytes[byte] ^= 16
        try bytes.write(to: directory.file(name))
    }

    private func expectRepairing(_ directory: TemporaryDirectory) throws {
        let found = try groupsFound(in: directory)
        #expect(found.map(\.hardState.term) == [Term(3), Term(5)])
        #expect(found.map(\.hardState.vote) == [NodeID(2), NodeID(3)])
        #expect(found.map(\.hardState.isRepairing) == [true, true])
        #expect(found.map(\.entries.count) == [0, 0])
        #expect(found.map { $0.snapshot?.position.index } == [LogIndex(5), .zero])
    }

    @Test("the groups keep term and vote, are repairing, and continue from their snapshots")
    func repairing() throws {
        let directory = try written()
        try FileManager.default.removeItem(at: directory.file("log.db-wal"))
        #expect(throws: LogStoreError.self) { _ = try groupsFound(in: directory) }
        let target = try setAside(directory)
        #expect(target == directory.path + "/damaged-1")
        let kept = try FileManager.default.contentsOfDirectory(atPath: target).sorted()
        #expect(kept == ["durable", "log.db"])
        try expectRepairing(directory)
        // This repeats until something is stored.
        try expectRepairing(directory)
    }

    @Test("data stored afterwards is found, and so is the end of the repair")
    func repaired() throws {
        let directory = try written()
        _ = try setAside(directory)
        let store = try start(directory, groups: groups).store
        var next = batch(term: 6, [])
        next.hardState.isRepairing = true
        next.base = LogPosition(term: Term(3), index: LogIndex(5))
        next.entries = [noop(3, 6)]
        try store.store([(GroupID(0), next)])
        let found = try groupsFound(in: directory)
        #expect(found[0].hardState == HardState(term: Term(6), isRepairing: true))
        #expect(found[0].entries == [noop(3, 6)])
        #expect(found[1].hardState.isRepairing)
        #expect(found[1].hardState.vote == NodeID(3))
        next.hardState.isRepairing = false
        next.base = nil
        next.entries = [noop(6, 7)]
        try store.store([(GroupID(0), next)])
        let last = try groupsFound(in: directory)
        #expect(last.map(\.hardState.isRepairing) == [false, true])
        try store.close()
    }

    @Test("a group whose snapshots are all damaged gets one from the other nodes")
    func noSnapshot() throws {
        let directory = try written()
        for name in try directory.snapshotNames() {
            try flip("snapshots/" + name, at: 30, in: directory)
        }
        #expect(throws: LogStoreError.self) { _ = try groupsFound(in: directory) }
        _ = try setAside(directory)
        let found = try groupsFound(in: directory)
        #expect(found.map { $0.snapshot == nil } == [true, true])
        #expect(found.map(\.skipped.count) == [2, 1])
        #expect(found.map(\.hardState.term) == [Term(3), Term(5)])
    }

    @Test("after a crash at any step, the directory is damaged or its groups are repairing")
    func steps() throws {
        let whole = try written()
        try FileManager.default.removeItem(at: whole.file("log.db-wal"))
        // The files that are moved, in this order.
        for moved in [[], ["log.db"], ["log.db", "durable"]] {
            let directory = try TemporaryDirectory(copyOf: whole)
            var votes = try VoteFile(path: directory.path + "/votes", groupCount: groups)
            try votes.markAllRepairing()
            votes.close()
            for name in moved { try FileManager.default.removeItem(at: directory.file(name)) }
            if moved.count < 2 {
                #expect(throws: LogStoreError.self) { _ = try groupsFound(in: directory) }
                _ = try setAside(directory)
            }
            try expectRepairing(directory)
        }
    }

    @Test("a journal is not set aside if the sidecar or a remaining row contains later votes")
    func lostVotes() throws {
        for isMarkOld in [false, true] {
            let directory = try written()
            let old = [VoteRecord(HardState(term: Term(3))), VoteRecord(HardState(term: Term(4)))]
            let count: UInt64 = isMarkOld ? 1_000 : 0
            try VoteFile(path: directory.path + "/votes", records: old, after: count).close()
            // The end of the journal is damaged.
            let size = try Data(contentsOf: directory.file("log.db-wal")).count
            try flip("log.db-wal", at: size - 100, in: directory)
            let report = try checked(directory)
            #expect(report.findings.last?.damage == .oldVotes)
            #expect(report.findings.allSatisfy { $0.consequence != .repaired })
            #expect(throws: LogStoreError.damage(.oldVotes)) { _ = try setAside(directory) }
        }
    }

    @Test("if the database is empty, its write-ahead log is kept")
    func emptyDatabase() throws {
        let directory = try written()
        let whole = try directory.contents()
        try Data().write(to: directory.file("log.db"))
        for _ in 0..<2 {
            #expect(throws: LogStoreError.self) { _ = try open(directory, groups: groups) }
        }
        let target = try setAside(directory)
        let log = try Data(contentsOf: URL(fileURLWithPath: target + "/log.db-wal"))
        #expect(log == whole["log.db-wal"])
        #expect(log.count > 1_000)
    }

    @Test("if the caller knows that there was a journal, no new one is created")
    func used() throws {
        let directory = TemporaryDirectory()
        func begin(isUsed: Bool) throws {
            let store = try LogStore.open(
                directory: directory.path,
                identity: testNode,
                groupCount: groups,
                keys: directory.keys,
                isUsed: isUsed
            )
            try store.close()
        }
        let damage = LogStoreError.damage(.missingFile(directory.path + "/log.db"))
        #expect(throws: damage) { try begin(isUsed: true) }
        try begin(isUsed: false)
    }

    @Test("without the sidecar a journal is not set aside")
    func noMark() throws {
        let directory = try written()
        try FileManager.default.removeItem(at: directory.file("durable"))
        #expect(throws: LogStoreError.self) { _ = try setAside(directory) }
    }

    @Test("an empty journal is not treated as new if there was another one")
    func emptied() throws {
        for names in [["log.db", "log.db-wal", "durable"], ["log.db", "durable"]] {
            let directory = try written()
            for name in names { try FileManager.default.removeItem(at: directory.file(name)) }
            #expect(throws: LogStoreError.self, "\(names)") {
                _ = try groupsFound(in: directory)
            }
            try FileManager.default.removeItem(at: directory.file("snapshots"))
            #expect(throws: LogStoreError.self, "\(names), snapshots") {
                _ = try groupsFound(in: directory)
            }
        }
    }

    @Test("a recreated journal without rows is invalid without the votes")
    func votesLostAfterwards() throws {
        let directory = try written()
        _ = try setAside(directory)
        // It ends before the first row.
        try open(directory, groups: groups).close()
        try FileManager.default.removeItem(at: directory.file("votes"))
        #expect(throws: LogStoreError.damage(.missingRow(sequence: 1))) {
            _ = try groupsFound(in: directory)
        }
    }

    @Test("without its votes a node does not continue, and no file is moved")
    func noVotes() throws {
        for change in ["lost", "empty", "damaged"] {
            let directory = try written()
            try FileManager.default.removeItem(at: directory.file("log.db-wal"))
            let file = directory.file("votes")
            switch change {
            case "lost": try FileManager.default.removeItem(at: file)
            case "empty": try Data().write(to: file)
            default:
                let second = VoteFile.offset(ofCopy: 1, groups)
                try flip("votes", at: 3, in: directory)
                try flip("votes", at: second + 3, in: directory)
            }
            let before = try directory.contents()
            #expect(throws: LogStoreError.self, "\(change)") { _ = try setAside(directory) }
            #expect(try directory.contents() == before)
        }
    }

    @Test("one copy of the votes is enough, and none is needed if the journal is valid")
    func votes() throws {
        let directory = try written()
        let intact = try groupsFound(in: directory).map(\.hardState)
        let bytes = try Data(contentsOf: directory.file("votes"))
        var cases = 0
        let second = VoteFile.offset(ofCopy: 1, groups)
        #expect(second == 4_096)
        let size = 16 + 17 * groups
        for offset in Array(0..<size) + Array(second..<second + size) {
            try flip("votes", at: offset, in: directory)
            let votes = try VoteFile(path: directory.path + "/votes", groupCount: groups)
            #expect(votes.records == intact.map(VoteRecord.init))
            votes.close()
            try bytes.write(to: directory.file("votes"))
            cases += 1
        }
        #expect(cases == 2 * size)
        for contents in [Data(), Data(bytes.prefix(20)), nil] {
            if let contents {
                try contents.write(to: directory.file("votes"))
            } else {
                try FileManager.default.removeItem(at: directory.file("votes"))
            }
            #expect(try groupsFound(in: directory).map(\.hardState) == intact)
        }
    }

    @Test("a vote is in the file before its row is in the journal, and counts without it")
    func voteFirst() throws {
        let directory = try written()
        var votes = try VoteFile(path: directory.path + "/votes", groupCount: groups)
        let state = HardState(term: Term(9), vote: NodeID(1))
        try votes.persist([RowPart(group: GroupID(1), hardState: state, entries: [])])
        votes.close()
        let found = try groupsFound(in: directory)
        #expect(found[1].hardState.term == Term(9))
        #expect(found[1].hardState.vote == NodeID(1))
        #expect(found[1].entries.count == 10)
        #expect(found[0].hardState.term == Term(3))
    }

    @Test("an outdated vote file is detected if the journal is valid")
    func oldVotes() throws {
        let directory = try written()
        try FileManager.default.removeItem(at: directory.file("votes"))
        let old = [VoteRecord(HardState(term: Term(3))), VoteRecord(HardState(term: Term(4)))]
        try VoteFile(path: directory.path + "/votes", records: old, after: 0).close()
        let found = try groupsFound(in: directory)
        #expect(found.map(\.hardState.vote) == [NodeID(2), NodeID(3)])
        #expect(found.map(\.hardState.term) == [Term(3), Term(5)])
    }
}
