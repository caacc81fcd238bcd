// Learns from group 0 whether database 0 is together. The configuration decides that only for a new
// cluster: a node that followed its file instead would look for keys in the wrong group.

import ClusterConfig
import Logging
import NIOConcurrencyHelpers
import NodeCore
import Replica
import Requests

extension Reactor {
    /// Notifies all reactors of the placement. `isCurrent` means that this node has caught up with
    /// group 0 since it started.
    func publishFirstDatabase(of group: LocalGroup, isCurrent: Bool) {
        guard isCurrent, let isTogether = group.replica.isTogether,
            isTogether != node.isTogether.withLockedValue({ $0 })
        else { return }
        node.isTogether.withLockedValue { $0 = isTogether }
        if isTogether != node.configuration.isTogetherWanted ?? isTogether {
            node.logger.notice(
                "database 0 keeps the placement of the cluster's first start, not that of the file",
                metadata: ["database-0": "\(isTogether ? "together" : "spread")"]
            )
        }
        reactors.execute { other in
            other.view.isTogether = isTogether
            for connection in other.connections.values {
                connection.serveLater()
            }
        }
    }
}
