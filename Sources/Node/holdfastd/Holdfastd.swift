// Starts a node: parses the arguments, reads the configuration and handles signals.
// `HoldfastServer` does everything else.

import ArgumentParser
import ClusterConfig
import HoldfastServer
import Logging
import NodeBasics
import ServiceLifecycle
import UnixSignals

@main
struct Holdfastd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfastd",
        abstract: "Runs one node of a Holdfast cluster.",
        discussion: """
            On SIGTERM or SIGINT the node hands leadership to other nodes, completes requests in \
            progress and exits. On SIGHUP it reads the keys and certificates again, and applies \
            'gateway', 'limits' and 'log-level' of the configuration.

            Exit codes: 0 stopped as requested, 64 wrong arguments, 65 damaged data, 69 a port is \
            in use or the host is another machine, 70 a safety rule was broken, 73 the data \
            directory is another node's, user's or version's, or in use, 74 the disk failed, 76 \
            this node's state differs from that of the other nodes, 78 an error in the \
            configuration.
            """,
        version: Release.version
    )

    @Option(
        help: """
            The cluster's configuration file. Default: $HOLDFAST_CONFIG, or \
            /etc/holdfast/holdfast.yaml.
            """,
        completion: .file()
    )
    var config: String?

    @Option(
        help: """
            The name of this node in the configuration. Default: $HOLDFAST_NODE, or the only node, \
            or the node with this machine's name, or the node whose host is this machine.
            """
    )
    var node: String?

    @Option(
        help: "The absolute path of the data directory. Default: the node's 'data'.",
        completion: .directory
    )
    var data: String?

    @Flag(
        help: """
            Join a running cluster, which 'holdfast members add' will add this node to, as 'join: \
            true' in the node's configuration does. Has no effect unless the data directory is new.
            """
    )
    var join = false

    @Flag(
        help: """
            Allow connections without TLS beyond loopback, and while there are no users, serve \
            everyone who reaches a port.
            """
    )
    var insecure = false

    @Flag(
        help: """
            Check the configuration, the keys, the certificates, the ports and the data directory, \
            change nothing, and exit: with 0, or the code of a start. The node may be running.
            """
    )
    var check = false

    @Option(
        help: """
            The lowest log level: trace, debug, info, notice, warning, error or critical. Default: \
            'log-level' of the configuration, or info.
            """
    )
    var logLevel: String?

    /// For `holdfast dev`.
    @Flag(help: .private)
    var stopWithInput = false

    func run() async throws {
        CoreFiles.excludeMemory()
        if stopWithInput { ParentWatch.start() }
        let level = logLevel.flatMap { Logger.Level(rawValue: $0) }
        LogOutput.bootstrap(level ?? .info)
        if let logLevel, level == nil {
            fatal(.usage("--log-level \(logLevel) is not one of \(levels)"))
        }
        let logger = Logger(label: "holdfastd")
        _ = Platform.ofThisProcess
        let manager = ServiceManager.takeFromEnvironment(logger)
        let options = NodeOptions(
            config: config,
            node: node,
            data: data,
            joins: join,
            isInsecure: insecure,
            logLevel: level
        )
        guard !check else { return try await runCheck(options, logger) }
        endStartupOnSignals()
        // Trap SIGHUP before startup, which may be slow: otherwise the signal would kill the
        // process.
        let hangups = await UnixSignalsSequence(trapping: .sighup)
        let service: HoldfastNode
        do {
            service = try await HoldfastNode.start(options, manager: manager, logger: logger)
        } catch {
            fatal(error)
        }
        let group = ServiceGroup(
            services: [service, Reload(node: service, hangups: hangups)],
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

    private func runCheck(_ options: NodeOptions, _ logger: Logger) async throws {
        var logger = logger
        logger.logLevel = max(logger.logLevel, .warning)
        do {
            let lines = try await StartCheck(options, logger: logger).run()
            LogOutput.standardError.flush()
            for line in lines { print(line) }
        } catch {
            fatal(error)
        }
    }

    private var levels: String {
        Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
    }
}

/// Reloads the configuration, the keys and the certificates on SIGHUP.
private struct Reload: Service {
    let node: HoldfastNode
    let hangups: UnixSignalsSequence

    func run() async throws {
        for await _ in hangups.cancelOnGracefulShutdown() { await node.reload() }
    }
}
