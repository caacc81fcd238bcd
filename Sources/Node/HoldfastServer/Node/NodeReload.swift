// Reads the configuration, the keys and the certificates again, on SIGHUP. Each of the three that
// cannot be read keeps its previous value, and does not hold up the others.
//
// `gateway`, `limits` and `log-level` take effect at once. Requests take no further lock for that:
// each reactor has its own copy of the limits, and a session check gets the gateway's settings
// together with the node.

import ClusterConfig
import ClusterStatus
import Commands
import HoldfastWire
import HttpPort
import LogStore
import Logging
import NIOConcurrencyHelpers
import NIOPosix
import NodeBasics
import NodeCore
import NodeStorage
import Requests
import Secrets

/// Used by one task at a time.
final class NodeReload: Sendable {
    private let setup: SetupCheck
    private let context: NodeContext
    private let reactors: [Reactor]
    private let http: HttpServer
    /// The file as it was last read.
    private let latest: NIOLockedValueBox<ClusterConfiguration>

    private var logger: Logger { context.logger }
    private var options: NodeOptions { setup.options }

    init(_ setup: SetupCheck, _ context: NodeContext, _ reactors: [Reactor], _ http: HttpServer) {
        self.setup = setup
        self.context = context
        self.reactors = reactors
        self.http = http
        latest = NIOLockedValueBox(context.configuration)
        keepText()
    }

    private func keepText() {
        guard FileStatus(options.path)?.isRegular == true,
            let text = try? ClusterConfiguration.read(options.path)
        else { return }
        context.configurationText.withLockedValue { $0 = text }
    }

    /// May be slow if an external command supplies the keys.
    func run() async {
        // This fails only when the process ends.
        try? await NIOThreadPool.singleton.runIfActive { self.reload() }
    }

    /// Passes edited hosts to the links without a signal, until the task is cancelled.
    func watchHosts() async {
        var known: FileStatus?
        repeat {
            guard let file = FileStatus(options.path), file.isRegular, file != known else {
                continue
            }
            known = file
            // A reload or the next start reports an invalid file.
            guard let new = try? options.load(), new.cluster == context.configuration.cluster
            else { continue }
            context.members.recordEdit(new.nodes)
            // An editor, or Kubernetes, replaces the file and sends no signal.
        } while (try? await Task.sleep(for: .seconds(1))) != nil
    }

    /// Blocks the thread.
    func reload() {
        let isApplied = reloadConfiguration()
        let hasNewKeys = context.keys.reload(logger)
        let hasCertificates = context.reloadCertificates()
        let isSuccessful = isApplied && !context.keys.hasReloadFailed && hasCertificates
        context.reloadStatus.withLockedValue { status in
            status.isSuccessful = isSuccessful
            if isSuccessful { status.succeededAt = NodeContext.unixSeconds }
        }
        logger.warnOfSetup(checkSetup)
        guard hasNewKeys else { return }
        context.reportKeys()
        context.disk.startCleaning()
        context.snapshots.reseal()
    }

    /// Finds the warnings about the settings in force. Blocks the thread.
    func checkSetup(_ found: inout [SetupWarning]) {
        var running = context.configuration
        (running.gateway, running.limits, running.nodes) = latest.withLockedValue {
            ($0.gateway, $0.limits, $0.nodes)
        }
        setup.run(running, &found)
    }

    /// Warns of the files that would fail the next start. Blocks the thread.
    func checkFiles(_ found: inout [SetupWarning]) {
        setup.checkFiles(of: context.configuration, latest: latest.withLockedValue(\.self), &found)
    }

    private func reloadConfiguration() -> Bool {
        let new: ClusterConfiguration
        do throws(ConfigurationError) {
            // Opening a pipe would wait for a writer.
            guard FileStatus(options.path)?.isPipe != true else {
                throw ConfigurationError(file: options.path, problem: "is a pipe")
            }
            new = try ClusterConfiguration(path: options.path)
        } catch {
            logger.error(
                "cannot read the configuration again; the previous one stays in use",
                metadata: ["reason": "\(error)"]
            )
            return false
        }
        keepText()
        let old = latest.withLockedValue { exchange(&$0, with: new) }
        var changed = new.differences(from: old, for: context.localNode.name).filter(Self.isLive)
        // The lower of the two levels holds for the report.
        LogOutput.level = min(options.level(in: old), options.level(in: new))
        defer { LogOutput.level = options.level(in: new) }
        if options.logLevel != nil, changed.contains("log-level") {
            changed.removeAll { $0 == "log-level" }
            logger.notice("'log-level' has changed, but --log-level overrides it")
        }
        http.apply(new.gateway, connectionsMax: new.limits.httpConnectionsMax)
        if new.limits != old.limits { apply(new.limits.inForce) }
        logger.notice(
            "the configuration was read again",
            metadata: ["applied": "\(changed.isEmpty ? "nothing" : changed.joined(separator: ","))"]
        )
        reportPending(in: new)
        return true
    }

    /// The nodes of the file as it was last read.
    var nodes: [NodeConfiguration] { latest.withLockedValue(\.nodes) }

    /// The settings in force, by key. One that needs a restart has its value from the startup.
    var settings: [String: String] {
        let name = context.localNode.name
        let new = latest.withLockedValue { $0 }.shownSettings(for: name)
        return context.configuration.shownSettings(for: name)
            .merging(new.filter { Self.isLive($0.key) }) { $1 }
    }

    private static func isLive(_ key: String) -> Bool {
        // A running node does not use the last two.
        key == "log-level" || key.hasPrefix("gateway.") || key.hasPrefix("limits.")
            || key == "replicas" || key.utf8.reversed().starts(with: "].zone".utf8.reversed())
    }

    /// Whether the key belongs to another node that was added, removed or replaced. `holdfast
    /// members` makes such a change, and no restart is needed.
    private func isMembershipChange(_ key: String, to new: ClusterConfiguration) -> Bool {
        let old = context.configuration
        return (new.nodes + old.nodes).contains { node in
            let prefix = "nodes[\(node.name)]"
            let isReplaced =
                node.name != context.localNode.name
                && new.node(named: node.name)?.id != old.node(named: node.name)?.id
            return key == prefix || isReplaced && key.hasPrefix(prefix)
        }
    }

    private func apply(_ limits: ServerLimits) {
        context.limits = limits
        reactors.execute { $0.apply($0.node.limits) }
    }

    /// Reports the settings that differ from those at startup, and were not applied.
    private func reportPending(in new: ClusterConfiguration) {
        let name = context.localNode.name
        let pending = new.differences(from: context.configuration, for: name)
            .filter { !Self.isLive($0) && !isMembershipChange($0, to: new) }
        context.reloadStatus.withLockedValue { $0.pending = pending }
        let identity = ["cluster-id", "groups", "nodes[\(name)].id"]
        let (fixed, others) = (
            pending.filter(identity.contains), pending.filter { !identity.contains($0) }
        )
        if !others.isEmpty {
            logger.warning(
                "these settings have changed, but need a restart",
                metadata: ["settings": "\(others.joined(separator: ","))"]
            )
        }
        guard !fixed.isEmpty else { return }
        logger.error(
            "these settings cannot change for this node's data: a restart with them would fail",
            metadata: ["settings": "\(fixed.joined(separator: ","))"]
        )
    }
}

extension Reactor {
    /// Applies new limits, to open connections too. Connections beyond a lower `clientsMax` stay.
    func apply(_ limits: ServerLimits) {
        self.limits = limits
        core.limitMemory(to: limits.memoryBytesMax)
        view.use(limits.reader)
        view.expireSlack = limits.expireSlack
        for connection in connections.values {
            connection.parser.limits = limits.forParser
            connection.pipeline.bounds = limits.forPipeline
        }
    }
}

extension ServerLimits {
    var reader: RequestReader {
        RequestReader(secrets: SystemSecrets(), bounds: RequestBounds(valueBytesMax: valueBytesMax))
    }

    var forPipeline: RequestPipeline.Bounds {
        .init(requestsMax: requestsPerClientMax, replyBytesMax: Limits.unsentReplyBytesMax)
    }

    /// The margin lets the reader, whose error names the setting, refuse most long values.
    var forParser: RequestLimits { RequestLimits(argumentBytesMax: valueBytesMax + 1_024) }
}
