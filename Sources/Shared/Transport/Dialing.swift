// Opens TCP connections to nodes; `Encryption` adds TLS if it is configured.

import Glibc
import HoldfastLookup
package import NIOCore
import NIOPosix

package enum Dialing {
    /// The default connect timeout. It is about one election with the default timing, because a
    /// node cannot wait much longer for a peer.
    package static let timeout = TimeAmount.seconds(1)
    /// The idle time before a keepalive probe; short, so that firewalls keep the connection.
    private static let keepaliveIdleSeconds = 10
    /// The time between unanswered probes; short, so that a dead connection is closed soon.
    private static let keepaliveIntervalSeconds = 1

    /// Connects to `host` at `port`. The timeout begins after the lookup of the name.
    ///
    /// Add handlers to the returned channel. There is no channel initializer, because NIO would run
    /// it for each address that it tries.
    ///
    /// If `ackTimeout` is set, the kernel closes the connection when sent data stays unacknowledged
    /// for that long, as when a firewall drops packets. Setting it also enables keepalive probes.
    package static func connect(
        host: String,
        port: Int,
        on loop: any EventLoop,
        timeout: TimeAmount = timeout,
        ackTimeout: TimeAmount? = nil
    ) -> EventLoopFuture<any Channel> {
        AddressBook.shared.resolve(host, on: loop).flatMap {
            bootstrap(on: loop, timeout, ackTimeout).resolver($0).connect(host: host, port: port)
        }
    }

    private static func bootstrap(
        on loop: any EventLoop,
        _ timeout: TimeAmount,
        _ ackTimeout: TimeAmount?
    ) -> ClientBootstrap {
        var bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
        if let ackTimeout {
            let milliseconds = Int(ackTimeout.nanoseconds / 1_000_000)
            bootstrap =
                bootstrap
                .channelOption(.tcpOption(.userTimeout), value: milliseconds)
                .channelOption(.socketOption(.so_keepalive), value: 1)
                .channelOption(.tcpOption(.keepIdle), value: keepaliveIdleSeconds)
                .channelOption(.tcpOption(.keepInterval), value: keepaliveIntervalSeconds)
        }
        return bootstrap
    }
}

extension NIOBSDSocket.Option {
    /// Idle seconds before the first keepalive probe.
    static let keepIdle = Self(rawValue: TCP_KEEPIDLE)
    /// Seconds between keepalive probes.
    static let keepInterval = Self(rawValue: TCP_KEEPINTVL)
    /// Unanswered keepalive probes before the connection is closed. Ignored if `userTimeout` is
    /// set.
    static let keepCount = Self(rawValue: TCP_KEEPCNT)
    /// Milliseconds without an acknowledgement before the connection is closed.
    static let userTimeout = Self(rawValue: TCP_USER_TIMEOUT)
}
