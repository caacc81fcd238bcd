// Answers one HTTP request for the proxy's metrics or health, and closes the connection.

import NIOCore
import ProxyCore

final class StatusHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let proxy: Proxy
    private var request: [UInt8]? = []

    private static let requestBytesMax = 16 * 1024
    private static let timeout = TimeAmount.seconds(5)

    init(_ proxy: Proxy) { self.proxy = proxy }

    func channelActive(context: ChannelHandlerContext) {
        let channel = context.channel
        let timer = context.eventLoop.scheduleTask(in: Self.timeout) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in timer.cancel() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        request? += unwrapInboundIn(data).readableBytesView
        guard let head = request else { return }
        guard head.count <= Self.requestBytesMax else { return context.close(promise: nil) }
        guard head.filter({ $0 != UInt8(ascii: "\r") }).contains("\n\n".utf8) else { return }
        request = nil
        let words = head.split(maxSplits: 2) { " ?".utf8.contains($0) }
            .map { String(decoding: $0, as: UTF8.self) }
        let (status, body) = response(to: words.dropFirst().first ?? "")
        let text =
            "HTTP/1.1 \(status)\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n"
            + "X-Content-Type-Options: nosniff\r\nContent-Length: \(body.utf8.count)\r\n"
            + "Connection: close\r\n\r\n\(words.first == "HEAD" ? "" : body)"
        let channel = context.channel
        channel.writeAndFlush(ByteBuffer(string: text)).whenComplete { _ in
            channel.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    private func response(to path: String) -> (status: String, body: String) {
        switch (path, proxy.unreadyReason) {
        case ("/metrics", _): ("200 OK", metrics)
        case ("/healthz", _), ("/readyz", nil): ("200 OK", "ok\n")
        case ("/readyz", let reason?): ("503 Service Unavailable", reason + "\n")
        default: ("404 Not Found", "the proxy has /metrics, /healthz and /readyz\n")
        }
    }

    private var metrics: String {
        let counts = proxy.counts
        let plain: [(name: String, help: String, value: Int)] = [
            ("ready", "Whether a request would be served.", proxy.unreadyReason == nil ? 1 : 0),
            ("numbering", "Whether writes can be repeated.", proxy.isNumbering ? 1 : 0),
            ("clients", "Open connections of clients.", counts.clients),
            ("clients_total", "Accepted connections.", counts.acceptedClients),
            ("refused_clients_total", "Connections beyond the limit.", counts.refusedClients),
            ("idle_links", "Connections to nodes that wait for a client.", proxy.idleLinkCount),
            ("links_total", "Connections to nodes that were opened.", counts.openedLinks),
            ("held_bytes", "Requests and replies in memory.", counts.heldBytes),
            ("requests_total", "Requests of clients.", counts.requests),
            ("repeats_total", "Requests that were sent again.", counts.repeats),
            ("failures_total", "Requests that no node has served in time.", counts.failures),
            ("unknown_outcomes_total", "Writes with an unknown outcome.", counts.unknownOutcomes),
            ("pauses_total", "Times that a client has waited for 250 ms.", counts.pauses),
        ]
        let moves = ProxyCounts.Move.allCases.map {
            ("{cause=\"\($0.rawValue)\"}", counts.moves[$0, default: 0])
        }
        let nodes = proxy.nodes.map { ("{node=\"\($0.id)\"}", $0.problem == nil ? 1 : 0) }
        let labeled = [
            ("moves_total", "Times that a client has left its node.", moves),
            ("node_usable", "Whether new links may go to the node.", nodes),
        ]
        return (plain.map { ($0.name, $0.help, [("", $0.value)]) } + labeled).map(lines).joined()
    }

    private func lines(_ short: String, _ help: String, _ samples: [(String, Int)]) -> String {
        let name = "holdfast_proxy_\(short)"
        let type = name.hasSuffix("_total") ? "counter" : "gauge"
        return "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n"
            + samples.map { "\(name)\($0) \($1)\n" }.joined()
    }
}
