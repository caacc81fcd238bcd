// Raises the format number in a directory's identity file, so that an older release refuses data
// that it cannot read. Each `ClusterLevel` (the feature version of the cluster) has its own format.
//
// The format is raised before the first snapshot of a higher level gets its final name. Log entries
// can be stored without that step: the entry that raises the level precedes all entries that need
// it, and an older release stops at that entry.

import Bytes
import Synchronization

final class DirectoryFormat: Sendable {
    private let path: String
    /// The highest level that this process has stored, and whether the directory had a lower one.
    private let stored = Mutex((level: ClusterLevel.first, isNew: false))
    /// The directory's level. It has no lock, because a commit must not wait for a raise.
    private let durable: Atomic<UInt8>

    init(_ path: String, level: ClusterLevel = .first) {
        self.path = path
        durable = Atomic(level.rawValue)
    }

    var level: ClusterLevel { ClusterLevel(rawValue: durable.load(ordering: .acquiring)) }

    /// Raises the format for `level`, durably. Returns false if an earlier process has done so.
    func raise(to level: ClusterLevel) throws(LogStoreError) -> Bool {
        try stored.withLock { (stored) throws(LogStoreError) in
            if level > stored.level {
                stored = (level, try DataDirectory.raiseFormat(of: path, to: level))
                durable.max(level.rawValue, ordering: .releasing)
            }
            return stored.isNew
        }
    }
}
