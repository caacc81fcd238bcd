// Tests that a backup outlasts the snapshot that it copies.

import Foundation
import LogStore
import RaftCore
import Randomness
import Sealing
import Testing

@testable import HoldfastServer
@testable import NodeStorage

@Suite("Snapshots that a backup copies")
struct BackupReadersTests {
    @Test("a removed snapshot stays readable, until its reader stalls", arguments: [29, 30])
    func replaced(pauseSeconds: UInt64) throws {
        let path = NSTemporaryDirectory() + "holdfast-backup-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let identity = NodeIdentity(cluster: ClusterID(high: 1, low: 2), node: NodeID(1))
        let store = try LogStore.open(
            directory: path,
            identity: identity,
            groupCount: 1,
            keys: .none
        )
        defer { store.abandon() }
        let files = store.snapshots
        func write(_ index: UInt64) throws -> LogPosition {
            let position = LogPosition(term: Term(1), index: LogIndex(index))
            let mark = SnapshotMark(position: position, membership: Membership(voters: [NodeID(1)]))
            let writer = try files.writer(of: GroupID(0), at: mark)
            try writer.append(SystemRandom.bytes(index == 1 ? 1_500_000 : 1)[...])
            try writer.finish()
            return position
        }
        var readers = BackupReaders()
        var request = BackupChunkRequest(group: GroupID(0), position: try write(1), offset: 0)
        let first = try #require(try readers.read(request, from: files, at: .zero))
        for index: UInt64 in 2...4 { _ = try write(index) }
        let now = Instant.zero.advanced(by: pauseSeconds * 1_000_000_000)
        readers.closeStalled(at: now)
        request.offset = UInt64(first.bytes.count)
        request.tag = UInt64(first.tag)
        let rest = try readers.read(request, from: files, at: now)
        #expect(rest?.bytes.count == (pauseSeconds < 30 ? Int(first.total - request.offset) : nil))
        #expect(try readers.read(request, from: files, at: now) == nil, "its end closes the file")
    }
}
