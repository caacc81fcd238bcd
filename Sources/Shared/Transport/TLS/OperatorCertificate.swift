// Loads the operator's certificate and its private key from PEM files.

import ClusterConfig
import FoundationEssentials
import HoldfastTLS
import NIOSSL

struct OperatorCertificate {
    let chain: [NIOSSLCertificateSource]
    let privateKey: NIOSSLPrivateKey
    /// When the chain expires: an intermediate certificate may expire before the node's.
    let expires: Date
    private let leaf: NIOSSLCertificate

    /// Loads the files. Throws if one cannot be read, the key does not match the certificate, or
    /// the certificate is not valid now.
    init(_ files: Transport.Files, at now: Date) throws(Encryption.Failure) {
        let certificates: [NIOSSLCertificate]
        do {
            let certificateText = try PEMText(file: files.certificate)
            let keyText = try PEMText(file: files.privateKey)
            certificates = try certificateText.certificates()
            privateKey = try keyText.privateKey()
        } catch {
            throw .init(description: "\(error)")
        }
        let leaf = certificates[0]
        let ends = certificates.map { Date(timeIntervalSince1970: TimeInterval($0.notValidAfter)) }
        expires = ends.reduce(ends[0], min)
        let validFrom = Date(timeIntervalSince1970: TimeInterval(leaf.notValidBefore))
        // An expired intermediate is no error: clients may know another path to their authority.
        guard ends[0] > now else {
            throw .init(description: "\(files.certificate) has expired (\(ends[0]))")
        }
        guard validFrom <= now else {
            throw .init(description: "\(files.certificate) is not valid before \(validFrom)")
        }
        chain = certificates.map { .certificate($0) }
        self.leaf = leaf
        // BoringSSL checks whether certificate and key match.
        let settings = TLSConfiguration.makeServerConfiguration(
            certificateChain: chain,
            privateKey: .privateKey(privateKey)
        )
        do {
            _ = try NIOSSLContext(configuration: settings)
        } catch {
            throw .init(
                description: "\(files.privateKey) is not the key of the certificate in "
                    + "\(files.certificate): \(error)"
            )
        }
    }

    func matchesHost(_ host: String) -> Bool {
        HostName.bytes(of: host).map(leaf.hasAddress) ?? leaf.hasName(host)
    }
}

extension NIOSSLCertificate {
    var hostNames: [String] {
        _subjectAlternativeNames().filter { $0.nameType == .dnsName }
            .map { String(decoding: $0.contents, as: UTF8.self) }
    }
}
