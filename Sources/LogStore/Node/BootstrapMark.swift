// Records that a node is bootstrapping a new cluster, so that it keeps waiting after a restart.

import Glibc

/// The file `founding`, which exists while a node of a new cluster waits for the other nodes. It
/// contains the byte 1; Holdfast's first release created it empty.
package struct BootstrapMark: Sendable {
    private let path: String

    package init(directory: String) { path = directory + "/founding" }

    package var exists: Bool { access(path, F_OK) == 0 }

    /// Whether the file exists and shows that the cluster is still new. An empty file does not:
    /// the other nodes may have served clients with the first release.
    package var isProofOfNewCluster: Bool {
        get throws(LogStoreError) { try DurableFile.read(path, bytesMax: 1)?.isEmpty == false }
    }

    /// Creates the file durably.
    package func create() throws(LogStoreError) { try DurableFile.replace(path, with: [1]) }

    /// Removes the file durably.
    package func remove() throws(LogStoreError) { try DurableFile.remove(path) }
}
