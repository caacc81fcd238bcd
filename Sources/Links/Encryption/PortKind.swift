// Names the kinds of ports, which differ in their TLS setting and their protocol.

/// The kind of caller that a port serves: RESP clients, other nodes, or HTTP clients.
package enum PortKind: Sendable {
    case clients
    case peers
    case http
}
