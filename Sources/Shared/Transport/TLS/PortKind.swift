// Names the kinds of ports that a node listens on.

/// The kind of caller that a port serves: RESP clients, other nodes, or HTTP clients.
package enum PortKind: Sendable {
    case clients
    case peers
    case http
}
