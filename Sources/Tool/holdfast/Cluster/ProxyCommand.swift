// Implements `holdfast proxy`: its options, its start, and the loop that keeps its way to the
// cluster open.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastClient
import HoldfastProxy
import NodeBasics
import TextFiles
import Transport
import UnixSignals

struct ProxyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "proxy",
        abstract:
            "Gives Redis clients on this machine one address that outlives the loss of a node.",
        discussion: """
            Run it beside the application. It does the TLS, and repeats requests at another node; \
            each write takes effect once. The clients' logins pass through. It reads its \
            files again when they change, at SIGHUP, and while it can use no node.

            With --others, only sessions go to Holdfast. Caches, locks and jobs stay on that Redis.

            Exit codes: 0 stopped as requested, 64 wrong arguments, 69 the address is in use, \
            78 a wrong certificate, password or cluster at the start.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Option(
        help: "A loopback HOST:PORT, or the path of a Unix socket, which gets mode 0660.",
        transform: { try ListenAddress($0) }
    )
    var listen = ListenAddress.usual

    @Option(
        help: "A loopback HOST:PORT for /metrics, /healthz and /readyz.",
        transform: { try ListenAddress($0) }
    )
    var http: ListenAddress?

    @OptionGroup var others: OthersOptions

    @Flag(
        help: "Allow a password file with a TCP port, which serves every process of this machine."
    )
    var shareLogin = false

    @Flag(help: "Print one JSON object instead of text, when the proxy listens.")
    var json = false

    private static let reloadInterval = Duration.seconds(2)
    /// The application may get its SIGTERM at the same time, and still send its last logouts.
    private static let grace = Duration.seconds(5)

    func validate() throws {
        try others.check(against: listen)
        let hasUser = cluster.connection.userName != nil
        guard case .loopback = listen, hasUser || others.server.passwordFile != nil, !shareLogin
        else { return }
        throw ValidationError(
            "with \(hasUser ? "--user or HOLDFAST_USER" : "--others-password-file"), every process "
                + "of this machine would be logged in. Let the application log in itself, --listen "
                + "on a Unix socket, or add --share-login"
        )
    }

    func run() async throws {
        signal(SIGPIPE, SIG_IGN)
        signal(SIGHUP, SIG_IGN)
        let configuration = cluster.nodes.isEmpty ? try loadConfiguration() : nil
        let files = ProxyFiles(cluster, configuration, others)
        let access: ProxyAccess
        do { access = try files.read() } catch { fail(.configuration(error.description)) }
        let signals = await UnixSignalsSequence(trapping: .sighup, .sigint, .sigterm)
        let server = ProxyServer(
            nodes: configuration?.nodes ?? [],
            cluster: configuration?.cluster.text,
            access,
            log: reportError
        )
        var status: ListenAddress?
        if let http { status = try await server.serveStatus(at: http) }
        let address = try await server.serveClients(at: listen)
        printOutput(
            ["listen": .text("\(address)"), "http": .text(status?.description)],
            if: json,
            else: "The proxy listens on \(address)."
        )
        notifySystemdOfStart()
        Task { await follow(files, server) }
        for await signal in signals {
            guard signal == .sighup else {
                return await server.stop(after: signal == .sigterm ? Self.grace : .zero)
            }
            reload(files, server)
        }
    }

    /// The package's user for the proxy cannot read a node's files.
    private func loadConfiguration() throws -> ClusterConfiguration {
        guard
            cluster.file.path.map({ Glibc.access($0, R_OK) == 0 }) == true
                || cluster.file.config != nil
        else {
            throw FatalReason.usage(
                "the proxy can read no configuration: pass --node and --ca, or set this machine "
                    + "up with 'holdfast invite proxy' and 'holdfast join'"
            )
        }
        return cluster.load()
    }

    /// Polls, because containers get new secrets without a signal, and names new addresses.
    private func follow(_ files: ProxyFiles, _ server: ProxyServer) async {
        var (contents, hasServed, reported) = (files.contents, false, "")
        repeat {
            let new = files.contents
            if new != contents { reload(files, server) }
            contents = new
            guard await !server.isReady else {
                (hasServed, reported) = (true, "")
                continue
            }
            do throws(ProbeError) {
                let access = try files.read()
                server.use(access)
                let found = try await ProxyStart.find(
                    seeds: cluster.nodes.map { ($0.host, $0.port) },
                    configuration: files.currentConfiguration,
                    access,
                    within: .zero
                )
                server.learn(found.nodes)
                hasServed = true
            } catch {
                if !hasServed { failIfRefused(error) }
                if "\(error)" != reported { reportError("no node can be used: \(error)") }
                reported = "\(error)"
            }
        } while (try? await Task.sleep(for: hasServed ? Self.reloadInterval : .milliseconds(250)))
            != nil
    }

    private func failIfRefused(_ error: ProbeError) {
        switch error.cause {
        case .login, .role: fail(.configuration("\(error) Check --user and the password"))
        case .distrust:
            fail(.configuration("\(error). --ca needs the output of 'holdfast certs ca'"))
        case .otherCluster: fail(.configuration("\(error)"))
        case nil: break
        }
    }

    private func reload(_ files: ProxyFiles, _ server: ProxyServer) {
        do {
            server.use(try files.read())
            reportError("reloaded the certificate authority and the password")
        } catch {
            reportError("keeping the previous certificate authority and password: \(error)")
        }
    }
}

/// The files from which a proxy gets its `ProxyAccess`. It never logs in with the cluster's keys.
private struct ProxyFiles: Sendable {
    private let configuration: ClusterConfiguration?
    private let options: ClusterOptions
    private let login: (name: String, password: String)?
    private let others: OthersOptions

    private static let bytesMax = 1024 * 1024

    init(_ options: ClusterOptions, _ configuration: ClusterConfiguration?, _ others: OthersOptions)
    {
        (self.options, self.configuration, self.others) = (options, configuration, others)
        login = options.credentials
    }

    /// That of the start, if the file is invalid now.
    var currentConfiguration: ClusterConfiguration? {
        configuration.map { (try? options.file.path.map(ClusterConfiguration.init)) ?? $0 }
    }

    var contents: [[UInt8]?] {
        ([options.ca, options.connection.passwordFile] + others.files).map {
            $0.flatMap { try? FileText.bytes($0, bytesMax: Self.bytesMax) }
        }
    }

    func read() throws(ProbeError) -> ProxyAccess {
        var login = login
        if let file = options.connection.passwordFile {
            login?.password = try OthersOptions.password(in: file)
        }
        // The passwords of its clients pass through a proxy too.
        let isGuarded = !options.connection.insecure
        var encryption = Encryption(trusting: options.ca, as: login, guardsPasswords: isGuarded)
        if let configuration = currentConfiguration, options.ca == nil {
            encryption = Encryption(configuration, as: login, guardsPasswords: isGuarded)
        }
        if let problem = encryption.problem, options.ca != nil { throw ProbeError("\(problem)") }
        return ProxyAccess(encryption, login: login, others: try others.read())
    }
}
