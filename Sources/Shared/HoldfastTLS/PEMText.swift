// Reads certificates and private keys, however an editor or a template has saved them. BoringSSL
// silently skips a block whose first line has anything else in it, such as a byte order mark.

import Bytes
package import NIOSSL

#if canImport(Darwin)
import Darwin
#elseif canImport(Musl)
import Musl
#else
import Glibc
#endif

/// The contents of a PEM file, in the form that BoringSSL reads.
package struct PEMText {
    private let bytes: [UInt8]
    /// The file's path, or another name for errors.
    private let source: String

    package init(_ original: [UInt8], from source: String) {
        self.source = source
        var text = original
        // Bytes that are no text, such as a final zero, may still contain valid blocks.
        if (try? UserText.normalize(&text)) == nil { text = original }
        let lineFeed = UInt8(ascii: "\n")
        var bytes: [UInt8] = []
        for byte in text {
            let isBlank = byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t")
            if !isBlank || (bytes.last ?? lineFeed) != lineFeed { bytes.append(byte) }
        }
        self.bytes = bytes
    }

    package init(file path: String) throws(TLSProblem) {
        func unreadable() -> TLSProblem {
            let reason = String(cString: strerror(errno))
            return TLSProblem("cannot read \(path): \(reason). Check its path and permissions")
        }
        guard let file = fopen(path, "re") else { throw unreadable() }
        defer { fclose(file) }
        var contents: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 * 1024)
        while feof(file) == 0 {
            let count = fread(&chunk, 1, chunk.count, file)
            guard ferror(file) == 0 else { throw unreadable() }
            contents += chunk[..<count]
            guard contents.count <= Limits.fileBytesMax else {
                throw TLSProblem("\(path) is no PEM file: it is over \(Limits.fileBytesMax) bytes")
            }
        }
        self.init(contents, from: path)
    }

    /// Returns the certificates in their order; there is at least one.
    package func certificates() throws(TLSProblem) -> [NIOSSLCertificate] {
        guard !bytes.isEmpty, let certificates = try? NIOSSLCertificate.fromPEMBytes(bytes) else {
            throw TLSProblem(
                "\(source) has no certificate in PEM form, or a damaged one: each begins with the "
                    + "line -----BEGIN CERTIFICATE-----"
            )
        }
        return certificates
    }

    package func privateKey() throws(TLSProblem) -> NIOSSLPrivateKey {
        guard !bytes.isEmpty, let key = try? NIOSSLPrivateKey(bytes: bytes, format: .pem) else {
            throw TLSProblem("\(source) has no private key in PEM form, or needs a passphrase")
        }
        return key
    }
}
