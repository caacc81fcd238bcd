// Encodes the name, host and ports of a node as `Member.contact`, which Raft stores and replicates
// but does not interpret. It is one line of text, so that operators can type it:
//
//     NAME HOST CLUSTER-PORT STANDALONE-PORT PEER-PORT

package import NIOCore
package import RaftCore

extension NodeConfiguration {
    /// Returns the node with a wildcard host, such as 0.0.0.0, replaced by `address`, the local
    /// address that the client connected to. A wildcard host works only in a cluster on one
    /// machine, so that address reaches every such node.
    package func reachable(from address: SocketAddress?) -> NodeConfiguration {
        guard HostName.isWildcard(host), let address = address?.host else { return self }
        var node = self
        node.host = address
        return node
    }

    /// The node with only the settings that other nodes need: name, id, host and ports.
    package var address: NodeConfiguration {
        NodeConfiguration(
            name: name,
            id: id,
            host: host,
            clusterPort: clusterPort,
            standalonePort: standalonePort,
            peerPort: peerPort
        )
    }

    package var contact: String {
        "\(name) \(host) \(clusterPort) \(standalonePort) \(peerPort)"
    }

    /// Reads a node from its contact; `nil` if the bytes are not a valid contact.
    package init?(_ id: NodeID, contact bytes: some Collection<UInt8>) {
        guard bytes.count <= RaftCore.Limits.contactBytesMax,
            let text = String(validating: bytes, as: UTF8.self)
        else { return nil }
        let fields = text.utf8.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard fields.count == 5, fields.allSatisfy({ !$0.isEmpty }),
            !text.unicodeScalars.contains(where: { $0.value < 0x20 || $0.value == 0x7f })
        else { return nil }
        let ports = fields[2...].compactMap { Int($0) }
        guard ports.count == 3, ports.allSatisfy((1...65_535).contains) else { return nil }
        self.init(
            name: fields[0],
            id: id,
            host: fields[1],
            clusterPort: ports[0],
            standalonePort: ports[1],
            peerPort: ports[2]
        )
    }
}

extension SocketAddress {
    /// The address without its port. A dual-stack socket reports IPv4 addresses as
    /// `::ffff:10.0.0.1`; that prefix is removed.
    package var host: String? { ipAddress.map { String($0.trimmingPrefix("::ffff:")) } }
}
