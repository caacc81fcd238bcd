// Sends messages to a syslog server: locally through a datagram socket, or remotely over UDP or
// TCP. Over TCP a message counts as sent once the server's host has acknowledged it. A datagram
// counts once the local kernel has accepted it, so UDP can lose messages unnoticed. Except for
// resolving a host name, it must never wait longer than its timeout.

import ClusterConfig
import FoundationEssentials
import Glibc
package import HoldfastLookup
import NIOCore

package enum SyslogAddress: Equatable, Sendable {
    case unix(String)
    case udp(host: String, port: UInt16)
    case tcp(host: String, port: UInt16)

    /// The socket of the local syslog server.
    package static let local = "/dev/log"

    /// Parses `/PATH`, `unix:/PATH`, `udp:HOST[:PORT]` or `tcp:HOST[:PORT]`; `nil` if invalid.
    package init?(_ text: String) {
        let colon = text.firstIndex(of: ":")
        let kind = colon.map { String(text[..<$0]) } ?? ""
        var rest = colon.map { text[text.index(after: $0)...] } ?? ""
        if text.hasPrefix("/") || kind == "unix" {
            let path = text.hasPrefix("/") ? text : String(rest)
            // The size of `sun_path`, including the terminating NUL.
            guard path.hasPrefix("/"), path.utf8.count < 108, !path.utf8.contains(0) else {
                return nil
            }
            self = .unix(path)
            return
        }
        rest = rest.trimmingPrefix("//")
        // An IPv6 address needs brackets only if a port follows.
        if HostName.bytes(of: String(rest))?.count == 16 { rest = "[\(rest)]" }
        // The registered ports: `syslog` for UDP, `syslog-conn` for TCP.
        guard let usual = ["udp": 514, "tcp": 601][kind], !rest.hasSuffix(":"),
            let url = URLComponents(string: "//\(rest)"), url.user == nil, url.path.isEmpty,
            let (host, port) = url.endpoint(defaultPort: usual)
        else { return nil }
        self = (kind == "udp" ? Self.udp : Self.tcp)(host, UInt16(port))
    }
}

package final class SyslogSocket {
    package struct Failure: Error, CustomStringConvertible {
        package let description: String

        fileprivate init(_ call: String, _ code: CInt) {
            description = "\(call): \(String(cString: strerror(code)))"
        }

        fileprivate init(_ text: String) { description = text }
    }

    /// Maximum messages per TCP batch. If the connection breaks, the whole batch is resent.
    private static let batchSizeMax = 64

    private let address: SyslogAddress
    /// Timeout of each `send` call in milliseconds, excluding host name resolution.
    private let timeoutMilliseconds: Int
    private let lookup: HostLookup
    private var socket: CInt = -1
    /// The index of the host's address to try first. A UDP `connect` succeeds even if no server
    /// listens, so after a failure at a loopback address the next one is tried. A remote address
    /// is kept: the next one may drop messages without an error.
    private var firstAddressIndex = 0

    package init(
        _ address: SyslogAddress,
        timeoutMilliseconds: Int = 5_000,
        lookup: HostLookup = .system
    ) {
        self.address = address
        self.lookup = lookup
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    deinit { disconnect() }

    private func disconnect() {
        if socket >= 0 { close(socket) }
        socket = -1
    }

    /// Sends a prefix of `messages`, which must not be empty. Returns how many count as sent, at
    /// least one.
    package func send(_ messages: ArraySlice<[UInt8]>) throws(Failure) -> Int {
        let deadline = ContinuousClock.now + .milliseconds(timeoutMilliseconds)
        do throws(Failure) {
            if socket >= 0, isClosedByPeer { disconnect() }
            if socket < 0 { try connect(until: deadline) }
            guard case .tcp = address else {
                // A datagram is sent whole or not at all.
                let message = messages[messages.startIndex]
                try write(message, until: deadline)
                // The kernel reports an error immediately if a local port has no listener.
                let code = pendingError
                guard code == 0 else { throw Failure("the server does not accept messages", code) }
                return 1
            }
            // RFC 6587 3.4.1: each message is length-prefixed, so its content cannot end it early.
            let batch = messages.prefix(Self.batchSizeMax)
            try write(batch.flatMap { Array("\($0.count) ".utf8) + $0 }, until: deadline)
            try waitForAcknowledgement(until: deadline)
            return batch.count
        } catch {
            disconnect()
            throw error
        }
    }

    // MARK: Connecting

    private func connect(until deadline: ContinuousClock.Instant) throws(Failure) {
        switch address {
        case .unix(let path):
            try open(AF_UNIX, SOCK_DGRAM)
            let name = try? SocketAddress(unixDomainSocketPath: path)
            let code = name.map(connect(to:)) ?? ENAMETOOLONG
            guard code == 0 else { throw Failure(path, code) }
        case .udp(let host, let port): try connect(host, port, SOCK_DGRAM, until: deadline)
        case .tcp(let host, let port): try connect(host, port, SOCK_STREAM, until: deadline)
        }
    }

    /// Returns 0, or the `errno` of the failure.
    private func connect(to name: SocketAddress) -> CInt {
        name.withSockAddr { Glibc.connect(socket, $0, socklen_t($1)) == 0 ? 0 : errno }
    }

    private func open(_ family: CInt, _ type: __socket_type) throws(Failure) {
        let flags = CInt(SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        socket = Glibc.socket(family, CInt(type.rawValue) | flags, 0)
        guard socket >= 0 else { throw Failure("socket", errno) }
    }

    private func connect(
        _ host: String,
        _ port: UInt16,
        _ type: __socket_type,
        until deadline: ContinuousClock.Instant
    ) throws(Failure) {
        let addresses: [SocketAddress]
        do throws(HostLookup.Failure) {
            addresses = try lookup.addresses(host, Int(port))
        } catch {
            throw Failure("\(host): \(error)")
        }
        var failure = Failure("\(host) has no address")
        let first = firstAddressIndex
        for offset in addresses.indices {
            let index = (first + offset) % addresses.count
            if case .udp = address, HostName.isLoopback(addresses[index].ipAddress ?? "") {
                firstAddressIndex = index + 1
            }
            do throws(Failure) {
                disconnect()
                try open(addresses[index].protocol.rawValue, type)
                let result = connect(to: addresses[index])
                if result == 0 { return }
                guard result == EINPROGRESS else { throw Failure("\(host):\(port)", result) }
                try wait(for: POLLOUT, until: deadline)
                let code = pendingError
                if code == 0 { return }
                throw Failure("\(host):\(port)", code)
            } catch {
                failure = error
            }
        }
        throw failure
    }

    private var pendingError: CInt {
        var code: CInt = 0
        var size = socklen_t(MemoryLayout<CInt>.size)
        getsockopt(socket, SOL_SOCKET, SO_ERROR, &code, &size)
        return code
    }

    // MARK: Writing

    /// Whether the server has closed the connection. A syslog server never sends data.
    private var isClosedByPeer: Bool {
        guard case .tcp = address else { return false }
        var byte: UInt8 = 0
        let count = recv(socket, &byte, 1, CInt(MSG_DONTWAIT | MSG_PEEK))
        return count == 0 || count < 0 && errno != EAGAIN
    }

    private func write(_ bytes: [UInt8], until deadline: ContinuousClock.Instant) throws(Failure) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                Glibc.send(socket, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL))
            }
            if count >= 0 {
                rest = rest.dropFirst(count)
            } else if errno == EAGAIN || errno == ENOBUFS {
                try wait(for: POLLOUT, until: deadline)
            } else if errno != EINTR {
                throw Failure("the server does not accept messages", errno)
            }
        }
    }

    private func wait(for event: CInt, until deadline: ContinuousClock.Instant) throws(Failure) {
        let remaining = (deadline - .now) / .milliseconds(1)
        var request = pollfd(fd: socket, events: Int16(event), revents: 0)
        guard remaining > 0, poll(&request, 1, CInt(remaining.rounded(.up))) != 0 else {
            throw Failure("the server does not accept data in time")
        }
    }

    /// Waits until the server's host has acknowledged all data: data that only the local kernel has
    /// may be lost with the connection.
    private func waitForAcknowledgement(until deadline: ContinuousClock.Instant) throws(Failure) {
        while true {
            var unacknowledged: CInt = 0
            guard ioctl(socket, UInt(TIOCOUTQ), &unacknowledged) == 0 else {
                throw Failure("cannot query the state of the connection", errno)
            }
            if unacknowledged == 0 { break }
            guard ContinuousClock.now < deadline else {
                throw Failure("the server does not acknowledge the messages")
            }
            // The kernel does not signal acknowledgements, so this polls.
            usleep(1_000)
        }
        // A connection reset also empties the send queue, without delivering the data.
        guard !isClosedByPeer else { throw Failure("the server has closed the connection") }
    }
}
