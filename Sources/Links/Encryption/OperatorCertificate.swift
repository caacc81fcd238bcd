// Loads the operator's certificate and its private key from PEM files.

import ClusterConfig
import Foundation
import Glibc
import NIOSSL
import SwiftASN1
import X509

struct OperatorCertificate {
    let chain: [NIOSSLCertificateSource]
    let privateKey: NIOSSLPrivateKey
    let expires: Date
    private let leaf: NIOSSLCertificate

    /// Loads the files. Throws if one cannot be read, the key does not match the certificate, or
    /// the certificate is not valid now.
    init(_ files: Transport.Files, at now: Date) throws(Encryption.Failure) {
        try Encryption.checkReadable(files.certificate)
        try Encryption.checkReadable(files.privateKey)
        let certificates: [NIOSSLCertificate]
        do {
            certificates = try NIOSSLCertificate.fromPEMFile(files.certificate)
        } catch {
            throw .init(
                description: "\(files.certificate) has no certificate in PEM form: \(error)"
            )
        }
        guard let leaf = certificates.first else {
            throw .init(description: "\(files.certificate) has no certificate")
        }
        do {
            privateKey = try NIOSSLPrivateKey(file: files.privateKey, format: .pem)
        } catch {
            throw .init(
                description: "\(files.privateKey) has no private key in PEM form, or needs a "
                    + "passphrase: \(error)"
            )
        }
        expires = Date(timeIntervalSince1970: TimeInterval(leaf.notValidAfter))
        let validFrom = Date(timeIntervalSince1970: TimeInterval(leaf.notValidBefore))
        guard expires > now else {
            throw .init(description: "\(files.certificate) has expired (\(expires))")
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

    /// Returns whether clients accept the certificate for this host.
    func matchesHost(_ host: String) -> Bool {
        leaf.names.contains { name in
            switch name {
            case .dnsName(let name):
                guard name.hasPrefix("*.") else { return name.lowercased() == host.lowercased() }
                let rest = host.drop { $0 != "." }
                return !rest.isEmpty && rest.lowercased() == name.dropFirst().lowercased()
            case .ipAddress(let address): return Array(address.bytes) == HostName.bytes(of: host)
            default: return false
            }
        }
    }
}

extension Encryption {
    /// Throws if a file is missing or unreadable. NIOSSL's errors do not always name that cause.
    static func checkReadable(_ file: String) throws(Failure) {
        guard access(file, R_OK) != 0 else { return }
        let reason = String(cString: strerror(errno))
        throw .init(description: "cannot read \(file): \(reason). Check its path and permissions")
    }
}

extension NIOSSLCertificate {
    /// The names and addresses in the certificate; empty if it cannot be parsed.
    var names: [GeneralName] {
        guard let bytes = try? toDERBytes(),
            let certificate = try? Certificate(derEncoded: bytes),
            let names = try? certificate.extensions.subjectAlternativeNames
        else { return [] }
        return Array(names)
    }

    var hostNames: [String] {
        names.compactMap { name in
            guard case .dnsName(let host) = name else { return nil }
            return host
        }
    }
}
