// Options that select the cluster. Commands that change the members need the configuration file;
// those that only connect to a running cluster accept any of its nodes instead.

public import ArgumentParser
import ClusterConfig
import ClusterStatus
import Glibc
public import HoldfastClient
import NodeBasics
import TextFiles
import Transport

struct ConfigurationOptions: ParsableArguments {
    @Option(
        help: """
            The cluster's configuration file (default: $HOLDFAST_CONFIG, else \
            \(ClusterConfiguration.packagePath)).
            """,
        completion: .file()
    )
    var config: String?

    /// The file's path; `nil` if none is given, and this machine has none.
    var path: String? {
        if let config { return config }
        let path = ClusterConfiguration.defaultPath
        let isAbsent = access(path, F_OK) != 0 && errno == ENOENT
        return path == ClusterConfiguration.packagePath && isAbsent ? nil : path
    }

    func load() -> ClusterConfiguration {
        guard let path else {
            fail(
                .usage("no configuration file specified: pass --config FILE or set HOLDFAST_CONFIG")
            )
        }
        do {
            return try ClusterConfiguration(path: path)
        } catch {
            fail(.configuration("\(error)"))
        }
    }
}

/// The options of every command that connects to nodes. They have no group inside: in a debug
/// build, each level of groups makes the parser four times slower.
struct ConnectionOptions: ParsableArguments {
    @Option(
        help: """
            A PEM file with the certificate authorities of the nodes, for TLS connections. Not \
            needed if you use --config and can read the cluster's encryption keys. Exception: \
            with 'clients: both', the commands 'session', 'policy', 'audit' and 'tour' use TLS \
            only if --ca is given.
            """,
        completion: .file()
    )
    var ca: String?

    @Option(
        help: """
            User to log in as (default: $HOLDFAST_USER). The password is read from \
            --password-file, or else from $HOLDFAST_PASSWORD.
            """
    )
    var user: String?

    @Option(help: "A file with the user's password.", completion: .file())
    var passwordFile: String?

    @Flag(help: "Send passwords to other machines even without TLS.")
    var insecure = false

    var userName: String? { user ?? environment("HOLDFAST_USER") }

    /// The user and password. Ends the process if there is a user without a password.
    var credentials: (name: String, password: String)? {
        guard let name = userName else { return nil }
        guard let passwordFile else {
            guard let password = environment("HOLDFAST_PASSWORD") else {
                let advice =
                    getenv("HOLDFAST_PASSWORD") == nil
                    ? "set HOLDFAST_PASSWORD or --password-file" : "HOLDFAST_PASSWORD is empty"
                fail(.usage("no password for '\(name)': \(advice)"))
            }
            return (name, password)
        }
        return (name, readPassword(passwordFile))
    }

    private func environment(_ name: String) -> String? {
        getenv(name).map { HoldfastClient.Credentials.firstLine(of: String(cString: $0)) }
            .flatMap { $0.isEmpty ? nil : $0 }
    }

    func validate() throws {
        guard passwordFile == nil || userName != nil else {
            throw ValidationError("--password-file needs --user")
        }
    }

    /// Whether a connection without TLS must stay on this machine.
    var guardsPasswords: Bool { userName != nil && !insecure }

    /// Returns the nodes of the configuration, without contacting them.
    func cluster(of configuration: ClusterConfiguration) -> KnownCluster {
        // The cluster's keys give full access, so only `--user` takes precedence over them.
        if user == nil, case let keys = Encryption(configuration), keys.login.hasKeys {
            return KnownCluster(configuration, keys)
        }
        var encryption = Encryption(
            configuration,
            as: credentials,
            guardsPasswords: guardsPasswords
        )
        if let ca, !encryption.login.hasKeys {
            encryption = Encryption(trusting: ca, as: credentials)
        }
        return KnownCluster(configuration, encryption)
    }
}

/// Options for connecting to a running cluster.
struct ClusterOptions: ParsableArguments {
    @OptionGroup var file: ConfigurationOptions

    @Option(
        name: .customLong("node"),
        help: """
            Address of any node's cluster port (HOST:PORT). Use instead of --config. Can be \
            repeated.
            """
    )
    var nodes: [NodeAddress] = []

    @OptionGroup var connection: ConnectionOptions

    var ca: String? { connection.ca }
    var credentials: (name: String, password: String)? { connection.credentials }

    func validate() throws {
        guard nodes.isEmpty || file.config == nil else {
            throw ValidationError("--node and --config cannot be combined")
        }
    }

    var encryptionForSeeds: Encryption {
        Encryption(trusting: ca, as: credentials, guardsPasswords: connection.guardsPasswords)
    }

    /// Returns the nodes of the configuration, without contacting them. With `--node`, asks those
    /// addresses for the members instead, and ends the process if none answers.
    func discover() async -> KnownCluster {
        guard nodes.isEmpty else {
            do {
                return try await KnownCluster(
                    seeds: nodes.map { ($0.host, $0.port) },
                    using: encryptionForSeeds
                )
            } catch {
                if error.cause == .role {
                    CommandFailure(
                        "nothing was done: this command needs the role operator, or --config FILE "
                            + "instead of --node, because only operators can list the nodes"
                    ).exit()
                }
                if error.isDenial { failForDenial(error) }
                fail(.unavailable("cannot connect to any --node address: \(error)"))
            }
        }
        return connection.cluster(of: load())
    }

    /// Does the same as `discover`, and ends the process if the nodes refuse this command.
    func connect() async -> KnownCluster {
        let cluster = await discover()
        await cluster.requireAccess()
        return cluster
    }

    /// Returns the settings for the client library. With `clients: both` they use TLS only if
    /// `--ca` is given: some nodes may not accept TLS yet, and the library has no fallback.
    func clientConfiguration() -> HoldfastClient.Configuration {
        let configuration = nodes.isEmpty ? load() : nil
        let seeds = configuration?.nodes.map { NodeAddress(host: $0.host, port: $0.clusterPort) }
        var settings = HoldfastClient.Configuration(seeds: seeds ?? nodes)
        settings.clusterID = configuration?.cluster.text
        settings.credentials = credentials.map { .init(user: $0.name, password: $0.password) }
        settings.allowsUnencryptedPassword = connection.insecure
        if settings.credentials == nil, let keys = configuration.map({ Encryption($0).login }),
            keys.hasKeys
        {
            settings.proveKeys = { keys.proof(after: $0) }
        }
        if let ca {
            settings.tls = .authority(file: ca)
        } else if let configuration, let transport = configuration.transport,
            configuration.nodes.contains(where: { transport.clients(of: $0) == .tls })
        {
            settings.tls = derivedTLS(configuration)
        }
        return settings
    }

    /// Returns the TLS settings that verify nodes by the cluster's keys. Without the keys, the
    /// operator's certificate may still be from an authority of the system.
    private func derivedTLS(_ configuration: ClusterConfiguration) -> HoldfastClient.TLS {
        let hasOwnCertificate = configuration.transport?.files != nil
        do {
            var tls = HoldfastClient.TLS.authority(
                pem: try Encryption.authorityPEM(of: configuration)
            )
            if hasOwnCertificate { tls.serverName = Encryption.internalName(of: configuration) }
            return tls
        } catch {
            if hasOwnCertificate { return .system }
            fail(.configuration("TLS cannot be used: \(error)"))
        }
    }

    func load() -> ClusterConfiguration {
        guard file.path != nil else {
            fail(
                .usage(
                    "no cluster specified: pass --config FILE or --node HOST:PORT, or set "
                        + "HOLDFAST_CONFIG"
                )
            )
        }
        return file.load()
    }
}

extension NodeAddress: ExpressibleByArgument {
    /// Parses `HOST:PORT`.
    public init?(argument: String) { self.init(argument) }
}

/// Returns the first line of a file. Ends the process if it is unreadable, public or empty.
func readPassword(_ path: String) -> String {
    do {
        let password = try FileText.privatePassword(path)
        guard password.isEmpty else { return password }
        fail(.usage("\(path) has no password: its first line is empty"))
    } catch {
        fail(.usage("\(path) cannot be used: \(error.reason)"))
    }
}
