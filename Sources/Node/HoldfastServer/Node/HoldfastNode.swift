// Starts and stops a node. The order of the steps matters.
//
// Startup checks everything in steps 1 to 3 before it changes data or contacts another node:
//
//     1. Check the configuration, read the keys, and check the rights to the directory.
//     2. Bind the ports, and start serving HTTP.
//     3. Wait for free disk space, and check that the directory belongs to this node, and
//        that the defaults do its data no harm.
//     4. Recover the groups from the directory (`NodeRecovery`), and report fatal entries.
//     5. Start the reactors (one per event loop), and accept clients and peers.
//
// Shutdown:
//
//     1. Report that the node is not ready, serve for `timing.drain`, and transfer its leaderships.
//     2. Stop accepting proxies, clients and peers.
//     3. Answer the running requests, and close the connections.
//     4. Stop the reactors, finish the queued writes, and close the log.

import ClusterConfig
import ClusterStatus
import HttpPort
import LogStore
package import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
package import NodeBasics
import NodeCore
import NodeStorage
import PeerWire
import Replica
import Requests
import Sealing
import ServiceLifecycle
import Transport

package struct HoldfastNode: Service {
    private let context: NodeContext
    private let reactors: [Reactor]
    private let listeners: [any Channel]
    private let http: HttpServer
    private let manager: ServiceManager
    private let reloader: NodeReload

    /// Runs all steps of startup.
    package static func start(
        _ options: NodeOptions,
        manager: ServiceManager,
        logger: Logger
    ) async throws(FatalReason) -> HoldfastNode {
        FailedSync.makeFatal()
        let configuration = try options.load()
        LogOutput.level = options.level(in: configuration)
        let localNode = try options.localNode(in: configuration, logger)
        // Raises the limit of open files.
        _ = OpenFiles.process
        try options.requireTLS(at: localNode, in: configuration)
        let directory = try options.directory(of: localNode)
        logger.notice("using the data directory", metadata: ["directory": "\(directory)"])
        manager.starting("reading the keys")
        let keys = try NodeKeys.read(configuration.atRest)
        let encryption = try Encryption(
            of: localNode,
            in: configuration,
            atRest: keys.keys.ring,
            logger
        )
        try DirectoryAccess(directory).require()
        var ports = try await Ports.bind(localNode, logger) {
            manager.starting("waiting until the host name has an address of this machine")
        }
        let setup = SetupCheck(options, localNode, directory, keys, encryption, ports)
        logger.warnOfSetup { setup.run(configuration, &$0) }
        let http = HttpServer(
            gateway: configuration.gateway,
            connectionsMax: configuration.limits.httpConnectionsMax,
            fitting: { OpenFiles.process.httpConnectionsMax(besideClients: $0) },
            logger
        )
        let reactorCount =
            configuration.reactors ?? min(HostLimits().cores, Limits.defaultReactorsMax)
        // They end with the process, because HTTP requests may be running until then.
        let loops = MultiThreadedEventLoopGroup(numberOfThreads: reactorCount)
        if localNode.httpPort != nil { try await http.listen(&ports, encryption, on: loops) }
        let space = DiskSpace(directory: directory, marks: configuration.space, logger: logger)
        await space.waitForSpace { manager.starting("waiting for free disk space") }
        do {
            let recovered = try recover(setup, configuration, space, manager, logger)
            let node = NodeContext(
                recovered,
                configuration,
                localNode,
                reactorCount: reactorCount,
                encryption,
                space,
                logger
            )
            let reactors = loops.makeIterator().enumerated().map {
                Reactor(index: $0, loop: $1, node: node, replicas: recovered.replicas)
            }
            return try await startServing(reactors, setup, ports, loops, http, manager)
        } catch {
            http.close()
            ports.close()
            throw error
        }
    }

    /// Runs step 4 of startup, after the last check of step 3.
    private static func recover(
        _ setup: SetupCheck,
        _ configuration: ClusterConfiguration,
        _ space: DiskSpace,
        _ manager: ServiceManager,
        _ logger: Logger
    ) throws(FatalReason) -> RecoveredNode {
        let defaults = DefaultsCheck(configuration, setup.node, space.directory)
        try defaults.checkData(setup.keys.keys, isStarting: true) {
            manager.starting("checking the data")
        }
        var recovery = NodeRecovery(
            configuration: configuration,
            localNode: setup.node,
            first: setup.options.firstStart(of: setup.node),
            space: space,
            keys: setup.keys
        )
        recovery.starting = { manager.starting($0) }
        let limit = configuration.limits.inForce.memoryBytesMax
        let memory = NIOLockedValueBox(MemoryWatch())
        recovery.checkMemory = { memory.withLockedValue { $0.check(limit: limit, logger) } }
        var recovered = try recovery.open(space.directory, logger)
        try defaults.recordStart()
        DeathReport(skips: recovery.skips(in: space.directory), logger: logger).run(on: &recovered)
        space.faults.set(.applyRecord, recovered.replicas[0].onApply == nil)
        return recovered
    }

    /// Runs step 5 of startup.
    private static func startServing(
        _ reactors: [Reactor],
        _ setup: SetupCheck,
        _ ports: Ports,
        _ loops: MultiThreadedEventLoopGroup,
        _ http: HttpServer,
        _ manager: ServiceManager
    ) async throws(FatalReason) -> HoldfastNode {
        let context = reactors[0].node
        let (localNode, encryption, logger) = (setup.node, setup.encryption, context.logger)
        reactors.execute { $0.start(with: reactors) }
        // The first reactor publishes who may do what. This fails only if the loop has shut down.
        try? await reactors[0].loop.submit {}.get()
        let listeners = try await ports.listen(
            loops,
            encryption,
            cluster: { ClientHandler(reactor: reactors.owner(of: $0), port: .cluster) },
            standalone: { ClientHandler(reactor: reactors.owner(of: $0), port: .standalone) },
            peer: { PeerHandler(reactor: reactors.owner(of: $0), openedBy: .peer) },
            sentinel: (reactors[0].loop, { _ in SentinelHandler(reactor: reactors[0]) })
        )
        logger.notice(
            "listening",
            metadata: [
                "node": "\(localNode.name)", "cluster-port": "\(localNode.clusterPort)",
                "standalone-port": "\(localNode.standalonePort)",
                "peer-port": "\(localNode.peerPort)",
                "http-port": "\(localNode.httpPort.map(String.init) ?? "none")",
                "sentinel-port": "\(localNode.sentinelPort.map(String.init) ?? "none")",
            ]
        )
        if context.admissions.origin == .joining {
            logger.notice(
                "this node waits for 'holdfast members add' or 'holdfast members replace'"
            )
        }
        http.stage = .running(ObservedNode(context, LocalClient(reactors)))
        let reloader = NodeReload(setup, context, reactors, http)
        context.diagnosis.withLockedValue { $0 = Diagnosis(reloader: reloader, http: http) }
        return HoldfastNode(
            context: context,
            reactors: reactors,
            listeners: listeners,
            http: http,
            manager: manager,
            reloader: reloader
        )
    }

    // MARK: Running and stopping

    /// Reloads the configuration, the keys and the certificates.
    package func reload() async {
        manager.reloading()
        await reloader.run()
        manager.ready(context.statusLine)
    }

    /// Serves until the service group shuts down.
    package func run() async throws {
        // Not earlier: only now does SIGTERM stop the node in order.
        manager.ready(context.statusLine)
        let watch = Task { [context, reactors, manager, reloader] in
            async let hosts: Void = reloader.watchHosts()
            async let service: Void = ServiceWatch(context, manager).run()
            async let joiners: Void = JoinerWatch(context: context, reactor: reactors[0]).run()
            async let certificates: Void = CertificateWatch(context: context).run()
            async let users: Void = UserWatch(context: context, reactors: reactors).run()
            async let history: Void = context.recordHistory()
            async let links: Void = LinkTest(context: context).run()
            async let scrub: Void = DiskScrub(context: context, reactors: reactors).run()
            await RemovalWatch(context: context, reactors: reactors).run()
            _ = await (hosts, service, joiners, certificates, users, history, links, scrub)
        }
        let reporter = Task { [context, reactors] in
            await EventReporter(context: context, reactors: reactors).run()
        }
        // Throws if the task is cancelled, which also stops the node.
        try? await gracefulShutdown()
        await drain()
        watch.cancel()
        reporter.cancel()
        await stop(watch, reporter)
    }

    /// Reports that the node is not ready, and serves until balancers have had time to notice.
    private func drain() async {
        let timing = context.configuration.timing
        context.board.isStopping = true
        http.stop()
        manager.stopping(
            within: timing.drain + timing.handover + timing.diskStop + Limits.stopMarginMilliseconds
        )
        guard timing.drain > 0 else { return }
        context.logger.notice(
            "stopping: not ready, but still serving",
            metadata: ["for-ms": "\(timing.drain)"]
        )
        // No balancer reports that it has noticed. A cancelled task stops the node at once.
        try? await Task.sleep(for: .milliseconds(timing.drain))
    }

    private func stop(_ watch: Task<Void, Never>, _ reporter: Task<Void, Never>) async {
        context.logger.notice("stopping: transferring leadership")
        await reporter.value
        let events = EventReporter(context: context, reactors: reactors)
        await events.sendRemaining()
        await waitForReactors(milliseconds: context.configuration.timing.handover) {
            $0.core.drain() == 0 || $0.node.members.members.count <= 1
        }
        // Close the port so that proxies fail over immediately. A 503 would reach their users.
        http.close()
        for listener in listeners { listener.close(promise: nil) }
        // Answer the running requests, including forwarded ones, and close their connections.
        await waitForReactors(milliseconds: 1_000) { $0.finishConnections() == 0 }
        // Clients may have been refused during the transfer.
        await events.sendRemaining()
        // Wait for the cancelled watchers: they must not use a stopped reactor.
        await watch.value
        for reactor in reactors {
            let stopped = reactor.loop.submit { reactor.stop() }
            do { try await stopped.get() } catch {
                fatal(.bug("a reactor did not stop: \(error)"))
            }
        }
        do {
            try await closeDisk()
        } catch {
            fatal(.disk("closing the log or its threads failed: \(error)"))
        }
        context.logger.notice("stopped")
    }

    /// Closes the disk and snapshot threads. This needs its own timeout, because the reactor that
    /// watches for disk stalls has stopped.
    private func closeDisk() async throws {
        let timeout = context.configuration.timing.diskStop
        let watchdog = reactors[0].loop.scheduleTask(in: .milliseconds(Int64(timeout))) {
            fatal(DiskWatch.fatalReason(after: timeout))
        }
        try await context.snapshots.close()
        context.copies.store()
        try await context.disk.close()
        watchdog.cancel()
    }

    /// Runs `step` on all reactors each tick, until it returns `true` on all, or time is up.
    private func waitForReactors(milliseconds: Int, _ step: @escaping @Sendable (Reactor) -> Bool)
        async
    {
        let tick = context.configuration.timing.tick
        for _ in 0..<max(1, milliseconds / tick) {
            var isDone = true
            for reactor in reactors {
                // A loop that accepts no more tasks leads nothing, and runs no requests.
                let result = try? await reactor.loop.submit { step(reactor) }.get()
                if result == false { isDone = false }
            }
            if isDone { return }
            // Poll until the other nodes have taken over, or the requests are answered.
            try? await Task.sleep(for: .milliseconds(tick))
        }
    }
}
