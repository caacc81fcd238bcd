// Records that a node is waiting for the other nodes to agree that the cluster is new.
//
// A node that bootstraps a cluster of several nodes has an empty directory, just like a node that
// has lost its disk. So it takes part in no election until all others agree (`BootstrapAgreement`).
// After a restart its directory is not empty, and only this file shows that it must still wait.
//
// The file contains one byte, `formatVersion`. In a directory of level 1 it may be empty.

import Glibc
package import LogStore

/// The file `founding`, which exists until all nodes have agreed.
package struct BootstrapMark: Sendable {
    private static let formatVersion: UInt8 = 1

    private let path: String

    package init(directory: String) { path = directory + "/founding" }

    /// Whether the node must still wait for the other nodes.
    package var exists: Bool { access(path, F_OK) == 0 }

    /// Whether the file exists and is not empty.
    package var hasVersion: Bool {
        get throws(LogStoreError) { try DurableFile.read(path, bytesMax: 1)?.isEmpty == false }
    }

    /// Creates the file durably.
    package func create() throws(LogStoreError) {
        try DurableFile.replace(path, with: [Self.formatVersion])
    }

    /// Removes the file durably.
    package func remove() throws(LogStoreError) { try DurableFile.remove(path) }
}
