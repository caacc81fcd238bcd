// Tests the assertion that a log never depends on a snapshot that was not stored.

import Foundation
import RaftCore
import Testing

@testable import LogStore

@Suite("The snapshots that a batch needs")
struct RequiredSnapshotsTests {
    private static let (group, base) = (GroupID(0), noop(1, 2).position)

    private static func trim(_ store: LogStore) throws {
        try store.store([(group, batch(term: 1, [noop(1, 1), noop(1, 2)]))])
        try store.store([(group, batch(term: 1, base: base, [noop(1, 3)]))])
    }

    @Test("a stored snapshot may be deleted before the first row, and before the log is trimmed")
    func deleted() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory).store
        let mark = SnapshotMark(position: Self.base, membership: testVoters)
        try store.snapshots.write(Self.group, mark)
        try FileManager.default.removeItem(at: directory.file("snapshots"))
        try Self.trim(store)
        #expect(store.map.base(of: Self.group) == Self.base)
        try store.close()
    }

    @Test("trimming a log without a snapshot ends the process")
    func neverStored() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent])
        {
            let directory = TemporaryDirectory()
            let store = try start(directory).store
            // Nothing can clean up after the crash.
            try FileManager.default.removeItem(atPath: directory.path)
            try RequiredSnapshotsTests.trim(store)
        }
        let text = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(text.contains("a base needs a stored snapshot"))
    }
}
