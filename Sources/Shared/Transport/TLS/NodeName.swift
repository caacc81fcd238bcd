// Names of nodes in their certificates. Nodes identify each other by cluster and id, never by
// address: addresses can change or be translated.

import ClusterConfig
import NodeBasics
import RaftCore

enum NodeName {
    private static let suffix = Transport.internalSuffix

    /// Returns `node-ID.CLUSTER.holdfast.internal`.
    static func of(_ id: NodeID, in cluster: ClusterID) -> String {
        "node-\(id.rawValue)." + any(in: cluster)
    }

    /// Returns the name shared by all nodes of the cluster, for connections to a node with an
    /// unknown id.
    static func any(in cluster: ClusterID) -> String { cluster.text + suffix }

    static func isInternal(_ name: String) -> Bool { name.hasSuffix(suffix) }

    /// Returns the node id from a certificate's names; `nil` if none names a node of `cluster`.
    static func id(in names: [String], of cluster: ClusterID) -> NodeID? {
        let ending = "." + any(in: cluster)
        return names.lazy.compactMap { name in
            guard name.hasPrefix("node-"), name.hasSuffix(ending) else { return nil }
            return UInt64(name.dropFirst("node-".count).dropLast(ending.count)).map { NodeID($0) }
        }.first
    }
}
