// Implements `holdfast dev`: a cluster on this machine, for development and for tests.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin
import HoldfastProxy
import NodeBasics
import Sealing
import Synchronization
import TextFiles
import Transport
import UnixSignals

struct Dev: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Runs a cluster on this machine until Ctrl-C, or while a command runs.",
        discussion: """
            Prints how to connect when the cluster is ready. A node that is killed is started \
            again after five seconds, so you can watch a failover.

            A command after '--', such as your tests, gets HOLDFAST_REDIS_URL, HOLDFAST_HTTP_URL, \
            HOLDFAST_NODES, HOLDFAST_SENTINELS and HOLDFAST_CONFIG. Its exit code becomes that of \
            'dev'.

            Exit codes: 0 stopped as requested, 64 wrong arguments, 69 a port is in use or the \
            cluster did not become ready, 73 the directory is in use, 74 it cannot be written, 127 \
            the command cannot be started; or the exit code of a node that failed.
            """
    )

    @OptionGroup var cluster: DevDirectory.Options

    @Option(
        help: "A directory that keeps the data for the next run. Without it, the data is deleted.",
        completion: .directory
    )
    var data: String?

    @Option(
        help: "A file for 'holdfast apply', applied when the cluster is ready.",
        completion: .file()
    )
    var apply: String?

    @Flag(
        help: """
            Also run 'holdfast proxy' at 127.0.0.1:6379, or at any free port with --port 0. \
            HOLDFAST_REDIS_URL then names it.
            """
    )
    var proxy = false

    @Option(
        help: "Another port for the proxy. This and --others imply --proxy."
    )
    var listen: UInt16?

    @OptionGroup var others: OthersOptions

    var proxyAddress: ListenAddress? {
        guard proxy || others.url != nil || listen != nil else { return nil }
        return .loopback(host: "127.0.0.1", port: Int(listen ?? (cluster.port == 0 ? 0 : 6379)))
    }

    @Flag(help: "Print one JSON object instead of text, when the cluster is ready.")
    var json = false

    @Argument(parsing: .postTerminator, help: "A command to run while the cluster is up.")
    var command: [String] = []

    func validate() throws {
        if let proxyAddress { try others.check(against: proxyAddress) }
        guard others.server.passwordFile == nil else {
            throw ValidationError(
                "with --others-password-file, every process of this machine would be logged in. "
                    + "Let the application log in itself"
            )
        }
        guard data != "" else { throw ValidationError("--data is empty") }
        // Otherwise an empty variable would make a CI job run forever.
        guard !command.isEmpty || CommandLine.arguments.last != "--" else {
            throw ValidationError("no command follows '--'")
        }
    }

    func run() async throws {
        let file = try apply.map(SettingsFile.init)
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm, .sighup)
        let received = ReceivedSignals()
        let handler = Task {
            for await signal in signals { received.all.withLock { $0.append(signal.rawValue) } }
        }
        defer { handler.cancel() }
        let directory = try DevDirectory(data.map(absolutePath), cluster)
        var run = DevRun(self, directory, received)
        run.file = file
        let code = try await run.untilStopped()
        if code != 0 { throw ExitCode(code) }
    }
}

private final class ReceivedSignals: Sendable {
    let all = Mutex<[CInt]>([])

    func take() -> CInt? { all.withLock { $0.isEmpty ? nil : $0.removeFirst() } }
}

/// Watches the nodes and the command, by polling.
private struct DevRun {
    private static let pollInterval = Duration.milliseconds(50)
    /// Enough for a slow machine, and for reading kept data.
    private static let readyTimeout = Duration.seconds(120)
    private static let restartDelay = Duration.seconds(5)

    var file: SettingsFile?
    private let options: Dev
    private let directory: DevDirectory
    private let nodes: DevNodes
    private let signals: ReceivedSignals
    private var proxy: ProxyServer?
    private var restarts: [(node: NodeConfiguration, at: ContinuousClock.Instant)] = []

    init(_ options: Dev, _ directory: DevDirectory, _ signals: ReceivedSignals) {
        self.options = options
        self.directory = directory
        self.signals = signals
        nodes = DevNodes(directory, isInsecure: options.cluster.insecure)
    }

    /// Returns the exit code, after the nodes have ended and temporary files are gone.
    mutating func untilStopped() async throws -> CInt {
        let outcome: Result<CInt, any Error>
        do {
            outcome = .success(try await run())
        } catch {
            outcome = .failure(error)
        }
        await proxy?.stop()
        nodes.stop()
        try directory.removeIfTemporary()
        return try outcome.get()
    }

    private mutating func run() async throws -> CInt {
        for node in directory.configuration.nodes { try nodes.start(node) }
        if let code = await waitUntilReady() { return code }
        _ = try await file?.apply(to: KnownCluster(directory.configuration)) {
            reportError($0.text)
        }
        var addresses = DevAddresses(directory: directory, pids: nodes.pids)
        if let address = options.proxyAddress {
            addresses.proxy = try await startProxy(at: address).description
        }
        if options.cluster.insecure {
            reportError("warning: everyone who reaches the ports can read and end all sessions")
        }
        guard options.command.isEmpty else { return try await runCommand(addresses) }
        printOutput(options.json ? [addresses.json.encoded] : addresses.lines)
        while signals.take() == nil {
            if let code = try restartKilledNodes() { return code }
            await pause()
        }
        return 0
    }

    private mutating func startProxy(at address: ListenAddress) async throws -> ListenAddress {
        let configuration = directory.configuration
        let server = ProxyServer(
            nodes: configuration.nodes,
            cluster: configuration.cluster.text,
            ProxyAccess(Encryption(configuration), login: nil, others: try options.others.read())
        ) { reportError("proxy: \($0)") }
        proxy = server
        return try await server.serveClients(at: address)
    }

    /// Returns an exit code if the cluster does not become ready.
    private func waitUntilReady() async -> CInt? {
        let started = ContinuousClock.now
        let cluster = KnownCluster(directory.configuration)
        var nextReport = Duration.seconds(3)
        while true {
            // A command that never ran has not succeeded.
            if let signal = signals.take() { return options.command.isEmpty ? 0 : 128 + signal }
            if let (node, status) = nodes.reap().first { return reportFailure(of: node, status) }
            guard let reason = await ClusterStatus.fetch(cluster).notReadyReasons.first else {
                return nil
            }
            guard .now < started + Self.readyTimeout else {
                reportError("the cluster is not ready after \(Self.readyTimeout): \(reason)")
                return 69
            }
            if .now >= started + nextReport {
                reportError("starting: \(reason)")
                nextReport += .seconds(10)
            }
            await pause()
        }
    }

    private mutating func runCommand(_ addresses: DevAddresses) async throws(FatalReason) -> CInt {
        if options.json { printOutput(addresses.json.encoded) }
        let pid: CInt
        do {
            pid = try Spawn.inForeground(options.command, environment: addresses.environment)
        } catch {
            reportError("\(options.command[0]) cannot be started: \(error.reason)")
            return 127
        }
        var nodeFailure: CInt?
        while true {
            if let status = CommandExitStatus(reaping: pid) {
                return nodeFailure ?? status.shellCode
            }
            // The command decides when to end: it may need the cluster to clean up. A terminal
            // sends it SIGINT too, and a second one makes many programs skip their cleanup.
            if let signal = signals.take(), signal != SIGINT || !isInTerminalForeground {
                kill(pid, signal)
            }
            if nodeFailure == nil, let code = try restartKilledNodes() {
                nodeFailure = code
                kill(pid, SIGTERM)
            }
            await pause()
        }
    }

    private var isInTerminalForeground: Bool {
        [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO].contains { tcgetpgrp($0) == getpgrp() }
    }

    /// Returns an exit code if a node has failed by itself: a restart would not help.
    private mutating func restartKilledNodes() throws(FatalReason) -> CInt? {
        for (node, status) in nodes.reap() {
            guard [.exitCode(0), .signal(SIGKILL), .signal(SIGTERM)].contains(status) else {
                return reportFailure(of: node, status)
            }
            reportError("\(node.name) ended with \(status); it starts again in five seconds")
            restarts.append((node, .now + Self.restartDelay))
        }
        while let (node, time) = restarts.first, time <= .now {
            restarts.removeFirst()
            try nodes.start(node)
            reportError("\(node.name) runs again, as process \(nodes.pids[node.name] ?? 0)")
        }
        return nil
    }

    private func reportFailure(of node: NodeConfiguration, _ status: CommandExitStatus) -> CInt {
        reportError("\(node.name) ended with \(status): \(nodes.lastLine(of: node))")
        return status == .exitCode(0) ? 69 : status.shellCode
    }

    private func pause() async {
        // One loop watches children, signals and readiness, so it polls. It is never cancelled.
        try? await Task.sleep(for: Self.pollInterval)
    }
}
