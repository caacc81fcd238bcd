// Remembers the newest snapshot of each group that this process has found or stored. Assertions ask
// here and not the directory: a file may be deleted at any time, and the node must then keep
// running to store it again.

import RaftCore
import Synchronization

final class StoredSnapshots: Sendable {
    private let indexes = Mutex<[GroupID: LogIndex]>([:])

    func record(_ name: SnapshotName) {
        indexes.withLock { $0[name.group] = max($0[name.group] ?? .zero, name.position.index) }
    }

    func newest(of group: GroupID) -> LogIndex? { indexes.withLock { $0[group] } }
}
