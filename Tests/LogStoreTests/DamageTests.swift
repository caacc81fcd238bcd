// Tests that damage is detected: a log in which durable data is missing or changed is not opened,
// and bytes that are not a row cause an error.

import Bytes
import Foundation
import RaftCore
import TestKit
import Testing

@testable import LogStore

@Suite("Damage of the log")
struct DamageTests {
    /// Returns a directory whose log contains 20 rows, the last ones only in the write-ahead log.
    /// It is a copy of a directory in use, like one that a crash leaves behind.
    private func written() throws -> TemporaryDirectory {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 1).store
        for number in 1...20 {
            let entry = command(1, UInt64(number), bytes: 10 * number)
            try store.store([(GroupID(0), batch(term: 1, [entry]))])
            if number == 10 { try store.checkpoint() }
        }
        let copy = try TemporaryDirectory(copyOf: directory)
        try store.close()
        return copy
    }

    @Test("without its write-ahead log, the log ends before the durable row")
    func lostWAL() throws {
        let directory = try written()
        try FileManager.default.removeItem(at: directory.file("log.db-wal"))
        let store = try open(directory, groups: 1)
        #expect(throws: LogStoreError.damage(.shorterThanDurable(last: 10, durable: 20))) {
            _ = try store.recover()
        }
    }

    @Test(
        "a missing database, sidecar or identity is damage",
        arguments: ["log.db", "durable", "identity"]
    )
    func missing(name: String) throws {
        let directory = try written()
        try FileManager.default.removeItem(at: directory.file(name))
        #expect(throws: LogStoreError.damage(.missingFile(directory.path + "/" + name))) {
            _ = try open(directory, groups: 1)
        }
    }

    @Test("a flipped bit in the write-ahead log is detected or harmless")
    func flippedInLog() throws {
        let directory = try written()
        let file = directory.file("log.db-wal")
        let whole = try Data(contentsOf: file)
        let intact = try found(in: directory, groups: 1)[0].entries
        #expect(intact.count == 20)
        var noticed = 0
        var random = SeededRandom(11)
        for _ in 0..<60 {
            var changed = whole
            changed[random.below(whole.count)] ^= 1 << UInt8(random.below(8))
            try changed.write(to: file)
            do {
                #expect(try found(in: directory, groups: 1)[0].entries == intact)
            } catch {
                noticed += 1
            }
        }
        #expect(noticed >= 20, "most bits matter; \(noticed) of 60 were detected")
    }

    @Test("every flipped bit of a row is detected")
    func flippedInRow() throws {
        let payload = Array("a command".utf8)[...]
        let membership = Membership(members: [Member(id: NodeID(4), role: .learner)])
        let part = RowPart(
            group: GroupID(1),
            hardState: HardState(term: Term(3), vote: NodeID(2), commit: LogIndex(1)),
            rebase: .trimmed(LogPosition(term: Term(2), index: LogIndex(300))),
            entries: [
                Entry(term: Term(2), index: LogIndex(301), content: .noop),
                Entry(term: Term(3), index: LogIndex(302), content: .command(payload)),
                Entry(term: Term(3), index: LogIndex(303), content: .membership(membership)),
            ]
        )
        let other = RowPart(
            group: GroupID(2),
            hardState: HardState(),
            rebase: .reset(.origin),
            entries: []
        )
        let chain = ChainValue(high: 1, low: 2)
        let row = RowCodec.encode([part, other], after: chain, compressing: .lz4)
        let intact = try RowCodec.decode(row)
        #expect(intact.chain == chain)
        #expect(intact.parts == [part, other])
        for bit in 0..<row.count * 8 {
            var changed = row
            changed[bit / 8] ^= 1 << UInt8(bit % 8)
            #expect(throws: DecodeError.self) { _ = try RowCodec.decode(changed) }
        }
    }

    @Test("bytes that are not a row cause an error, even with a valid checksum")
    func garbage() {
        var random = SeededRandom(4)
        var refused = 0
        for _ in 0..<20_000 {
            var writer = ByteWriter()
            writer.write(RowCodec.version)
            writer.write(UInt8(random.below(2)))
            writer.write(UInt64(0))
            writer.write(UInt64(0))
            let body = random.bytes(random.below(60))
            writer.write(UInt32(random.below(2) == 0 ? body.count : random.below(100_000)))
            writer.write(body)
            writer.write(CRC32C.checksum(writer.bytes))
            do {
                _ = try RowCodec.decode(writer.bytes)
            } catch {
                refused += 1
            }
        }
        #expect(refused > 15_000, "\(refused) of 20,000 were rejected")
    }

    @Test("a row that does not continue the previous one is detected")
    func brokenChain() throws {
        let start = ChainMark(sequence: 0, chain: ChainValue(high: 1, low: 2))
        var recovery = Recovery(groupCount: 1, start: start)
        let part = RowPart(group: GroupID(0), hardState: HardState(term: Term(1)), entries: [])
        let row = RowCodec.encode([part], after: start.chain, compressing: .lz4)
        #expect(try recovery.replay(row, sequence: 1) == [part])
        #expect(throws: LogStoreError.damage(.brokenChain(sequence: 2))) {
            _ = try recovery.replay(row, sequence: 2)
        }
        #expect(throws: LogStoreError.damage(.missingRow(sequence: 2))) {
            _ = try recovery.replay(row, sequence: 3)
        }
    }

    /// While a node runs, only the cleaner reads rows.
    @Test("a row that was damaged after startup is detected when it is read, and by the check")
    func wentBad() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory, groups: 1).store
        var random = SeededRandom(6)
        var payloads: [[UInt8]] = []
        // More than SQLite caches of a file.
        for number in 1...400 as ClosedRange<UInt64> {
            let payload = random.bytes(10_000)
            let content = Entry.Content.command(payload[...])
            let entry = Entry(term: Term(1), index: LogIndex(number), content: content)
            try store.store([(GroupID(0), batch(term: 1, [entry]))])
            payloads.append(payload)
        }
        try store.close()
        // With a key, all rows are written again.
        let keys = testKeys()
        let again = try LogStore.open(
            directory: directory.path,
            identity: testNode,
            groupCount: 1,
            keys: keys
        )
        _ = try again.recover()
        let data = try Data(contentsOf: directory.file("log.db"))
        let file = try FileHandle(forUpdating: directory.file("log.db"))
        for number in [300, 100] {
            let payload = Data(payloads[number - 1].prefix(50))
            let offset = try #require(data.range(of: payload)?.lowerBound)
            try file.seek(toOffset: UInt64(offset))
            try file.write(contentsOf: [data[offset] ^ 1])
        }
        try file.close()
        let damage = Damage.row(sequence: 100, .checksumMismatch)
        #expect(throws: LogStoreError.damage(damage)) {
            while try again.clean() == .unfinished {}
        }
        again.abandon()
        #expect(try checked(directory, keys).findings.map(\.damage) == [damage])
    }

    @Test("a directory of another format is refused, by the check, too")
    func otherDirectoryFormat() throws {
        let directory = try written()
        var identity = Identity(node: testNode, groupCount: 1)
        identity.format = Identity.format(at: .latest) + 1
        try Data(identity.encoded).write(to: directory.file("identity"))
        let error = LogStoreError.unknownFormat(
            directory: directory.path,
            found: identity.format
        )
        #expect(throws: error) { _ = try open(directory, groups: 1) }
        #expect(throws: error) { _ = try checked(directory) }
    }

    @Test("a level is new only to the process that has raised the format")
    func raisedFormat() throws {
        let directory = try written()
        let (first, second) = (DirectoryFormat(directory.path), DirectoryFormat(directory.path))
        let areNew = try [first, first, second].map { try $0.raise(to: .latest) }
        #expect(areNew == [true, true, false])
        _ = try checked(directory)
    }

    @Test("a setting that SQLite ignores is reported")
    func setting() throws {
        // A database in memory has no write-ahead log.
        let error = LogStoreError.unsuitable(
            "SQLite runs with journal_mode = memory, but durability needs wal. Put the data on a "
                + "local file system, and use SQLite 3.40 or later with WAL."
        )
        #expect(throws: error) {
            try Pragmas.apply(to: Database(path: ":memory:"))
        }
    }

    @Test("rows of another format are rejected, not misread")
    func otherFormat() {
        let part = RowPart(group: GroupID(0), hardState: HardState(), entries: [])
        for version: UInt8 in [0, 1, 3, 255] {
            var row = RowCodec.encode(
                [part],
                after: ChainValue(high: 1, low: 2),
                compressing: .lz4
            )
            row[0] = version
            var writer = ByteWriter()
            writer.write(row[..<(row.count - 4)])
            writer.write(CRC32C.checksum(writer.bytes))
            #expect(throws: DecodeError.unknownTag(version)) {
                _ = try RowCodec.decode(writer.bytes)
            }
        }
    }
}
