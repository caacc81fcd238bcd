// Recognizes and empties a data directory whose node has never stored any data.
//
// A supervisor such as Kubernetes restarts a node that has lost its disk. The node creates a
// directory under its old id, is refused by its peers, and exits. Its replacement gets the same
// volume, and must not be refused because of these files.
//
// It must never remove a log entry, or a snapshot with data. Terms and votes may go: the node may
// have received some before it was refused, and they bind only an id that does not return.

import Glibc
package import RaftCore
package import Sealing

package struct UnusedDirectory {
    private let path: String
    private let identity: Identity

    /// The node that has created the directory.
    package var node: NodeID { identity.node.node }

    /// Returns `nil` unless the directory has an intact, unused log, and was created by a node of
    /// `cluster` whose id `isRetired`.
    package init?(
        _ path: String,
        of cluster: ClusterID,
        keys: SealingKeys,
        isRetired: (NodeID) -> Bool
    ) {
        guard let identity = try? DataDirectory.identity(in: path),
            identity.node.cluster == cluster, isRetired(identity.node.node),
            !LogStore.hasSetAsideJournal(in: path),
            // This comes first, to spare reading a large directory.
            let names = try? SnapshotFiles(in: path, of: cluster, .none).names(),
            names.allSatisfy({ $0.position == .origin }),
            // A first startup that failed may have written only some of the snapshots, or none.
            (try? DirectoryContents.isLogUnused(path, identity, keys: keys)) == true
        else { return nil }
        self.path = path
        self.identity = identity
    }

    /// Removes the node's files. The identity goes last: what a crash leaves is still refused.
    package func empty() throws(LogStoreError) {
        let lock = try DataDirectory.lock(path)
        defer { DataDirectory.unlock(lock) }
        guard try DataDirectory.identity(in: path) == identity else { return }
        let snapshots = path + DataDirectory.snapshotsName
        let files = SnapshotFiles(in: path, of: identity.node.cluster, .none)
        try files.removeUnfinished()
        for name in try files.names() { try removeFile(files.path(name)) }
        guard rmdir(snapshots) == 0 else { throw .systemError("removal of \(snapshots)") }
        for name in DirectoryAccess.writtenNames + DirectoryAccess.readNames {
            try DurableFile.remove(path + "/" + name)
        }
    }
}
