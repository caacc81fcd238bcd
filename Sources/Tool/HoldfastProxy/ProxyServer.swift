// Runs a `Proxy` on one event loop: its listeners, its connections to the nodes, and its ticks.

package import ClusterConfig
package import Commands
import NIOCore
import NIOPosix
package import NodeBasics
package import ProxyCore
import RaftCore
import Secrets
package import Transport

/// How a proxy reaches the nodes. It can be replaced while the proxy runs.
package struct ProxyAccess: Sendable {
    package let encryption: Encryption
    package let login: (name: String, password: String)?
    let others: OthersAccess?

    package init(
        _ encryption: Encryption,
        login: (name: String, password: String)?,
        others: OthersAccess? = nil
    ) {
        (self.encryption, self.login, self.others) = (encryption, login, others)
    }
}

/// Unchecked, because its state is used only on `loop`.
package final class ProxyServer: ProxyHost, @unchecked Sendable {
    private let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
    private var known: [NodeConfiguration]
    private let log: @Sendable (String) -> Void
    private var encryption: Encryption
    private var others: OthersAccess?
    private var proxy: Proxy?
    private var nextTick: UInt64 = 0

    /// The default `limits.clients` of a node.
    private static let clientsMax = 10_000
    /// Descriptors for idle links, the nodes' pulses and the process itself.
    private static let reservedFiles = 600
    /// Longer than a node leaves a large request unread while it waits for a leader.
    private static let ackTimeout = TimeAmount.seconds(6)
    /// How long a proxy that stops waits for a moment without requests.
    private static let stopTimeout = Duration.seconds(5)
    private static let tick = UInt64(ProxyLimits.tickMilliseconds)
    /// NIO keeps a connection's read buffer, and most clients are idle.
    private static let clientReads = FixedSizeRecvByteBufferAllocator(capacity: 4_096)

    package init(
        nodes: [NodeConfiguration],
        cluster: String?,
        _ access: ProxyAccess,
        log: @escaping @Sendable (String) -> Void
    ) {
        (known, encryption, self.log) = (nodes, access.encryption, log)
        // Each client may have a link to each side.
        let files = access.others == nil ? 2 : 3
        let fitting = max(64, (raiseFileLimit() - Self.reservedFiles) / files)
        if fitting < Self.clientsMax / 2 {
            log("only \(fitting) clients can connect: raise the limit of open files")
        }
        proxy = Proxy(
            members: nodes.map(\.member),
            cluster: cluster,
            clientsMax: min(fitting, Self.clientsMax),
            secrets: SystemSecrets(),
            host: self
        )
        proxy?.oldRedis = access.others.map { first in
            OldRedis(
                sessions: first.sessions,
                hasTLS: first.tls != nil,
                connect: { (self.others ?? first).connect(for: $0, on: self.loop) },
                report: log
            )
        }
        use(access)
        loop.execute { self.tick() }
    }

    /// Applies to new links.
    package func use(_ access: ProxyAccess) {
        loop.execute {
            (self.encryption, self.others) = (access.encryption, access.others)
            self.proxy?.login = access.login
            self.proxy?.oldRedis?.login = access.others?.login
        }
    }

    package func learn(_ nodes: [NodeConfiguration]) {
        loop.execute {
            self.known = nodes
            self.proxy?.learn(nodes.map(\.member))
        }
    }

    package var isReady: Bool {
        get async { (try? await loop.submit { self.proxy?.unreadyReason == nil }.get()) == true }
    }

    /// Closes all connections, and accepts no more. While clients are connected it first serves on
    /// for `grace`, and then until a moment without requests.
    package func stop(after grace: Duration = .zero) async {
        let end = ContinuousClock.now + grace
        let stopIfIdle: @Sendable () -> Bool = {
            if let proxy = self.proxy, proxy.counts.clients > 0,
                .now < end + (proxy.isIdle ? .zero : Self.stopTimeout)
            {
                return false
            }
            self.proxy.take()?.stop()
            return true
        }
        // Under load such moments are short, so it looks often. Neither call throws.
        while (try? await loop.submit(stopIfIdle).get()) == false {
            try? await Task.sleep(for: .milliseconds(2))
        }
    }

    private func tick() {
        // Time limits count ticks, so a late one is made up. But none may pile up during a pause.
        nextTick = max(nextTick + Self.tick, milliseconds + Self.tick / 2)
        proxy?.tick()
        loop.scheduleTask(in: .milliseconds(Int64(nextTick) - Int64(milliseconds))) { self.tick() }
    }

    // MARK: Listeners

    /// Accepts clients, and returns the address, which has the port if that was 0.
    package func serveClients(at address: ListenAddress) async throws(FatalReason) -> ListenAddress
    {
        try await address.bind(
            bootstrap.childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let socket = ProxyChannel()
                    socket.onActive = {
                        if let proxy = self.proxy {
                            $0.delegate = proxy.accept($0)
                        } else {
                            $0.close()
                        }
                    }
                    try channel.pipeline.syncOperations.addHandler(socket)
                }
            }
            .childChannelOption(.allowRemoteHalfClosure, value: true)
        )
    }

    package func serveStatus(at address: ListenAddress) async throws(FatalReason) -> ListenAddress {
        try await address.bind(
            bootstrap.childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    guard let proxy = self.proxy else { return }
                    try channel.pipeline.syncOperations.addHandler(StatusHandler(proxy))
                }
            }
        )
    }

    private var bootstrap: ServerBootstrap {
        ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 4_096)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.maxMessagesPerRead, value: 64)
            .childChannelOption(.recvAllocator, value: Self.clientReads)
            .childChannelOption(.maxMessagesPerRead, value: 16)
    }

    // MARK: The host

    package var milliseconds: UInt64 { MonotonicClock.now().milliseconds(since: .zero) }
    package var isTickNear: Bool { milliseconds + 20 > nextTick }
    package func report(_ message: String) { log(message) }

    package func connect(to member: Pulse.Member, for delegate: any SocketDelegate)
        -> any ProxySocket
    {
        let socket = ProxyChannel()
        socket.delegate = delegate
        let node = NodeConfiguration(member, like: known.first { $0.number == member.id })
        encryption.connect(to: node, .clients, on: loop, ackTimeout: Self.ackTimeout) { socket }
            .whenComplete { [loop] result in
                // The future may have failed within this call.
                loop.execute {
                    socket.connected(result) {
                        ($0 as? Encryption.Failure).map { "cannot be used: \($0)" }
                            ?? "is not reachable"
                    }
                }
            }
        return socket
    }
}

extension NodeConfiguration {
    var member: Pulse.Member { .init(id: number, host: host, port: standalonePort) }

    /// Creates a node whose connections go to the member's standalone port.
    init(_ member: Pulse.Member, like known: NodeConfiguration? = nil) {
        self.init(
            name: known?.name ?? "node \(member.id)",
            id: NodeID(member.id),
            host: member.host,
            listen: known?.listen,
            clusterPort: member.port,
            standalonePort: member.port,
            peerPort: 0
        )
    }
}
