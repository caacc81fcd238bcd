// Manages the encryption of all connections that a process accepts or opens: TLS, plain text, or
// both on one port. `TLSDetector` handles accepted connections, `Encryption+Connecting` opens
// outbound connections.
//
// Keys and certificates can be reloaded while connections are open. Anything that fails to load
// keeps its previous value.

package import ClusterConfig
import FoundationEssentials
package import Logging
import NIOCore
package import NodeBasics
import RaftCore
package import Sealing
import Synchronization

/// The TLS settings and the login credentials of a process.
///
/// Nodes derive a certificate authority from the cluster's transport keys (by default the at-rest
/// keys) and issue their own certificates with it. If the operator configures a certificate, a node
/// presents it to clients, but still uses its own with other nodes.
package final class Encryption: Sendable {
    /// The reason why TLS cannot be used.
    package struct Failure: Error, CustomStringConvertible {
        package var description: String
        /// Whether this process cannot verify the node, or does not trust it.
        package var isDistrust = false
    }

    /// How to verify the other end of a connection that this process opens.
    enum PeerVerification: Sendable {
        /// It must be a node of the cluster, by the id in its certificate.
        case node(of: ClusterID)
        /// Its certificate must be valid for the host that was connected to.
        case host
    }

    /// `nil` if nothing is encrypted.
    let transport: Transport?
    let verification: PeerVerification
    /// The node that this process runs; `nil` in a client program.
    package let localNode: NodeConfiguration?
    /// The current TLS contexts, or the reason why there are none.
    private let state: Mutex<Result<TLSContexts, Failure>>
    /// The credentials with which this process logs in to nodes.
    package let login: Login
    /// Whether to refuse connections that cross a network without TLS.
    let guardsPasswords: Bool
    /// The source of the keys for connections, if they differ from the at-rest keys.
    private let transportKeys: KeySource?
    /// The id from which a node derives its authorities; `nil` in a client program.
    private let authority: ClusterID?
    /// Held during a reload, so that a slow reload cannot overwrite the result of a later one.
    private let reloadLock = Mutex(())
    private let warningLimiter = LogRateLimiter()
    private let logger: Logger?

    package static let none = Encryption(
        transport: nil,
        verification: .host,
        contexts: .failure(notConfigured)
    )

    private static let notConfigured = Failure(description: "TLS is not configured")
    private static let noKeys = Failure(
        description: "no keys are configured: set 'keys-file' under 'transport' or 'at-rest'"
    )

    private init(
        transport: Transport?,
        verification: PeerVerification,
        contexts: Result<TLSContexts, Failure>,
        login: Login = Login(),
        guardsPasswords: Bool = false,
        keys: KeySource? = nil,
        authority: ClusterID? = nil,
        localNode: NodeConfiguration? = nil,
        logger: Logger? = nil
    ) {
        self.transport = transport
        self.verification = verification
        self.login = login
        self.guardsPasswords = guardsPasswords
        transportKeys = keys
        self.authority = authority
        self.localNode = localNode
        self.logger = logger
        state = Mutex(contexts)
    }

    /// Creates the settings for a node; `ring` holds its at-rest keys.
    package convenience init(
        of localNode: NodeConfiguration,
        in configuration: ClusterConfiguration,
        atRest ring: KeyRing?,
        _ logger: Logger
    ) throws(FatalReason) {
        self.init(
            transport: configuration.tlsTransport,
            verification: .node(of: configuration.cluster),
            contexts: .failure(Self.notConfigured),
            login: Login(of: configuration.cluster),
            keys: configuration.transport?.keys,
            authority: configuration.authority,
            localNode: localNode,
            logger: logger
        )
        do throws(Failure) {
            try reload { ring }
        } catch {
            throw .configuration("TLS cannot be used: \(error)")
        }
    }

    /// Creates the settings for a client program that has the cluster's configuration. If the keys
    /// cannot be read, each connection that requires TLS fails with the reason.
    package convenience init(
        _ configuration: ClusterConfiguration,
        as user: (name: String, password: String)? = nil,
        guardsPasswords: Bool = false
    ) {
        var ring: KeyRing?
        let contexts: Result<TLSContexts, Failure>
        do throws(Failure) {
            ring = try configuration.readKeys()
            guard let ring else { throw Self.noKeys }
            let authorities = try ring.authorities(of: configuration.authority)
            contexts = .success(
                TLSContexts(outbound: try TLSContexts.makeOutbound(authorities, as: nil))
            )
        } catch {
            contexts = .failure(
                Failure(description: "TLS cannot be used: \(error)", isDistrust: true)
            )
        }
        self.init(
            transport: configuration.tlsTransport,
            verification: .node(of: configuration.cluster),
            contexts: contexts,
            login: Login(of: configuration.cluster, ring, as: user),
            guardsPasswords: guardsPasswords
        )
    }

    /// Creates the settings for a client program without the configuration; `file` has the PEM
    /// certificates of the authorities to trust.
    package convenience init(
        trusting file: String?,
        as user: (name: String, password: String)? = nil,
        guardsPasswords: Bool = false
    ) {
        var transport: Transport?
        var contexts: Result<TLSContexts, Failure> = .failure(Self.notConfigured)
        if let file {
            transport = Transport()
            transport?.clients = .tls
            contexts = Result { () throws(Failure) in
                TLSContexts(outbound: try TLSContexts.makeOutbound(trusting: file))
            }
        }
        self.init(
            transport: transport,
            verification: .host,
            contexts: contexts,
            login: Login(as: user),
            guardsPasswords: guardsPasswords
        )
    }

    func contexts() throws(Failure) -> TLSContexts { try state.withLock { $0 }.get() }

    /// Why TLS cannot be used; `nil` if it can.
    package var problem: Failure? {
        do { _ = try contexts() } catch { return error }
        return nil
    }

    /// Seconds until the chain of certificates that clients see expires; `nil` if there is none.
    package var secondsToExpiry: Int64? {
        guard let expires = try? contexts().clientCertificateExpiresAt else { return nil }
        return Int64(expires.timeIntervalSinceNow)
    }

    /// Whether to replace the certificate that this node issued for itself.
    package var isRenewalDue: Bool {
        (try? contexts().isRenewalDue(at: Date())) ?? false
    }

    // MARK: Reloading

    /// Reads keys and certificates again, for new connections. `ring` returns the node's at-rest
    /// keys. Blocks the calling thread.
    ///
    /// If the keys cannot be read or the operator's certificate cannot be loaded, keeps the
    /// previous value, applies the rest, and then throws.
    package func reload(atRest ring: () -> KeyRing?) throws(Failure) {
        guard let localNode, case .node(let cluster) = verification else { return }
        try reloadLock.withLock { _ throws(Failure) in
            let keys: KeyRing?
            do throws(Failure) {
                keys = try transportKeys?.readForTLS() ?? ring()
            } catch {
                // Certificates expire, so they are renewed even if the keys stay unreadable.
                let keysProblem = error
                guard let previous = login.ring else { throw keysProblem }
                do throws(Failure) {
                    try renewCertificates(of: localNode, in: cluster, previous)
                } catch {
                    throw Failure(description: "\(keysProblem); \(error)")
                }
                throw keysProblem
            }
            login.use(keys)
            try renewCertificates(of: localNode, in: cluster, keys)
        }
    }

    /// Issues the node's certificate and loads the operator's. The caller holds `reloadLock`.
    private func renewCertificates(
        of localNode: NodeConfiguration,
        in cluster: ClusterID,
        _ keys: KeyRing?
    ) throws(Failure) {
        guard let transport, let authority else { return }
        guard let keys else { throw Self.noKeys }
        let now = Date()
        var contexts = try TLSContexts(
            of: localNode,
            in: cluster,
            authority: authority,
            keys,
            names: transport.names,
            at: now
        )
        guard let files = transport.files else {
            return state.withLock { $0 = .success(contexts) }
        }
        // Only clients need the operator's certificate; nodes use their own.
        let previous = try? self.contexts()
        let problem: Failure?
        do throws(Failure) {
            try contexts.useForClients(OperatorCertificate(files, at: now))
            problem = nil
        } catch {
            if let old = previous?.operatorCertificate { try contexts.useForClients(old) }
            problem = error
        }
        state.withLock { $0 = .success(contexts) }
        if let problem { throw problem }
    }

    // MARK: Reports

    /// Logs why clients may refuse the node's present certificate.
    package func checkCertificate(_ found: inout [SetupWarning]) {
        guard let transport, let localNode else { return }
        if localNode.host.contains("_") {
            found.warning(
                "TLS clients refuse host names with an underscore: give the node another 'host'",
                ["host": "\(localNode.host)"]
            )
        }
        guard let files = transport.files, let certificate = try? contexts().operatorCertificate
        else { return }
        if !certificate.matchesHost(localNode.host) {
            found.warning(
                """
                the certificate does not contain the node's 'host': clients that check names \
                refuse it
                """,
                mendedBy: .reload,
                ["certificate": "\(files.certificate)", "host": "\(localNode.host)"]
            )
        }
        if certificate.expires <= Date() {
            found.warning(
                "an intermediate certificate has expired: clients that need it refuse the node",
                mendedBy: .reload,
                ["certificate": "\(files.certificate)"]
            )
        }
    }

    /// Logs a problem with a connection, each kind at most once a minute.
    func report(_ problem: String, _ advice: String, from address: SocketAddress?) {
        guard let logger, warningLimiter.shouldLog(problem, at: .now()) else { return }
        logger.warning(
            "\(problem): \(advice)",
            metadata: ["from": "\(address.map { "\($0)" } ?? "unknown")"]
        )
    }
}

extension KeySource {
    fileprivate func readForTLS() throws(Encryption.Failure) -> KeyRing {
        do {
            return try read()
        } catch {
            throw .init(description: "\(error)")
        }
    }
}

extension ClusterConfiguration {
    /// The transport settings; `nil` if no connection is encrypted.
    fileprivate var tlsTransport: Transport? {
        guard var transport, transport.peers != .plain || transport.clients != .plain else {
            return nil
        }
        // Some Sentinel clients check the certificates of all nodes against one node's name.
        transport.names += nodes.filter { $0.sentinelPort != nil }.compactMap {
            try? HostName.parseForCertificate($0.host)
        }
        return transport
    }

    /// Reads the keys for connections; `nil` if the configuration names none.
    fileprivate func readKeys() throws(Encryption.Failure) -> KeyRing? {
        try (transport?.keys ?? atRest.source)?.readForTLS()
    }
}

extension Encryption {
    /// Returns the name for which every node of a cluster presents the certificate that it created,
    /// even if clients get the operator's.
    package static func internalName(of configuration: ClusterConfiguration) -> String {
        NodeName.any(in: configuration.cluster)
    }

    /// Returns the certificates that clients of a cluster must trust, as PEM text.
    package static func authorityPEM(of configuration: ClusterConfiguration) throws(Failure)
        -> String
    {
        guard let ring = try configuration.readKeys() else { throw Self.noKeys }
        let authorities = try ring.authorities(of: configuration.authority)
        do {
            return try authorities.map { try $0.pem + "\n" }.joined()
        } catch {
            throw Failure(description: "\(error)")
        }
    }
}
