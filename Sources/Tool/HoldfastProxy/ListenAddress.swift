// An address on this machine at which the proxy listens. Its clients use no TLS, so it must never
// be reachable from another one.

import ClusterConfig
import Glibc
import NIOCore
import NIOPosix
package import NodeBasics

package enum ListenAddress: Sendable, CustomStringConvertible {
    case loopback(host: String, port: Int)
    case socket(path: String)

    package static let usual = loopback(host: "127.0.0.1", port: 6379)

    /// Parses a port, `HOST:PORT`, or a path with a slash.
    package init(_ text: String) throws(FatalReason) {
        guard !text.utf8.contains(UInt8(ascii: "/")) else {
            self = .socket(path: text)
            return
        }
        let colon = text.lastIndex(of: ":")
        let host = colon.map { text[..<$0].filter { $0 != "[" && $0 != "]" } } ?? "127.0.0.1"
        guard let port = UInt16(colon.map { text[$0...].dropFirst() } ?? text[...]) else {
            throw .usage("'\(text)' is neither HOST:PORT nor a path with a slash")
        }
        guard HostName.isLoopback(host) else {
            throw .usage(
                "'\(host)' is no loopback address. The proxy's clients use no TLS, so "
                    + "run one proxy beside each application, at 127.0.0.1"
            )
        }
        self = .loopback(host: HostName.isAddress(host) ? host : "127.0.0.1", port: Int(port))
    }

    package var description: String {
        switch self {
        case .loopback(let host, let port):
            host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        case .socket(let path): path
        }
    }

    func bind(_ bootstrap: ServerBootstrap) async throws(FatalReason) -> ListenAddress {
        do {
            switch self {
            case .loopback(let host, let port):
                let address = try SocketAddress(ipAddress: host, port: port)
                let channel = try await bootstrap.bind(to: address).get()
                return .loopback(host: host, port: channel.localAddress?.port ?? port)
            case .socket(let path):
                // A socket that nobody answers is left from a crash.
                let probe = try? await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                    .connect(unixDomainSocketPath: path).get()
                probe?.close(promise: nil)
                // A later chmod would let other users connect meanwhile.
                let mask = umask(0o117)
                defer { umask(mask) }
                _ = try await bootstrap.bind(
                    unixDomainSocketPath: path,
                    cleanupExistingSocketFile: probe == nil
                ).get()
                return self
            }
        } catch {
            let code = (error as? IOError)?.errnoCode
            let reason =
                switch error {
                case is UnixDomainSocketPathWrongType: "a file that is no socket has that name"
                case SocketAddressError.unixDomainSocketPathTooLong: "the path is too long"
                default: code.map { String(cString: strerror($0)) } ?? "\(error)"
                }
            let advice =
                code == EADDRINUSE
                ? "; choose another with --listen. If a Redis there must stay, add --others" : ""
            throw .unavailable("cannot listen on \(self): \(reason)\(advice)")
        }
    }
}
