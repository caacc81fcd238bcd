// Creates the TLS contexts for each kind of connection.
//
// Each of the cluster's keys yields a certificate authority. A node issues its own certificate with
// the authority of the active key, and trusts the authorities of all keys.
//
//     context           presents                                     verifies
//     outbound          the node's certificate; none in a client     the node that it connects to
//     peer listener     the node's certificate                       the connecting node
//     client listener   the operator's certificate, or the node's    nothing: clients log in
//
// The operator's certificate is an optional one from the configured files. A client program that
// does not have the cluster's keys trusts the certificates in a PEM file instead.
//
// Connections between nodes require TLS 1.3. The client listener also accepts TLS 1.2, for older
// client libraries.

import ClusterConfig
import FoundationEssentials
import HoldfastTLS
import NIOCore
import NIOSSL
import NodeBasics
import RaftCore
import Sealing

/// The TLS contexts of a process, and the certificates that they present.
struct TLSContexts: Sendable {
    /// For connections that this process opens.
    var outbound: NIOSSLContext
    /// For connections from clients; `nil` in a process that accepts none.
    var clientListener: NIOSSLContext?
    /// For connections from other nodes, with mutual TLS.
    var peerListener: NIOSSLContext?
    /// When the certificate presented to clients expires: the operator's, or else the node's.
    var clientCertificateExpiresAt: Date?
    /// The operator's certificate, if one is presented to clients.
    private(set) var operatorCertificate: OperatorCertificate?
    /// The certificate that the node issued for itself; `nil` in a client program.
    private var nodeCertificate: ClusterAuthority.Issued?
    /// When `nodeCertificate` was issued.
    private var issuedAt = Date.distantPast
    /// When to replace `nodeCertificate`: after half of its lifetime.
    private var renewAt: Date?

    /// Creates the contexts of a client program, which accepts no connections.
    init(outbound: NIOSSLContext) { self.outbound = outbound }

    /// Creates the contexts of a node, which presents the same certificate to peers and clients.
    /// The certificate names `cluster` even if `authority` is the id of an earlier cluster, so the
    /// nodes of the two still refuse each other.
    init(
        of node: NodeConfiguration,
        in cluster: ClusterID,
        authority: ClusterID,
        _ keys: KeyRing,
        names: [String],
        at now: Date
    ) throws(Encryption.Failure) {
        let authorities = try keys.authorities(of: authority)
        let activeAuthority = authorities[0]
        do {
            let nodeCertificate = try activeAuthority.issue(
                to: node.id,
                of: cluster,
                hosts: Self.hosts(of: node, names),
                at: now
            )

            outbound = try Self.makeOutbound(authorities, as: nodeCertificate)
            peerListener = try Self.makePeerListener(authorities, as: nodeCertificate)
            clientListener = try Self.makeClientListener(
                [.certificate(nodeCertificate.certificate)],
                nodeCertificate.privateKey
            )

            self.nodeCertificate = nodeCertificate
            issuedAt = now
            renewAt = now.addingTimeInterval(ClusterAuthority.lifetime / 2)
            clientCertificateExpiresAt = now.addingTimeInterval(ClusterAuthority.lifetime)
        } catch let error as Encryption.Failure {
            throw error
        } catch {
            throw .init(description: "cannot create the node's TLS contexts: \(error)")
        }
    }

    // MARK: The node's certificate

    /// Returns the names and addresses for which the node's certificate is valid.
    private static func hosts(of node: NodeConfiguration, _ further: [String]) -> [String] {
        let names = [node.host, node.listen, "localhost", "127.0.0.1", "::1"]
            .compactMap(\.self).filter { !HostName.isWildcard($0) }
        return names + (further + interfaceAddresses).filter { !names.contains($0) }
    }

    /// The addresses of this host's network interfaces. The certificate needs them because other
    /// nodes may redirect clients to one of them while this node's host name does not resolve.
    private static var interfaceAddresses: [String] {
        let all = (try? System.enumerateDevices())?.compactMap { $0.address?.ipAddress } ?? []
        let usable = all.filter { !isIPv6LinkLocal($0) && !HostName.isLoopback($0) }
        return Array(usable.prefix(interfaceAddressesMax))
    }

    /// Keeps the certificate small on a host with many interfaces.
    private static let interfaceAddressesMax = 16

    private static func isIPv6LinkLocal(_ address: String) -> Bool { address.hasPrefix("fe80:") }

    /// Returns whether to replace the certificate that the node issued for itself. If the clock was
    /// ahead at issuance, the certificate may not be valid yet, so it is replaced too.
    func isRenewalDue(at now: Date) -> Bool {
        guard let renewAt else { return false }
        return renewAt <= now || now < issuedAt
    }

    // MARK: The operator's certificate

    /// Uses the operator's certificate for clients. Nodes that connect to the same port request an
    /// internal name and still get the node's own certificate.
    mutating func useForClients(_ certificate: OperatorCertificate) throws(Encryption.Failure) {
        do {
            clientListener = try Self.makeClientListener(
                certificate.chain,
                certificate.privateKey,
                Self.selectForInternalNames(nodeCertificate)
            )
        } catch {
            throw .init(description: "cannot use the configured certificate: \(error)")
        }
        clientCertificateExpiresAt = certificate.expires
        operatorCertificate = certificate
    }

    /// Returns a handshake callback that presents `nodeCertificate` if the requested server name
    /// (SNI) is an internal one. Other handshakes keep the listener's certificate.
    private static func selectForInternalNames(
        _ nodeCertificate: ClusterAuthority.Issued?
    ) -> NIOSSLContextCallback {
        return { hello, promise in
            var change = NIOSSLContextConfigurationOverride()
            if let nodeCertificate, let name = hello.serverHostname, NodeName.isInternal(name) {
                change.certificateChain = [.certificate(nodeCertificate.certificate)]
                change.privateKey = .privateKey(nodeCertificate.privateKey)
            }
            promise.succeed(change)
        }
    }

    // MARK: Contexts

    private static func makePeerListener(
        _ authorities: [ClusterAuthority],
        as nodeCertificate: ClusterAuthority.Issued
    ) throws -> NIOSSLContext {
        var settings = TLSConfiguration.makeServerConfigurationWithMTLS(
            certificateChain: [.certificate(nodeCertificate.certificate)],
            privateKey: .privateKey(nodeCertificate.privateKey),
            trustRoots: .certificates(try authorities.map { try $0.root })
        )
        settings.minimumTLSVersion = .tlsv13
        settings.curves = curves
        settings.shutdownTimeout = nodeShutdownTimeout
        return try NIOSSLContext(configuration: settings)
    }

    private static func makeClientListener(
        _ chain: [NIOSSLCertificateSource],
        _ key: NIOSSLPrivateKey,
        _ selectCertificate: NIOSSLContextCallback? = nil
    ) throws -> NIOSSLContext {
        var settings = TLSConfiguration.makeServerConfiguration(
            certificateChain: chain,
            privateKey: .privateKey(key)
        )
        settings.allowOnlyModernCiphers()
        settings.curves = curves
        // Give a client time to complete the TLS shutdown, but do not wait long for a silent one.
        settings.shutdownTimeout = .seconds(1)
        settings.sslContextCallback = selectCertificate
        return try NIOSSLContext(configuration: settings)
    }

    /// Key exchanges that a node accepts. Others, such as P-384, take ten times as long: a few
    /// hundred such handshakes per second would saturate an event loop.
    private static let curves: [NIOTLSCurve] = [.x25519_MLKEM768, .x25519, .secp256r1]

    /// A connection to a node closes without waiting for the TLS shutdown reply, which a paused
    /// node does not send.
    private static let nodeShutdownTimeout = TimeAmount.zero

    /// Creates the context for connections to nodes whose certificates are issued from the
    /// cluster's keys.
    static func makeOutbound(
        _ authorities: [ClusterAuthority],
        as nodeCertificate: ClusterAuthority.Issued?
    ) throws(Encryption.Failure) -> NIOSSLContext {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.minimumTLSVersion = .tlsv13
        settings.shutdownTimeout = nodeShutdownTimeout
        if let nodeCertificate {
            settings.certificateChain = [.certificate(nodeCertificate.certificate)]
            settings.privateKey = .privateKey(nodeCertificate.privateKey)
        }
        do {
            settings.trustRoots = .certificates(try authorities.map { try $0.root })
            return try NIOSSLContext(configuration: settings)
        } catch {
            throw .init(description: "cannot create the outbound TLS context: \(error)")
        }
    }

    static func makeOutbound(trusting file: String) throws(Encryption.Failure) -> NIOSSLContext {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.allowOnlyModernCiphers()
        settings.shutdownTimeout = nodeShutdownTimeout
        do {
            settings.trustRoots = .certificates(try PEMText(file: file).certificates())
            return try NIOSSLContext(configuration: settings)
        } catch {
            throw .init(description: "\(error)")
        }
    }
}

extension KeyRing {
    /// Returns the cluster's certificate authorities for these keys, the active key's first.
    func authorities(of cluster: ClusterID) throws(Encryption.Failure) -> [ClusterAuthority] {
        do {
            return try authorityKeys(cluster: Array(cluster.text.utf8)).map {
                try ClusterAuthority($0, of: cluster)
            }
        } catch {
            throw .init(description: "cannot derive the certificate authority: \(error)")
        }
    }
}
