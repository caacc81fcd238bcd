// Tests the rows and snapshots of level 7, whose chains do not hash sealed contents.

import Bytes
import Foundation
import RaftCore
import Sealing
import Testing

@testable import LogStore

@Suite("Brief chains")
struct BriefChainTests {
    private let directory = TemporaryDirectory(keys: testKeys())
    private let mark = SnapshotMark(position: .origin, membership: testVoters)

    private func entry(_ index: UInt64, filler: UInt8 = 7) -> Entry {
        Entry(
            term: Term(1),
            index: LogIndex(index),
            content: .command(ArraySlice(repeating: filler, count: 50))
        )
    }

    private func snapshotFile() throws -> URL {
        directory.file("snapshots/" + (try #require(directory.snapshotNames().first)))
    }

    /// The flags of the last row, and the kind of a new snapshot's first section.
    private func formats(_ store: LogStore, index: UInt64) throws -> [UInt8] {
        try store.store([(GroupID(0), batch(term: 1, [entry(index)]))])
        try store.snapshots.write(GroupID(0), mark)
        let header = try #require(try ReadableFile(path: snapshotFile().path))
        let scanner = try SnapshotScanner(header, nil)
        let offset = SnapshotFormat.encode(scanner.header, scanner.sealedHead).count
        return [
            try store.decryptedRow(store.lastRow).row[1],
            try Data(contentsOf: snapshotFile())[offset],
        ]
    }

    @Test("they begin only when the previous release refuses the directory, and follow whole ones")
    func beginning() throws {
        var store = try start(directory).store
        try store.snapshots.raiseFormat(to: .floor)
        #expect(try formats(store, index: 1) == [0, 3])
        try store.snapshots.raiseFormat(to: .latest)
        #expect(try formats(store, index: 2) == [2, 4])
        try store.close()
        store = try start(directory).store
        #expect(try formats(store, index: 3) == [2, 4])
        try store.close()
        #expect(try found(in: directory)[0].entries == (1...3).map { entry($0) })
    }

    @Test("a row with any flipped bit is refused, and so is another version of it")
    func rows() throws {
        let origin = ChainMark(sequence: 0, chain: ChainValue(high: 1, low: 2))
        func row(_ entry: Entry, after chain: ChainValue) -> [UInt8] {
            let part = RowPart(group: GroupID(0), hardState: HardState(), entries: [entry])
            return RowCodec.encode([part], after: chain, compressing: .none, hasBriefChain: true)
        }
        let first = row(entry(1), after: origin.chain)
        let second = row(entry(2), after: RowCodec.chainValue(of: first))
        func isAccepted(_ first: [UInt8]) -> Bool {
            var recovery = Recovery(groupCount: 1, start: origin)
            return (try? recovery.replay(first, sequence: 1)) != nil
                && (try? recovery.replay(second, sequence: 2)) != nil
        }
        #expect(isAccepted(first) && !isAccepted(row(entry(1, filler: 8), after: origin.chain)))
        for bit in 0..<8 * first.count {
            var changed = first
            changed[bit / 8] ^= 1 << (bit % 8)
            #expect(!isAccepted(changed), "bit \(bit)")
        }
    }

    @Test("any flipped bit of a snapshot is found, also without the keys")
    func snapshots() throws {
        let store = try start(directory).store
        try store.snapshots.raiseFormat(to: .latest)
        #expect(try formats(store, index: 1)[1] == 4)
        try store.close()
        let (whole, copy) = (try Data(contentsOf: snapshotFile()), directory.file("copy"))
        func isAccepted(_ bytes: Data, _ keys: SealingKeys?) throws -> Bool {
            try bytes.write(to: copy)
            let file = try #require(try ReadableFile(path: copy.path))
            guard var scanner = try? SnapshotScanner(file, keys) else { return false }
            do { while try scanner.next() != nil {} } catch { return false }
            return true
        }
        #expect(try isAccepted(whole, directory.keys) && isAccepted(whole, nil))
        for bit in 0..<8 * whole.count {
            var changed = whole
            changed[bit / 8] ^= 1 << (bit % 8)
            #expect(try !isAccepted(changed, directory.keys), "bit \(bit)")
            // Only the keys can check the last tag.
            if bit / 8 < whole.count - SealingContext.tagByteCount {
                #expect(try !isAccepted(changed, nil), "bit \(bit)")
            }
        }
    }
}
