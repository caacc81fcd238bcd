// Tests that a node never holds a group's old state beside the one that it receives.

import ClusterConfig
import Foundation
import NIOCore
import NIOPosix
import NodeData
import RaftCore
import Sealing
import StateMachine
import Synchronization
import TestKit
import Testing

@testable import HoldfastServer
@testable import LogStore
@testable import NodeStorage
@testable import Replica

/// Begins an own snapshot in the last turn before it is asked for its state.
private final class Owner: GroupOwner {
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    let events = Mutex<[String]>([])
    private let thread: SnapshotThread
    private let late: SnapshotCapture?

    /// Without a `late` snapshot, it keeps its state.
    init(_ thread: SnapshotThread, late: SnapshotCapture?) {
        (self.thread, self.late) = (thread, late)
    }

    func freeState(of id: GroupID, for mark: SnapshotMark) -> Bool {
        if let late { thread.store(late, of: id, for: self) }
        return late != nil
    }

    func snapshotStored(_: SnapshotMark, of _: GroupID) { events.withLock { $0.append("stored") } }
    func snapshotAbandoned(of _: GroupID) { events.withLock { $0.append("abandoned") } }
    func notify(_: GroupID, _: @escaping @Sendable (inout Replica) -> Void) {}
    func stored(_: [(group: GroupID, mark: PersistMark)]) {}
    func dropped(_: GroupID) {}
}

@Suite("Receiving a snapshot for a large state")
struct SnapshotIntakeTests {
    @Test("it is loaded only when nothing holds the old state", arguments: [true, false])
    func load(canFree: Bool) throws {
        let node = try TestNode()
        let (thread, group) = (node.node.snapshots, GroupID(1))
        let files = try SnapshotFiles(
            in: node.directory,
            of: TestNode.configuration().cluster,
            .none
        )
        let machine = StateMachine(emptyGroup: group, of: files.cluster)
        func mark(_ index: UInt64) -> SnapshotMark {
            let position = LogPosition(term: Term(1), index: LogIndex(index))
            return SnapshotMark(position: position, membership: .none)
        }
        try machine.store(with: files.writer(of: group, at: mark(9)))
        let path = files.path(SnapshotName(group: group, position: mark(9).position))
        let bytes = try Array(Data(contentsOf: URL(filePath: path)))
        try FileManager.default.removeItem(atPath: path)

        let late = SnapshotCapture(mark: mark(5), machine: machine)
        let owner = Owner(thread, late: canFree ? late : nil)
        let chunk = SnapshotChunk(mark: mark(9), offset: 0, bytes: bytes[...], isLast: true)
        thread.store(chunk, of: group, replacing: 1 << 30, for: owner)
        let done = DispatchSemaphore(value: 0)
        thread.perform { done.signal() }
        try #require(done.wait(timeout: .now() + 60) == .success)

        #expect(owner.events.withLock { $0 } == (canFree ? ["abandoned"] : []))
        #expect(node.words.all(with: "snapshot received").count == (canFree ? 1 : 0))
    }
}
