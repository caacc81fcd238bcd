// Reads certificates and private keys, however an editor or a template has saved them. BoringSSL
// silently skips a block whose first line has anything else in it, such as a byte order mark.

package import NIOSSL
import TextFiles

/// The contents of a PEM file, in the form that BoringSSL reads.
package struct PEMText {
    private let bytes: [UInt8]
    /// The file's path, or another name for errors.
    private let source: String

    package init(_ original: [UInt8], from source: String) {
        self.source = source
        bytes = original.asciiLines.flatMap { $0 + [UInt8(ascii: "\n")] }
    }

    package init(file path: String) throws(TLSProblem) {
        do {
            self.init(try FileText.bytes(path, bytesMax: Limits.fileBytesMax), from: path)
        } catch {
            throw TLSProblem("cannot read \(path): \(error.reason). Check its path and permissions")
        }
    }

    /// Returns the certificates in their order; there is at least one.
    package func certificates() throws(TLSProblem) -> [NIOSSLCertificate] {
        guard let certificates = try? NIOSSLCertificate.fromPEMBytes(bytes) else {
            throw TLSProblem(
                "\(source) has no certificate in PEM form, or a damaged one: each begins with the "
                    + "line -----BEGIN CERTIFICATE-----"
            )
        }
        return certificates
    }

    package func privateKey() throws(TLSProblem) -> NIOSSLPrivateKey {
        guard let key = try? NIOSSLPrivateKey(bytes: bytes, format: .pem) else {
            throw TLSProblem("\(source) has no private key in PEM form, or needs a passphrase")
        }
        return key
    }
}
