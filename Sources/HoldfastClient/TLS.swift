// Encrypts the client's connections. A file of trusted certificates is read each time a connection
// is opened; the TLS context is rebuilt only if the certificates have changed.

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import NIOSSL

extension HoldfastClient {
    /// How a client checks the certificates of nodes. A node's certificate must contain the name or
    /// address that the client connects to.
    public struct TLS: Hashable, Sendable {
        enum Authority: Hashable, Sendable {
            case system
            case file(String)
            case text(String)
        }

        let authority: Authority

        /// Trusts the certificate authorities of the system.
        public static let system = TLS(authority: .system)

        /// Trusts only the certificate authorities in a PEM file. If the nodes created their own
        /// certificates, `holdfast certs ca` prints this file. It is read again when it changes.
        ///
        /// - Parameter path: The file's path.
        public static func authority(file path: String) -> TLS { TLS(authority: .file(path)) }

        /// Trusts only the certificate authorities in a PEM string.
        ///
        /// - Parameter text: The PEM-encoded certificates.
        public static func authority(pem text: String) -> TLS { TLS(authority: .text(text)) }
    }
}

/// The TLS context that a client's connections share.
final class SharedTLS: Sendable {
    private struct Cached {
        var context: NIOSSLContext
        /// `nil` for the system's authorities.
        var authorities: [NIOSSLCertificate]?
    }

    private let tls: HoldfastClient.TLS
    private let cached = NIOLockedValueBox<Cached?>(nil)

    init(_ tls: HoldfastClient.TLS) { self.tls = tls }

    /// Loads the certificates on a thread pool and returns the TLS context. If a reload fails, the
    /// previous certificates stay in use.
    func context(on loop: any EventLoop) -> EventLoopFuture<NIOSSLContext> {
        NIOThreadPool.singleton.runIfActive(eventLoop: loop) { [self] in
            let previous = cached.withLockedValue { $0 }
            do {
                let authorities = try authorities()
                if let previous, previous.authorities == authorities { return previous.context }
                let context = try Self.context(trusting: authorities)
                cached.withLockedValue { $0 = Cached(context: context, authorities: authorities) }
                return context
            } catch {
                guard let previous else { throw error }
                return previous.context
            }
        }
    }

    private func authorities() throws -> [NIOSSLCertificate]? {
        switch tls.authority {
        case .system: nil
        case .text(let text): try NIOSSLCertificate.fromPEMBytes(Array(text.utf8))
        case .file(let path): try NIOSSLCertificate.fromPEMFile(path)
        }
    }

    private static func context(trusting roots: [NIOSSLCertificate]?) throws -> NIOSSLContext {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.minimumTLSVersion = .tlsv12
        settings.shutdownTimeout = .zero
        if let roots { settings.trustRoots = .certificates(roots) }
        return try NIOSSLContext(configuration: settings)
    }
}

extension NIOSSLContext {
    /// Creates the TLS handler of a connection to `host`.
    func handler(host: String) throws -> NIOSSLClientHandler {
        // Server Name Indication allows only host names, not IP addresses.
        let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
        return try NIOSSLClientHandler(context: self, serverHostname: isAddress ? nil : host)
    }
}
