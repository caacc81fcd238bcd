// Opens TCP connections to nodes; `Encryption` adds TLS if it is configured.

import Glibc
package import NIOCore
import NIOPosix

package enum Dialing {
    /// The connect timeout, about as long as an election with the default timing: callers cannot
    /// wait much longer for a peer.
    package static let timeout = TimeAmount.seconds(1)
    /// Seconds without traffic after which a connection is probed.
    private static let keepaliveIdle = 10

    /// Connects to `host` at `port`. NIO may open one channel per address of the host, so add
    /// handlers only to the returned channel.
    ///
    /// If `ackTimeout` is set, the kernel closes the connection when sent data stays unacknowledged
    /// for that many milliseconds, which detects a silent drop by a firewall. Keepalive probes are
    /// also enabled, so that firewalls keep an idle connection.
    static func connect(
        to host: String,
        _ port: Int,
        on loop: any EventLoop,
        timeout: TimeAmount = timeout,
        ackTimeout: Int? = nil
    ) -> EventLoopFuture<any Channel> {
        var bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
        if let ackTimeout {
            bootstrap =
                bootstrap
                .channelOption(.tcpOption(.userTimeout), value: ackTimeout)
                .channelOption(.socketOption(.so_keepalive), value: 1)
                .channelOption(.tcpOption(.keepIdle), value: keepaliveIdle)
                .channelOption(.tcpOption(.keepInterval), value: 1)
        }
        return bootstrap.connect(host: host, port: port)
    }
}

extension NIOBSDSocket.Option {
    /// Idle seconds before the first keepalive probe.
    static let keepIdle = Self(rawValue: TCP_KEEPIDLE)
    /// Seconds between keepalive probes.
    static let keepInterval = Self(rawValue: TCP_KEEPINTVL)
    /// Unanswered keepalive probes before the connection is closed.
    static let keepCount = Self(rawValue: TCP_KEEPCNT)
    /// Milliseconds without an acknowledgement before the connection is closed.
    static let userTimeout = Self(rawValue: TCP_USER_TIMEOUT)
}
