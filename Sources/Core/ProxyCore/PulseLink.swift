// Asks one node for its `Pulse`, on a connection of its own: on a client's link the question would
// wait behind requests. It logs in as the links do, so a node that refuses that is not used.

import Commands
import HoldfastWire
import NIOCore

final class PulseLink: SocketDelegate {
    let node: UInt64
    private unowned let proxy: Proxy
    private var socket: (any ProxySocket)?
    private var parser = ReplyParser(limits: ReplyLimits(replyBytesMax: 64 * 1024))
    /// The tick of the open question, or of the attempt to connect.
    private var askedAt: Int?
    private var isLoggingIn = false
    /// The tick from which a closed link may be replaced.
    private var redialTick: Int

    init(_ address: Pulse.Member, _ proxy: Proxy) {
        (node, self.proxy, askedAt) = (address.id, proxy, proxy.ticks)
        redialTick = proxy.ticks + ProxyLimits.redialPauseTicks
        proxy.ranking.asked(node)
        socket = proxy.host.connect(to: address, for: self)
    }

    private var isClosed: Bool { socket == nil }
    var isOver: Bool { isClosed && proxy.ticks >= redialTick }

    func ask() {
        guard !isClosed else { return }
        guard let askedAt else { return sendQuestion() }
        if proxy.ticks - askedAt >= ProxyLimits.redialTicks { closed(because: "does not answer") }
    }

    func opened() {
        if let login = proxy.loginRequest {
            socket?.write(login)
            isLoggingIn = true
        }
        sendQuestion()
    }

    private func sendQuestion() {
        askedAt = proxy.ticks
        proxy.ranking.asked(node)
        socket?.write(ByteBuffer(staticString: "HOLDFAST PULSE\r\n"))
        socket?.flush()
    }

    func received(_ bytes: inout ByteBuffer) {
        parser.feed(&bytes)
        do {
            while !isClosed, let reply = try parser.next() { take(reply) }
        } catch {
            closed(because: "does not speak RESP: check the port")
        }
    }

    private func take(_ reply: RESPValue) {
        guard !isLoggingIn else {
            isLoggingIn = false
            if let error = reply.asError {
                closed(because: "refuses the proxy's login: \(error.text)")
            }
            return
        }
        askedAt = nil
        guard let pulse = Pulse(reply) else {
            return closed(because: "replies: \(reply.asError?.text ?? "no pulse")")
        }
        if let problem = proxy.ranking.answered(node, with: pulse) { closed(because: problem) }
    }

    func closed(because reason: String) {
        close()
        proxy.ranking.lost(node, because: reason)
    }

    func close() { socket.take()?.reset() }
}
