// Answers one HTTP request for the proxy's metrics or health, and closes the connection.

import ClusterStatus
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
            "HTTP/1.1 \(status)\r\nContent-Type: \(MetricsOutput.type)\r\n"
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
        let gauges = [
            ("ready", "Whether a request would be served.", proxy.unreadyReason == nil ? 1 : 0),
            ("numbering", "Whether writes can be repeated.", proxy.isNumbering ? 1 : 0),
            ("clients", "Open connections of clients.", counts.clients),
            ("idle_links", "Connections to nodes that wait for a client.", proxy.idleLinkCount),
            ("held_bytes", "Memory of requests, replies and links.", proxy.heldBytes),
        ]
        let counters = [
            ("clients_total", "Accepted connections.", counts.acceptedClients),
            ("refused_clients_total", "Connections beyond the limit.", counts.refusedClients),
            ("links_total", "Connections to nodes that were opened.", counts.openedLinks),
            ("requests_total", "Requests of clients.", counts.requests),
            ("repeats_total", "Requests that were sent again.", counts.repeats),
            ("failures_total", "Requests that no node has served in time.", counts.failures),
            ("unknown_outcomes_total", "Writes with an unknown outcome.", counts.unknownOutcomes),
            ("pauses_total", "Times that a client has waited for 250 ms.", counts.pauses),
        ]
        let prefix = "holdfast_proxy_"
        var output = MetricsOutput()
        for (name, help, value) in gauges { output.gauge(prefix + name, help, value) }
        for (name, help, value) in counters { output.counter(prefix + name, help, value) }
        output.family(prefix + "moves_total", .counter, "Times that a client has left its node.") {
            for cause in ProxyCounts.Move.allCases {
                $0.sample(["cause": cause.rawValue], counts.moves[cause, default: 0])
            }
        }
        output.family(prefix + "node_usable", .gauge, "Whether new links may go to the node.") {
            for node in proxy.nodes {
                $0.sample(["node": "\(node.id)"], node.problem == nil ? 1 : 0)
            }
        }
        guard let redis = proxy.oldRedis else { return output.text }
        output.family(prefix + "side_requests_total", .counter, "Requests for each side.") {
            $0.sample(["side": "sessions"], counts.sessionRequests)
            $0.sample(["side": "others"], counts.othersRequests)
        }
        output.gauge(
            prefix + "others_usable",
            "Whether the old Redis answers.",
            redis.problem == nil ? 1 : 0
        )
        output.counter(
            prefix + "others_failures_total",
            "Requests that the old Redis has not answered.",
            counts.othersFailures
        )
        output.counter(
            prefix + "mixed_requests_total",
            "Requests that fit neither side, and were refused.",
            counts.mixedRequests
        )
        return output.text
    }
}
