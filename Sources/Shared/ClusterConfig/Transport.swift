// Settings for the encryption of connections: the section `transport` of the configuration.

package import Sealing

package struct Transport: Hashable, Sendable {
    /// What a port accepts.
    package enum Mode: String, CaseIterable, Hashable, Sendable {
        case plain
        /// Unencrypted connections and TLS, to switch a cluster from one to the other node by node.
        /// A node that connects to such a port tries TLS first.
        case both
        case tls
    }

    /// A certificate that the operator provides, and its private key, as PEM files.
    package struct Files: Hashable, Sendable {
        package var certificate: String
        package var privateKey: String
    }

    /// The end of the names by which nodes identify each other in their certificates.
    package static let internalSuffix = ".holdfast.internal"
    /// Maximum number of `names`: the certificate is sent in every handshake.
    static let namesMax = 64

    /// The mode of connections between nodes.
    package var peers = Mode.tls
    /// The mode of the client ports. `nil` means `both` if the node can be reached only from its
    /// own machine, else `tls`.
    package var clients: Mode?
    /// Keys from which the nodes derive their certificates; `nil` to use the `at-rest` keys.
    package var keys: KeySource?
    /// The certificate for clients; `nil` for one that the node creates.
    package var files: Files?
    /// Further names and addresses in the certificates that the nodes create, such as a balancer's.
    package var names: [String] = []

    package init() {}

    /// Returns what the client ports of a node accept.
    package func clients(of node: NodeConfiguration) -> Mode {
        clients ?? (node.isOnLoopback ? .both : .tls)
    }
}

extension ClusterConfiguration {
    /// Whether the node would accept or open a connection to another machine without TLS.
    package func allowsPlainText(at node: NodeConfiguration) -> Bool {
        guard node.isOnLoopback || transport?.clients(of: node) == .tls else { return true }
        let isRemote = !node.isOnLoopback || nodes.contains { !HostName.isLoopback($0.host) }
        return isRemote && transport?.peers != .tls
    }
}
