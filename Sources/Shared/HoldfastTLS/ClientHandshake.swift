// Sets up the client side of a TLS connection, for the Swift client, the tool and the nodes.
//
// NIOSSL accepts a certificate that has the requested name or the address of the socket. But DNS
// supplies that address, and nodes on one host share theirs. So a name is checked again here, as
// RFC 9525, section 6.1.1, requires.

package import NIOCore
package import NIOSSL

extension TLSConfiguration {
    /// Accepts TLS 1.3, and TLS 1.2 only with forward secrecy and authenticated encryption (RFC
    /// 9325, section 4.2). NIOSSL's default also has key transport by RSA, and CBC.
    package mutating func allowOnlyModernCiphers() {
        minimumTLSVersion = .tlsv12
        cipherSuites = "ECDHE+AESGCM:ECDHE+CHACHA20:!aPSK"
    }
}

extension ChannelPipeline.SynchronousOperations {
    /// Encrypts the connection. The handshake fails, and no data is sent, unless the server's
    /// certificate is valid for `host`: a name, or the IP address that the socket is connected to.
    package func addTLSClient(_ context: NIOSSLContext, host: String) throws {
        // Server Name Indication allows only names. Without one, NIOSSL checks the address.
        let name = (try? SocketAddress(ipAddress: host, port: 0)) == nil ? host : nil
        let handler = try NIOSSLClientHandler._makeSSLClientHandler(
            context: context,
            serverHostname: name
        ) { certificate, channel in
            // Without alternative names, NIOSSL has compared the name with the common name.
            guard let name, !certificate._subjectAlternativeNames().isEmpty,
                !certificate.hasName(name)
            else { return channel.eventLoop.makeSucceededVoidFuture() }
            return channel.eventLoop.makeFailedFuture(NIOSSLExtraError.failedToValidateHostname)
        }
        try addHandlers(handler.withSmallBuffers)
    }
}

extension NIOSSLCertificate {
    /// Returns whether one of the certificate's DNS names matches the host name.
    package func hasName(_ host: String) -> Bool {
        _subjectAlternativeNames().contains {
            $0.nameType == .dnsName && DNSName.matches(Array(host.utf8), Array($0.contents))
        }
    }

    /// Returns whether the certificate has the IP address with these 4 or 16 bytes.
    package func hasAddress(_ bytes: [UInt8]) -> Bool {
        _subjectAlternativeNames().contains {
            $0.nameType == .ipAddress && $0.contents.elementsEqual(bytes)
        }
    }
}

enum DNSName {
    /// Compares a host name with a name in a certificate, which may have `*` in its first label.
    static func matches(_ host: [UInt8], _ pattern: [UInt8]) -> Bool {
        let (host, pattern) = (labels(of: host), labels(of: pattern))
        guard host.dropFirst() == pattern.dropFirst(), let label = host.first, !label.isEmpty,
            let first = pattern.first
        else { return false }
        guard let star = first.firstIndex(of: UInt8(ascii: "*")) else { return label == first }
        let end = first[(star + 1)...]
        return label.count >= first.count && label.starts(with: first[..<star])
            && label.suffix(end.count) == end
    }

    /// Returns the labels in lower case, without the empty one after a final dot.
    private static func labels(of name: [UInt8]) -> [ArraySlice<UInt8>] {
        let dot = UInt8(ascii: ".")
        let capitals = UInt8(ascii: "A")...UInt8(ascii: "Z")
        return name.dropLast(name.last == dot ? 1 : 0).map { capitals ~= $0 ? $0 | 0x20 : $0 }
            .split(separator: dot, omittingEmptySubsequences: false)
    }
}
