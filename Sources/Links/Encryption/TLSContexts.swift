// Creates the TLS contexts for each kind of connection from the cluster's keys.

import ClusterConfig
import Foundation
import LogStore
import NIOCore
import NIOSSL
import RaftCore
import Sealing

struct TLSContexts: Sendable {
    /// For connections that this process opens.
    var outbound: NIOSSLContext
    /// For connections from clients; `nil` in a process that accepts none.
    var clientListener: NIOSSLContext?
    /// For connections from other nodes, with mutual TLS.
    var peerListener: NIOSSLContext?
    /// The expiry of the certificate presented to clients.
    var expires: Date?
    /// When to replace the certificate that the node issued for itself.
    private var renewal: Date?
    private var issuedAt = Date.distantPast
    /// The operator's certificate, if one is presented to clients.
    private(set) var operatorCertificate: OperatorCertificate?
    private var nodeCertificate: ClusterAuthority.Issued?

    init(outbound: NIOSSLContext) { self.outbound = outbound }

    /// Creates the contexts of a node, which presents the same certificate to peers and clients.
    init(
        of node: NodeConfiguration,
        in cluster: ClusterID,
        _ keys: KeyRing,
        at now: Date
    ) throws(Encryption.Failure) {
        let authorities = try keys.authorities(of: cluster)
        do {
            let names = [node.host, node.listen, "localhost", "127.0.0.1", "::1"]
                .compactMap(\.self).filter { !HostName.isWildcard($0) }
            let hosts = names + Self.addresses.filter { !names.contains($0) }
            let nodeCertificate = try authorities[0].issue(
                to: node.id,
                of: cluster,
                hosts: hosts,
                at: now
            )
            outbound = try Self.makeOutbound(authorities, as: nodeCertificate)
            var settings = TLSConfiguration.makeServerConfigurationWithMTLS(
                certificateChain: [.certificate(nodeCertificate.certificate)],
                privateKey: .privateKey(nodeCertificate.privateKey),
                trustRoots: .certificates(try authorities.map { try $0.root })
            )
            settings.minimumTLSVersion = .tlsv13
            settings.curves = Self.curves
            settings.shutdownTimeout = .zero
            peerListener = try NIOSSLContext(configuration: settings)
            self.nodeCertificate = nodeCertificate
            clientListener = try Self.makeClientListener(
                [.certificate(nodeCertificate.certificate)],
                nodeCertificate.privateKey
            )
            expires = now.addingTimeInterval(ClusterAuthority.lifetime)
            renewal = now.addingTimeInterval(ClusterAuthority.lifetime / 2)
            issuedAt = now
        } catch let error as Encryption.Failure {
            throw error
        } catch {
            throw .init(description: "\(error)")
        }
    }

    /// Addresses of this machine: while a node's host name cannot be resolved, other nodes redirect
    /// clients to the address that it connects from.
    private static var addresses: [String] {
        let all = (try? System.enumerateDevices())?.compactMap { $0.address?.ipAddress } ?? []
        return Array(all.filter { !$0.hasPrefix("fe80:") && !HostName.isLoopback($0) }.prefix(16))
    }

    /// Returns whether to replace the certificate that the node issued for itself. If the clock was
    /// ahead at issuance, the certificate is not valid yet and must be replaced too.
    func isRenewalDue(at now: Date) -> Bool {
        guard let renewal else { return false }
        return renewal <= now || now < issuedAt
    }

    /// Uses the operator's certificate for clients. Nodes that connect to the same port request an
    /// internal name and still get the node's own certificate.
    mutating func useForClients(_ certificate: OperatorCertificate) throws(Encryption.Failure) {
        let nodeCertificate = nodeCertificate
        do {
            clientListener = try Self.makeClientListener(certificate.chain, certificate.privateKey)
            {
                hello,
                promise in
                var change = NIOSSLContextConfigurationOverride()
                if let nodeCertificate, let name = hello.serverHostname, NodeName.isInternal(name) {
                    change.certificateChain = [.certificate(nodeCertificate.certificate)]
                    change.privateKey = .privateKey(nodeCertificate.privateKey)
                }
                promise.succeed(change)
            }
        } catch {
            throw .init(description: "\(error)")
        }
        expires = certificate.expires
        operatorCertificate = certificate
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
        settings.minimumTLSVersion = .tlsv12
        settings.curves = curves
        settings.shutdownTimeout = .seconds(1)
        settings.sslContextCallback = selectCertificate
        return try NIOSSLContext(configuration: settings)
    }

    /// Key exchanges that a node accepts. Others, such as P-384, take ten times as long: a few
    /// hundred such handshakes per second would saturate an event loop.
    private static let curves: [NIOTLSCurve] = [.x25519_MLKEM768, .x25519, .secp256r1]

    /// Creates the context for connections to nodes whose certificates are issued from the
    /// cluster's keys.
    static func makeOutbound(
        _ authorities: [ClusterAuthority],
        as nodeCertificate: ClusterAuthority.Issued?
    ) throws(Encryption.Failure) -> NIOSSLContext {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.minimumTLSVersion = .tlsv13
        // Close without waiting for the TLS shutdown reply, which a paused node never sends.
        settings.shutdownTimeout = .zero
        if let nodeCertificate {
            settings.certificateChain = [.certificate(nodeCertificate.certificate)]
            settings.privateKey = .privateKey(nodeCertificate.privateKey)
        }
        do {
            settings.trustRoots = .certificates(try authorities.map { try $0.root })
            return try NIOSSLContext(configuration: settings)
        } catch {
            throw .init(description: "\(error)")
        }
    }

    /// Creates an outbound context that trusts the certificates in a PEM file.
    static func makeOutbound(trusting file: String) throws(Encryption.Failure) -> NIOSSLContext {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.minimumTLSVersion = .tlsv12
        settings.shutdownTimeout = .zero
        do {
            settings.trustRoots = .certificates(try NIOSSLCertificate.fromPEMFile(file))
            return try NIOSSLContext(configuration: settings)
        } catch {
            throw .init(description: "\(file) has no certificates in PEM form: \(error)")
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
            throw .init(description: "\(error)")
        }
    }
}
