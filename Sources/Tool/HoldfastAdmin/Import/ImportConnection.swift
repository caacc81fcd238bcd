// Connects an import or export to a Redis server or to a node's standalone port, and explains their
// errors.

import ClusterConfig
import ClusterStatus
import HoldfastTLS
import HoldfastWire
import NIOCore
import NIOPosix

typealias Words = [[UInt8]]

/// Returns the arguments of a command that begins with these words.
func words(_ text: String, _ more: Words = []) -> Words {
    text.utf8.split(separator: UInt8(ascii: " ")).map(Array.init) + more
}

struct ImportConnection: Sendable {
    private let connection: RESPConnection
    let name: String
    private var isSource = false

    /// Longer than a node waits for a leader and a commit, by default.
    private static let timeout = Duration.seconds(30)

    /// Connects and logs in to a server.
    init(to url: RedisURL, tls: SourceTLS) async throws(ProbeError) {
        (name, isSource) = ("the \(tls.side) \(url.address)", true)
        do {
            let context = url.usesTLS ? try tls.context() : nil
            let channel = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(host: url.host, port: url.port)
                .flatMapThrowing { channel in
                    let pipeline = channel.pipeline.syncOperations
                    if let context {
                        try pipeline.addTLSClient(context, host: tls.name ?? url.host)
                    }
                    try pipeline.addHandler(RequestHandler())
                    return channel
                }
            connection = RESPConnection(channel, to: url.address, timeout: Self.timeout)
            _ = try await connection.handler.get()
        } catch {
            throw ProbeError("\(name): \((error as? TLSProblem)?.description ?? "not reachable")")
        }
        do {
            // Any reply shows that TLS works.
            _ = try await send([words("DBSIZE")])
        } catch {
            let advice =
                !url.usesTLS
                ? "If the port has TLS, use rediss://"
                : error.cause == .distrust
                    ? "--\(tls.side)-ca sets the authority, and --\(tls.side)-name the name"
                    : tls.advice
            throw ProbeError("\(error). \(advice)")
        }
        if let password = url.password {
            try await require(words("AUTH", (url.user.map { [$0] } ?? []) + [password]))
        }
        if url.database != 0 { try await require(words("SELECT \(url.database)")) }
    }

    /// Connects and logs in to a node.
    init(to node: NodeConfiguration, of cluster: KnownCluster, database: Int, application: String?)
        async throws(ProbeError)
    {
        name = "node \(node.name)"
        try await cluster.identify(node)
        var standalone = node
        standalone.clusterPort = node.standalonePort
        connection = cluster.connect(to: standalone, timeout: Self.timeout)
        do {
            // A command on keys waits until the node knows whether it needs a login.
            _ = try await connection.send(["TYPE", ""])
        } catch {
            throw ProbeError("the standalone port of \(name): \(error)", cause: error.cause)
        }
        if let application { try await require(words("HELLO 2 APP") + [Array(application.utf8)]) }
        try await require(words("SELECT \(database)"))
    }

    func send(_ commands: [Words]) async throws(ProbeError) -> [RESPValue] {
        do {
            return try await connection.send(batch: commands)
        } catch {
            throw ProbeError("\(name): \(error)", cause: error.cause)
        }
    }

    private func require(_ command: Words) async throws(ProbeError) {
        if let error = try await send([command])[0].asError { throw refusal(error) }
    }

    func refusal(_ error: ErrorReply) -> ProbeError {
        ProbeError("\(name) replied: \(isSource ? Self.explain(error) : error.text)")
    }

    /// Replaces the text of a source's error, which may quote a key or the password.
    static func explain(_ error: ErrorReply) -> String {
        switch error.code {
        case "NOAUTH", "WRONGPASS":
            "\(error.code); check the user and the password's file (see --help)"
        case "NOPERM":
            "NOPERM; its user needs +@read and +select, and access to all keys of --match. An "
                + "export also needs +@write and +@transaction"
        case "OOM": "OOM; raise its maxmemory"
        case "MISCONF", "NOREPLICAS", "READONLY": "\(error.code); it accepts no writes now"
        case "DENIED": "DENIED; it is in protected mode, so give it a password"
        case "LOADING", "BUSY", "MASTERDOWN", "CLUSTERDOWN":
            "\(error.code); wait until it serves its keys again"
        case "MOVED", "ASK", "TRYAGAIN":
            "\(error.code); slots of the Redis Cluster are moving, or its user needs +info"
        case "ERR" where error.isTooManyClients: ErrorReply.tooManyClients.text
        case "ERR" where error.isUnknownCommand:
            "ERR unknown command; name a Redis server, not a Sentinel or a proxy"
        default:
            "an error; check that it has this database (a Redis Cluster has only 0), and whether "
                + "it needs a password"
        }
    }

    func close() { connection.close() }
}
