// How a proxy reaches the Redis that keeps all keys but the sessions.

import HoldfastTLS
package import Keyspace
import NIOCore
package import NIOSSL
import ProxyCore
import Transport

package struct OthersAccess: Sendable {
    package var login: (name: [UInt8]?, password: [UInt8])?
    /// With the name that the server's certificate must have.
    package var tls: (context: NIOSSLContext, name: String)?
    let sessions: SessionNames
    private let host: String
    private let port: Int

    /// A client's own keepalive probes end at the proxy, and a blocked one sends nothing else.
    private static let ackTimeout = TimeAmount.seconds(15)
    /// Time for a lost SYN to be sent again.
    private static let connectTimeout = TimeAmount.seconds(4)

    package init(host: String, port: Int, sessions: SessionNames) {
        (self.host, self.port, self.sessions) = (host, port, sessions)
    }

    func connect(for delegate: any SocketDelegate, on loop: any EventLoop) -> any ProxySocket {
        let socket = ProxyChannel()
        socket.delegate = delegate
        Dialing.connect(
            host: host,
            port: port,
            on: loop,
            timeout: Self.connectTimeout,
            ackTimeout: Self.ackTimeout
        )
        .flatMapThrowing { channel in
            try ReadBuffers.use(in: channel)
            if let tls {
                try channel.pipeline.syncOperations.addTLSClient(tls.context, host: tls.name)
            }
            try channel.pipeline.syncOperations.addHandler(socket)
            return channel
        }
        .whenComplete { result in
            // The future may have failed within this call.
            loop.execute { socket.connected(result) { _ in "is not reachable" } }
        }
        return socket
    }
}
