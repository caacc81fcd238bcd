// Issues the certificates of a cluster's nodes. The authority's key is derived from a secret key
// that all nodes share (`KeyRing.authorityKeys`). So each node issues its own certificate at
// startup, and a cluster can start however long it was switched off.

import ClusterConfig
import Crypto
import FoundationEssentials
import NIOSSL
import NodeBasics
import RaftCore
import Sealing
import SwiftASN1
import X509

struct ClusterAuthority {
    /// How long a node's certificate is valid. Apple's clients accept at most 825 days.
    static let lifetime = 90 * day
    /// How far certificates are backdated, for clients whose clocks are behind.
    private static let backdating = 30 * day
    static let day = TimeInterval(86_400)

    private let key: Certificate.PrivateKey
    private let certificate: Certificate

    init(_ authority: KeyRing.AuthorityKey, of cluster: ClusterID) throws {
        key = Certificate.PrivateKey(authority.key)
        let publicKey = key.publicKey
        let name = try DistinguishedName {
            CommonName("Holdfast \(cluster.text) \(authority.id)")
        }
        certificate = try Certificate(
            version: .v3,
            serialNumber: Certificate.SerialNumber(authority.id.rawValue),
            publicKey: publicKey,
            // 2020 to 2120. Fixed, because every node creates the same certificate itself.
            notValidBefore: Date(timeIntervalSince1970: 1_577_836_800),
            notValidAfter: Date(timeIntervalSince1970: 4_733_510_400),
            issuer: name,
            subject: name,
            signatureAlgorithm: .ecdsaWithSHA256,
            extensions: Certificate.Extensions {
                Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
                Critical(KeyUsage(keyCertSign: true))
                SubjectKeyIdentifier(hash: publicKey)
            },
            issuerPrivateKey: key
        )
    }

    /// The authority's certificate as PEM, for clients to trust.
    var pem: String { get throws { try certificate.serializeAsPEM().pemString } }

    var root: NIOSSLCertificate { get throws { try Self.forTLS(certificate) } }

    /// A node's certificate with its private key.
    struct Issued {
        var certificate: NIOSSLCertificate
        var privateKey: NIOSSLPrivateKey
    }

    /// Issues a certificate for a new private key. `hosts` are the names and addresses at which
    /// clients reach the node.
    func issue(to node: NodeID, of cluster: ClusterID, hosts: [String], at now: Date) throws
        -> Issued
    {
        let nodeKey = P256.Signing.PrivateKey()
        let names = [NodeName.of(node, in: cluster), NodeName.any(in: cluster)]
        let certificate = try Certificate(
            version: .v3,
            serialNumber: Certificate.SerialNumber(),
            publicKey: Certificate.PublicKey(nodeKey.publicKey),
            notValidBefore: now.addingTimeInterval(-Self.backdating),
            notValidAfter: now.addingTimeInterval(Self.lifetime),
            issuer: self.certificate.subject,
            subject: try DistinguishedName { CommonName("Holdfast node \(node.rawValue)") },
            signatureAlgorithm: .ecdsaWithSHA256,
            extensions: Certificate.Extensions {
                Critical(KeyUsage(digitalSignature: true))
                try ExtendedKeyUsage([.serverAuth, .clientAuth])
                // Python rejects certificates without these two extensions.
                SubjectKeyIdentifier(hash: Certificate.PublicKey(nodeKey.publicKey))
                AuthorityKeyIdentifier(
                    keyIdentifier: SubjectKeyIdentifier(hash: key.publicKey).keyIdentifier
                )
                SubjectAlternativeNames(names.map { .dnsName($0) } + hosts.map(Self.name))
            },
            issuerPrivateKey: key
        )
        let privateKey = Array(nodeKey.derRepresentation)
        return Issued(
            certificate: try Self.forTLS(certificate),
            privateKey: try NIOSSLPrivateKey(bytes: privateKey, format: .der)
        )
    }

    private static func name(_ host: String) -> GeneralName {
        guard let bytes = HostName.bytes(of: host) else { return .dnsName(host) }
        return .ipAddress(ASN1OctetString(contentBytes: bytes[...]))
    }

    private static func forTLS(_ certificate: Certificate) throws -> NIOSSLCertificate {
        var serializer = DER.Serializer()
        try serializer.serialize(certificate)
        return try NIOSSLCertificate(bytes: serializer.serializedBytes, format: .der)
    }
}
