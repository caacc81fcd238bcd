// Explains the failures of TLS that only an operator can mend, in place of BoringSSL's error codes.

package import NIOCore
import NIOSSL

#if canImport(Darwin)
import Darwin
#elseif canImport(Musl)
import Musl
#else
import Glibc
#endif

/// A fault of certificates or settings. Unlike after a lost connection, a retry does not help.
package struct TLSProblem: Error, CustomStringConvertible {
    package let description: String
    package private(set) var isAboutCertificate = false

    package init(_ description: String) { self.description = description }

    /// The text of the error with which a port refuses a connection without TLS.
    package static let requiredMessage = "this port accepts TLS connections only"

    /// Explains an error of a connection that this process has opened; `nil` if the error has
    /// another cause. `pipeline` must still contain the TLS handler.
    package init?(_ error: any Error, in pipeline: ChannelPipeline.SynchronousOperations) {
        if let error = error as? NIOSSLExtraError {
            switch error {
            case .failedToValidateHostname:
                self.init(
                    "the node's certificate is for other names or addresses, or for another node"
                )
                isAboutCertificate = true
            case .serverHostnameImpossibleToMatch:
                self.init("a host name may have only letters, digits, '-' and '.'")
            default: return nil
            }
            return
        }
        guard case .handshakeFailed(.sslError(let stack))? = error as? NIOSSLError else {
            return nil
        }
        // NIOSSL offers BoringSSL's reasons only as text.
        let has = { (reason: String) in stack.contains { $0.description.contains(reason) } }
        if has("CERTIFICATE_VERIFY_FAILED") {
            self.init(Self.distrust(of: try? pipeline.nioSSL_peerCertificate()))
            isAboutCertificate = true
        } else if has("ALERT_HANDSHAKE_FAILURE") || has("WRONG_VERSION_NUMBER") {
            self.init("the port does not accept TLS, or none of the allowed ciphers")
        } else {
            return nil
        }
    }

    private static func distrust(of certificate: NIOSSLCertificate?) -> String {
        let now = time(nil)
        if let certificate, certificate.notValidAfter < now {
            return "the node's certificate has expired, by the clock of this host"
        }
        if let certificate, certificate.notValidBefore > now {
            return "the node's certificate is not valid yet, by the clock of this host"
        }
        return "the node's certificate is not from a trusted authority, or an intermediate "
            + "certificate is missing or has expired"
    }
}
