// A `holdfast proxy` in a `Cluster`: the real `Proxy`, with sockets, in a process that can pause.

import Commands
import NIOCore
import ProxyCore
import RaftCore
import Requests

final class ClusterProxy: ProxyHost {
    private unowned let cluster: Cluster
    private(set) var core: Proxy?
    private var channels: [Channel] = []
    private var lastTick: UInt64 = 0
    private var pausedUntil: UInt64 = 0
    /// A pause between the check of the next write and its sending.
    var stall: UInt64?

    init(in cluster: Cluster) {
        self.cluster = cluster
        core = Proxy(
            members: cluster.members,
            cluster: nil,
            clientsMax: .max,
            links: cluster.random.pick([1, 2, ProxyLimits.links]),
            window: cluster.random.pick([(1, 3), (4, 16), (1_024, 16_384)]),
            secrets: SeededSecrets(seed: cluster.random.next()),
            host: self
        )
        after(0, tick)
    }

    var isPaused: Bool { cluster.now < pausedUntil }

    func pause(for duration: UInt64) {
        guard !isPaused else { return }
        pausedUntil = cluster.now + duration
        // A node takes this long to notice the silence, and the proxy notices no shorter one.
        let unnoticed = UInt64(Cluster.patienceTicks + 1) * Cluster.tick
        cluster.history.shortPauses.append(
            cluster.now - cluster.latencyMax...cluster.now + min(duration, unnoticed)
        )
    }

    func stop() { core.take()?.stop() }

    /// Breaks the connections to a node. What is on its way there still arrives.
    func breakLinks(to node: ClusterNode) {
        channels.removeAll { $0.delegate == nil }
        for channel in channels where channel.socket.peer?.node === node { channel.socket.reset() }
    }

    /// Schedules work for the event loop. What falls into a pause runs after it, in any order.
    fileprivate func after(_ delay: UInt64, _ work: @escaping () -> Void) {
        cluster.after(delay) { [self] in
            guard core != nil else { return }
            guard cluster.now <= pausedUntil else { return work() }
            after(pausedUntil - cluster.now + cluster.random.between(1...Time.millisecond), work)
        }
    }

    private func tick() {
        after(Cluster.tick, tick)
        lastTick = cluster.now
        core?.tick()
    }

    /// Returns a client's end of a new connection.
    func accept() -> Socket {
        let (near, far) = cluster.socketPair(from: nil, to: nil)
        let channel = Channel(far, self)
        channel.delegate = core?.accept(channel)
        return near
    }

    // MARK: The host

    var milliseconds: UInt64 { cluster.now / Time.millisecond }
    var isTickNear: Bool { cluster.now + 20 * Time.millisecond > lastTick + Cluster.tick }
    func report(_ message: String) { cluster.log("proxy: \(message)") }

    func connect(to node: Pulse.Member, for delegate: any SocketDelegate) -> any ProxySocket {
        let channel = Channel(cluster.connect(from: nil, to: NodeID(node.id), .standalone), self)
        channel.delegate = delegate
        channel.socket.peer?.servesProxy = true
        channels.append(channel)
        let isRefused = cluster.nodes[NodeID(node.id)] == nil
        after(2 * cluster.latency()) {
            guard isRefused else { return channel.delegate?.opened() ?? () }
            channel.delegate.take()?.closed(because: "is not reachable")
        }
        return channel
    }

    private final class Channel: ProxySocket {
        let socket: Socket
        var delegate: (any SocketDelegate)?
        let isWritable = true
        var isReading = true { didSet { if isReading, !oldValue { poll() } } }
        private unowned let proxy: ClusterProxy
        private var unread: [Socket.Segment] = []
        private var output = ByteBuffer()

        init(_ socket: Socket, _ proxy: ClusterProxy) {
            (self.socket, self.proxy) = (socket, proxy)
            socket.receiver = { [self] segment in
                unread.append(segment)
                if unread.count == 1 { poll() }
            }
        }

        /// Reads each segment in an event of its own, as a node does.
        private func poll() {
            guard !unread.isEmpty else { return }
            proxy.after(proxy.cluster.random.below(100 * Time.microsecond)) { [self] in
                guard isReading, !unread.isEmpty else { return }
                switch unread.removeFirst() {
                case .data(var bytes): delegate?.received(&bytes)
                case .end: delegate?.inputEnded()
                case .reset: delegate?.closed(because: "has reset the connection")
                }
                poll()
            }
        }

        func write(_ bytes: ByteBuffer) { output.writeImmutableBuffer(bytes) }

        func flush() {
            if output.readableBytesView.contains("ONCE".utf8), let duration = proxy.stall.take(),
                proxy.cluster.now + duration < Cluster.faultsEnd
            {
                proxy.pause(for: duration)
                return proxy.cluster.after(duration, flush)
            }
            if output.readableBytes > 0, socket.receiver != nil { socket.send(.data(output)) }
            output = ByteBuffer()
        }

        func closeOutput() { preconditionFailure("only an old Redis needs that") }

        func close() {
            flush()
            delegate = nil
            socket.close()
        }

        func reset() {
            delegate = nil
            socket.reset()
            socket.receiver = nil
        }
    }
}
