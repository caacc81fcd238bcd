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
    /// The highest level that this process has stored in the directory.
    private let level = Mutex(ClusterLevel.first)

    init(_ path: String) { self.path = path }

    /// Raises the format for `newLevel`. The change is durable when this returns.
    func raise(to newLevel: ClusterLevel) throws(LogStoreError) {
        try level.withLock { (level) throws(LogStoreError) in
            guard newLevel > level else { return }
            try DataDirectory.raiseFormat(of: path, to: newLevel)
            level = newLevel
        }
    }
}
