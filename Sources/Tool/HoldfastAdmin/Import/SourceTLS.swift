// The TLS settings for a Redis server: the source of an import, or the like.

package import HoldfastTLS
package import NIOSSL

package struct SourceTLS: Sendable {
    /// Paths of PEM files. The authority replaces the system's.
    package var authority: String?
    package var certificate: String?
    package var key: String?
    /// The name that the source's certificate must have, instead of the host's.
    package var name: String?

    /// What messages and options call the server.
    let side: String

    package init(side: String) { self.side = side }

    package func context() throws(TLSProblem) -> NIOSSLContext {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.allowOnlyModernCiphers()
        if let authority {
            tls.trustRoots = .certificates(try PEMText(file: authority).certificates())
        }
        if let certificate {
            tls.certificateChain = try PEMText(file: certificate).certificates().map {
                .certificate($0)
            }
            tls.privateKey = .privateKey(try PEMText(file: key ?? certificate).privateKey())
        }
        guard let context = try? NIOSSLContext(configuration: tls) else {
            throw TLSProblem(
                "cannot set up TLS; check that --\(side)-key belongs to --\(side)-cert"
            )
        }
        return context
    }

    /// The advice if the first request fails. With TLS 1.3 a server refuses a client's certificate
    /// after the handshake, and its alert may be lost when it resets the connection.
    var advice: String {
        certificate == nil
            ? "Redis demands a client certificate by default: give --\(side)-cert and --\(side)-key"
            : "Check that the \(side) trusts the certificate of --\(side)-cert"
    }
}
