// Records that this release has founded the cluster, and what the first start asked for. The first
// leader logs that, but its process may be a later one, so memory cannot keep it.
//
// The file has two bytes: the latest level of the founding release, and 1 if database 0 is to be
// together. It has no effect on a group that has reached the floor.

import Bytes
package import LogStore

package struct NewClusterMark: Sendable {
    private let path: String

    package init(directory: String) { path = directory + "/new-cluster" }

    /// Whether database 0 is to be together; `nil` if this release has not founded the cluster.
    package var startsTogether: Bool? {
        get throws(LogStoreError) {
            guard let bytes = try DurableFile.read(path, bytesMax: 2),
                bytes.first == UInt8(ClusterLevel.latest.rawValue)
            else { return nil }
            return bytes.last == 1
        }
    }

    /// Creates the file durably, unless an earlier start has.
    package func create(startsTogether: Bool) throws(LogStoreError) {
        guard try self.startsTogether == nil else { return }
        let bytes = [UInt8(ClusterLevel.latest.rawValue), startsTogether ? 1 : 0]
        try DurableFile.replace(path, with: bytes)
    }
}
