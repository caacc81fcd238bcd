// The names under which nodes connect to the RESP ports of other nodes.

package enum NodeNames {
    /// The user name for processes that prove that they know the cluster's keys.
    package static let user = "holdfast-cluster"
    /// The client name for forwarded requests. Nodes reserve some connections for it.
    package static let forwarder = "holdfast-node"
    /// The client name for a node's own questions, which the statistics leave out.
    package static let probe = "holdfast-probe"
}
