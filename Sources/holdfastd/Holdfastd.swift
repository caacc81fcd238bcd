// Starts a node: parses the arguments, reads the configuration and handles signals.
// `HoldfastServer` does everything else.

import ArgumentParser
import ClusterConfig
import HoldfastServer
import LogStore
import Logging
import ServiceLifecycle
import UnixSignals

@main
struct Holdfastd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfastd",
        abstract: "Runs one node of a Holdfast cluster.",
        discussion: """
            On SIGTERM or SIGINT the node hands leadership to other nodes, completes requests in \
            progress and exits. On SIGHUP it reads the keys for data at rest again.

            Exit codes: 0 stopped as requested, 64 wrong arguments, 65 damaged data, 69 a port is \
            in use or the host is another machine, 70 a safety rule was broken, 73 the data \
            directory is another node's, another version's or in use, 74 the disk failed, 76 this \
            node's state differs from that of the other nodes, 78 an error in the configuration.
            """,
        version: Release.version
    )

    @Option(help: "The cluster's configuration file.")
    var config: String

    @Option(help: "The name of this node in the configuration.")
    var node: String

    @Option(help: "The data directory. Default: the node's 'data', or .holdfast/NODE.")
    var data: String?

    @Flag(
        help: """
            Join a running cluster, which 'holdfast members add' will add this node to. Has no \
            effect unless the data directory is new.
            """
    )
    var join = false

    @Option(help: "The lowest log level: trace, debug, info, notice, warning, error or critical.")
    var logLevel = "info"

    /// For `holdfast dev`.
    @Flag(help: .private)
    var stopWithInput = false

    func run() async throws {
        CoreFiles.excludeMemory()
        if stopWithInput { ParentWatch.start() }
        guard let level = Logger.Level(rawValue: logLevel) else {
            fatal(.usage("--log-level \(logLevel) is not one of \(levels)"))
        }
        LogOutput.bootstrap(level)
        let logger = Logger(label: "holdfastd")
        let cluster: ClusterConfiguration
        do {
            cluster = try ClusterConfiguration(path: config)
        } catch {
            fatal(.configuration("\(error)"))
        }
        // Trap SIGHUP before startup, which may be slow: otherwise the signal would kill the
        // process.
        let hangups = await UnixSignalsSequence(trapping: .sighup)
        let service: HoldfastNode
        do {
            service = try await HoldfastNode.start(
                cluster,
                node: node,
                dataDirectory: data,
                first: join ? .join : .bootstrap,
                logger: logger
            )
        } catch .reason(let reason) {
            fatal(reason)
        }
        let group = ServiceGroup(
            services: [service, KeyReload(node: service, hangups: hangups)],
            gracefulShutdownSignals: [.sigterm, .sigint],
            logger: logger
        )
        do {
            try await group.run()
        } catch {
            fatal(.bug("the node's services ended: \(error)"))
        }
        // Lines that cannot be written in time are lost; the exit code stays the same.
        LogOutput.standardError.flush()
    }

    private var levels: String {
        Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
    }
}

/// Reloads the keys on SIGHUP, after the operator has changed them.
private struct KeyReload: Service {
    let node: HoldfastNode
    let hangups: UnixSignalsSequence

    func run() async throws {
        for await _ in hangups.cancelOnGracefulShutdown() { await node.reloadKeys() }
    }
}
