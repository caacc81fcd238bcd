// Binds the node's ports on every address that its host name has on this machine: "localhost" is
// 127.0.0.1 and ::1, and a client may try either.
//
// Binding and listening are separate steps. The ports are bound before the data directory is
// touched, so that a second node started by mistake usually fails before it writes anything. (With
// `SO_REUSEADDR`, Linux refuses the second bind only once the first node listens.) The HTTP port
// listens at once; the others listen when the node has read its data.

package import ClusterConfig
import Glibc
package import HoldfastLookup
package import Logging
package import NIOCore
package import NIOPosix
package import NodeBasics

package struct Ports {
    /// Maximum number of lookups, one second apart, of a host name that does not resolve to this
    /// machine. Five minutes is enough for a new container's DNS record to appear and for stale
    /// records to expire; after that, startup fails.
    private static let lookupsMax = 300
    /// While lookups fail, one warning is logged for this many of them.
    private static let lookupsPerReport = 15
    /// Keepalive of accepted connections: idle seconds, seconds between probes, number of probes.
    /// On Linux `clientAckTimeout` overrides the number, so a client that has vanished is
    /// disconnected after three minutes.
    private static let clientKeepalive = (idle: 60, interval: 15, count: 4)
    /// Milliseconds after which a client that does not acknowledge its replies is disconnected.
    private static let clientAckTimeout = 180_000

    /// Maximum connections that wait to be accepted, as when a fleet of applications reconnects.
    private static let backlog: CInt = 1_024

    /// The bound sockets of each port, one for each address of the host. `cluster` and `standalone`
    /// serve RESP clients, `peer` serves the other nodes.
    private(set) var cluster: [NIOBSDSocket.Handle] = []
    private(set) var standalone: [NIOBSDSocket.Handle] = []
    private(set) var peer: [NIOBSDSocket.Handle] = []
    private(set) var http: [NIOBSDSocket.Handle] = []
    private(set) var sentinel: [NIOBSDSocket.Handle] = []
    /// Whether the node's name leads only to loopback, although that is not meant.
    package private(set) var isHidden = false

    /// Binds the ports of `node`. If the host name does not resolve to this machine yet, as in a
    /// container that has just started, the lookup is repeated for a few minutes; `waiting` is
    /// called before each repetition.
    package static func bind(
        _ node: NodeConfiguration,
        _ logger: Logger,
        lookup: HostLookup = .system,
        waiting: () -> Void = {}
    ) async throws(FatalReason) -> Ports {
        let host = node.listen ?? node.host
        var attempts = 0
        while true {
            do throws(BindError) {
                var ports = try bindAll(node, on: host, lookup)
                ports.isHidden = node.listen == nil && hasOnlyLoopback(host, lookup)
                return ports
            } catch {
                attempts += 1
                guard error.isTemporary, !HostName.isAddress(host), attempts < lookupsMax else {
                    throw .unavailable("\(node.name): \(error.text)")
                }
                if attempts % lookupsPerReport == 1 {
                    logger.warning(
                        "the host name has no address of this machine yet; looking it up again",
                        metadata: ["host": "\(host)", "reason": "\(error.text)"]
                    )
                }
            }
            waiting()
            // DNS does not notify about changes, so this polls. Startup is never cancelled.
            try? await Task.sleep(for: lookup.pause)
        }
    }

    /// Debian's /etc/hosts gives a machine's own name the address 127.0.1.1.
    private static func hasOnlyLoopback(_ host: String, _ lookup: HostLookup) -> Bool {
        guard !HostName.isLoopback(host), let addresses = try? lookup.addresses(host, 0) else {
            return false
        }
        return addresses.allSatisfy { HostName.isLoopback($0.ipAddress ?? "") }
    }

    /// Returns whether the host has an address of this machine. Throws if it has no address at all.
    package static func isThisMachine(
        _ host: String,
        lookup: HostLookup = .system
    ) throws(HostLookup.Failure) -> Bool {
        // Binding needs no netlink socket, which a hardened service may not open.
        var sockets: [NIOBSDSocket.Handle] = []
        defer { for socket in sockets { Glibc.close(socket) } }
        return try lookup.addresses(host, 0).contains { bindSocket($0, into: &sockets) == 0 }
    }

    /// Whether a program listens on the port, at any IPv4 address. A node reports other conflicts.
    package static func isInUse(_ port: Int) -> Bool {
        var sockets: [NIOBSDSocket.Handle] = []
        defer { for socket in sockets { Glibc.close(socket) } }
        let any = try? SocketAddress(ipAddress: "0.0.0.0", port: port)
        return any.map { bindSocket($0, into: &sockets) } == EADDRINUSE
    }

    /// Makes one attempt to bind all ports. If one fails, closes the others.
    private static func bindAll(
        _ node: NodeConfiguration,
        on host: String,
        _ lookup: HostLookup
    ) throws(BindError) -> Ports {
        var ports = Ports()
        do throws(BindError) {
            ports.cluster = try bindPort("cluster-port", host, node.clusterPort, lookup)
            ports.standalone = try bindPort("standalone-port", host, node.standalonePort, lookup)
            ports.peer = try bindPort("peer-port", host, node.peerPort, lookup)
            if let port = node.httpPort {
                ports.http = try bindPort("http-port", host, port, lookup)
            }
            if let port = node.sentinelPort {
                ports.sentinel = try bindPort("sentinel-port", host, port, lookup)
            }
            return ports
        } catch {
            ports.close()
            throw error
        }
    }

    private struct BindError: Error, CustomStringConvertible {
        var text: String
        /// Whether the host name may resolve to this machine later.
        var isTemporary = false

        var description: String { text }
    }

    /// Binds `port` on each address of `host` that belongs to this machine. `key` is the port's
    /// configuration key, for errors.
    private static func bindPort(
        _ key: String,
        _ host: String,
        _ port: Int,
        _ lookup: HostLookup
    ) throws(BindError) -> [NIOBSDSocket.Handle] {
        let addresses: [SocketAddress]
        do {
            addresses = try lookup.addresses(host, port)
        } catch {
            throw BindError(text: "the host '\(host)' has no address: \(error)", isTemporary: true)
        }
        var sockets: [NIOBSDSocket.Handle] = []
        for address in addresses {
            let code = bindSocket(address, into: &sockets)
            // Some addresses may belong to other machines, or to a disabled protocol.
            if [0, EADDRNOTAVAIL, EAFNOSUPPORT].contains(code) { continue }
            for socket in sockets { Glibc.close(socket) }
            throw BindError(text: "\(key) \(host):\(port) cannot be used: \(advice(code))")
        }
        if !sockets.isEmpty { return sockets }
        let list = addresses.compactMap(\.ipAddress).joined(separator: ", ")
        throw BindError(
            text: "the host '\(host)' is not this machine: no interface has the address \(list). "
                + "If clients use a translated address (NAT), set 'listen' to an address "
                + "of this machine, or to 0.0.0.0 for all",
            isTemporary: true
        )
    }

    /// Binds a new socket and appends it to `sockets`. Returns 0 or the error code.
    private static func bindSocket(
        _ address: SocketAddress,
        into sockets: inout [NIOBSDSocket.Handle]
    ) -> CInt {
        let family: CInt = address.protocol == .inet6 ? AF_INET6 : AF_INET
        let handle = socket(family, CInt(SOCK_STREAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
        guard handle >= 0 else { return errno }
        var one: CInt = 1
        setsockopt(handle, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<CInt>.size))
        let result = address.withSockAddr { pointer, length in
            Glibc.bind(handle, pointer, socklen_t(length))
        }
        guard result == 0 else {
            let code = errno
            Glibc.close(handle)
            return code
        }
        sockets.append(handle)
        return 0
    }

    private static func advice(_ code: CInt) -> String {
        switch code {
        case EADDRINUSE:
            "it is in use. Stop the program that uses it ('ss -ltnp' names it; this node may be "
                + "running already), or change the port in the configuration."
        case EACCES:
            "this user is not permitted to use it. Choose a port above 1023 in the configuration."
        default: String(cString: strerror(code))
        }
    }

    package func close() {
        for socket in cluster + standalone + peer + http + sentinel { Glibc.close(socket) }
    }

    /// Creates the handler of a new connection, on its event loop.
    package typealias MakeHandler = @Sendable (any EventLoop) -> any ChannelHandler

    /// Starts accepting connections, encrypted according to `encryption`.
    package func listen(
        _ loops: MultiThreadedEventLoopGroup,
        _ encryption: Encryption,
        cluster makeCluster: @escaping MakeHandler,
        standalone makeStandalone: @escaping MakeHandler,
        peer makePeer: @escaping MakeHandler,
        sentinel sentinels: (loop: any EventLoop, make: MakeHandler)
    ) async throws(FatalReason) -> [any Channel] {
        var listeners: [any Channel] = []
        let ports: [([NIOBSDSocket.Handle], PortKind, MakeHandler, any EventLoopGroup)] = [
            (cluster, .clients, makeCluster, loops), (standalone, .clients, makeStandalone, loops),
            (peer, .peers, makePeer, loops), (sentinel, .clients, sentinels.make, sentinels.loop),
        ]
        for (sockets, portKind, makeHandler, loops) in ports {
            listeners += try await listen(loops, sockets, encryption, portKind) { channel in
                let handler = makeHandler(channel.eventLoop)
                try channel.pipeline.syncOperations.addHandler(handler)
            }
        }
        return listeners
    }

    /// Starts accepting HTTP connections; `prepare` adds the handlers to each connection. The
    /// listeners then own the sockets.
    package mutating func listenForHTTP(
        _ loops: MultiThreadedEventLoopGroup,
        _ encryption: Encryption,
        _ prepare: @escaping @Sendable (any Channel) throws -> Void
    ) async throws(FatalReason) -> [any Channel] {
        let listeners = try await listen(loops, http, encryption, .http, prepare)
        http = []
        return listeners
    }

    private func listen(
        _ loops: any EventLoopGroup,
        _ sockets: [NIOBSDSocket.Handle],
        _ encryption: Encryption,
        _ portKind: PortKind,
        _ prepare: @escaping @Sendable (any Channel) throws -> Void
    ) async throws(FatalReason) -> [any Channel] {
        let bootstrap = ServerBootstrap(group: loops)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // A vanished client occupies a connection until the kernel notices: within minutes with
            // these settings, after two hours with Linux's defaults.
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(.keepIdle), value: Self.clientKeepalive.idle)
            .childChannelOption(.tcpOption(.keepInterval), value: Self.clientKeepalive.interval)
            .childChannelOption(.tcpOption(.keepCount), value: Self.clientKeepalive.count)
            // Keepalive probes are not sent while replies wait for acknowledgements.
            .childChannelOption(.tcpOption(.userTimeout), value: Self.clientAckTimeout)
            .childChannelOption(
                .writeBufferWaterMark,
                value: .init(low: 256 * 1024, high: 1024 * 1024)
            )
            // Backpressure: the handler reads from a client only when it can accept more requests.
            // A client that has closed its sending side still gets its replies.
            .childChannelOption(.autoRead, value: portKind == .peers)
            .childChannelOption(.allowRemoteHalfClosure, value: portKind != .peers)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if portKind == .clients { try ReadBuffers.use(in: channel) }
                    try channel.pipeline.syncOperations.addHandler(
                        TLSDetector(encryption, portKind)
                    )
                    try prepare(channel)
                }
            }
        var listeners: [any Channel] = []
        do {
            for socket in sockets {
                guard Glibc.listen(socket, Self.backlog) == 0 else {
                    let reason = Self.advice(errno)
                    throw BindError(text: "a port of this node cannot be used: \(reason)")
                }
                listeners.append(try await bootstrap.withBoundSocket(socket).get())
                // NIO has called `listen` with a backlog of 128, whatever its options say. Another
                // call cannot fail, and sets the backlog again.
                Glibc.listen(socket, Self.backlog)
            }
            return listeners
        } catch {
            throw .unavailable("listening failed: \(error)")
        }
    }
}

/// Reads without keeping a large buffer: a channel keeps only its first, and takes a temporary one
/// if `record` returns `true`. For the connections of which a process has thousands.
package struct ReadBuffers: RecvByteBufferAllocator {
    var sizes: AdaptiveRecvByteBufferAllocator

    package static func use(in channel: any Channel, bytesMax: Int = 64 * 1024) throws {
        let kept = min(2048, bytesMax / 8)
        let buffers = ReadBuffers(sizes: .init(minimum: kept, initial: kept, maximum: bytesMax))
        try channel.syncOptions?.setOption(.recvAllocator, value: buffers)
        try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
    }

    package func buffer(allocator: ByteBufferAllocator) -> ByteBuffer {
        sizes.buffer(allocator: allocator)
    }

    package mutating func record(actualReadBytes: Int) -> Bool {
        sizes.record(actualReadBytes: actualReadBytes) || sizes.nextBufferSize() != sizes.initial
    }
}
