// What the clients of a proxy share of the Redis that keeps all other keys. A connection of its own
// sends PING, because a client's link may be silent in a blocking command.

import HoldfastWire
package import Keyspace
package import NIOCore

package final class OldRedis: SocketDelegate {
    /// The proxy's own login there.
    package var login: (name: [UInt8]?, password: [UInt8])?
    let router: Router
    let linkBytes: Int
    let connect: (any SocketDelegate) -> any ProxySocket
    /// Whether it answers only after a further login; `nil` until its first reply.
    private(set) var demandsLogin: Bool?

    private let report: (String) -> Void
    private var socket: (any ProxySocket)?
    private var scanner = ReplyScanner()
    private var isLoggingIn = false
    private var hasAnswered = false
    private var failure: String?
    private var reported: String?
    /// The ticks since the open question, or since the last answer.
    private var wait = (ticks: 0, isOpen: false)

    package init(
        sessions: SessionNames,
        hasTLS: Bool,
        connect: @escaping (any SocketDelegate) -> any ProxySocket,
        report: @escaping (String) -> Void
    ) {
        (router, self.connect, self.report) = (Router(sessions), connect, report)
        linkBytes = hasTLS ? ProxyLimits.linkBytes : ProxyLimits.plainLinkBytes
    }

    var isSilent: Bool { wait.isOpen && wait.ticks >= ProxyLimits.oldRedisSilentTicks }
    /// Why it would not serve a request now; `nil` if it would, or has not been asked yet.
    package var problem: String? { failure ?? (isSilent ? "is silent" : nil) }

    var loginRequest: ByteBuffer? { login.map(Self.loginRequest) }

    /// Adds no name, because AUTH takes none before Redis 6.
    static func loginRequest(name: [UInt8]?, password: [UInt8]) -> ByteBuffer {
        ByteBuffer(request: .words("AUTH") + [name, password].compactMap(\.self))
    }

    func tick() {
        wait.ticks += 1
        if problem != reported {
            report(problem.map { "the old Redis \($0)" } ?? "the old Redis answers again")
            reported = problem
        }
        let pause = failure == nil ? ProxyLimits.oldRedisPulseTicks : ProxyLimits.quickPulseTicks
        guard !wait.isOpen, wait.ticks >= pause || socket == nil && failure == nil else { return }
        wait = (0, true)
        if socket == nil { socket = connect(self) } else { ask() }
    }

    /// A connection keeps the rights that it had when it was opened, so a new one must ask.
    func doubtOpenAccess() {
        guard demandsLogin == false, login == nil else { return }
        demandsLogin = true
        drop()
    }

    private func ask() {
        socket?.write(ByteBuffer(staticString: "PING\r\n"))
        socket?.flush()
    }

    package func opened() {
        if let loginRequest { socket?.write(loginRequest) }
        isLoggingIn = login != nil
        ask()
    }

    package func received(_ bytes: inout ByteBuffer) {
        scanner.feed(&bytes)
        do {
            while socket != nil, let reply = try scanner.next() { take(reply.asError) }
        } catch {
            closed(because: "does not speak RESP")
        }
    }

    private func take(_ error: ErrorReply?) {
        guard !isLoggingIn else {
            isLoggingIn = false
            if let error { closed(because: "refuses the proxy's login: \(error.text)") }
            return
        }
        if error?.isTooManyClients != true {
            demandsLogin = login == nil && error?.isDenial == true
        }
        failure = error.flatMap { $0.isDenial ? nil : "replies: \($0.text)" }
        (wait, hasAnswered) = ((0, false), true)
    }

    package func closed(because reason: String) {
        let advice = demandsLogin == nil ? " (check the URL of --others, and its options)" : ""
        // CLIENT KILL may have ended only this connection. The next tick opens another.
        if !hasAnswered || isSilent { failure = reason + advice }
        drop()
    }

    private func drop() {
        socket.take()?.reset()
        (scanner, hasAnswered, wait) = (ReplyScanner(), false, (0, false))
    }
}
