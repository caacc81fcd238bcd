// Encrypts the client's connections. A file of trusted certificates is read each time a connection
// is opened; the TLS context is rebuilt only if the certificates have changed.

import HoldfastTLS
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import NIOSSL

extension HoldfastClient {
    /// How a client checks the certificates of nodes. A node's certificate must contain the name or
    /// address that the client connects to; the address to which a name resolves does not count.
    public struct TLS: Hashable, Sendable {
        enum Authority: Hashable, Sendable {
            case system
            case file(String)
            case text(String)
        }

        let authority: Authority
        /// The name to request from every node and to verify, instead of the node's host.
        package var serverName: String?

        /// Trusts the certificate authorities of the system.
        public static let system = TLS(authority: .system)

        /// Trusts only the certificate authorities in a PEM file. If the nodes created their own
        /// certificates, `holdfast certs ca` prints this file. It is read again when it changes.
        public static func authority(file path: String) -> TLS { TLS(authority: .file(path)) }

        /// Trusts only the certificate authorities in a PEM string.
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

    /// Returns the name or address that the certificate of the node at `host` must contain.
    func expectedName(at host: String) -> String { tls.serverName ?? host }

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
        case .text(let text): try PEMText(Array(text.utf8), from: "the text").certificates()
        case .file(let path): try PEMText(file: path).certificates()
        }
    }

    private static func context(trusting roots: [NIOSSLCertificate]?) throws -> NIOSSLContext {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.allowOnlyModernCiphers()
        settings.shutdownTimeout = .zero
        if let roots { settings.trustRoots = .certificates(roots) }
        return try NIOSSLContext(configuration: settings)
    }
}
