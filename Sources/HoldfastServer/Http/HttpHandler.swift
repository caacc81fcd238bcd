// Handles one HTTP connection: collects a request, gets the reply and writes it. A request and its
// reply must complete within a timeout, so slow or idle clients are disconnected.

import ClusterConfig
import NIOCore
import NIOHTTP1

/// A request with its whole body.
struct HttpRequest: Sendable {
    var method: HTTPMethod
    /// The path without the query.
    var path: String
    var query: String
    var headers: HTTPHeaders
    var body: [UInt8]
    /// The client's address.
    var address: String
    /// Whether the client is on the node's own host.
    var isLocal: Bool
}

struct HttpReply: Sendable {
    var status = HTTPResponseStatus.ok
    var type: String
    var headers: [(String, String)] = []
    var body: ByteBuffer

    init(_ text: String, type: String = "text/plain; charset=utf-8") {
        self.type = type
        body = ByteBuffer(string: text)
    }

    init(_ status: HTTPResponseStatus, _ text: String) {
        self.init(text)
        self.status = status
    }
}

final class HttpHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let server: HttpServer
    /// The head of the request that is being read; `nil` between requests, and while the rest of an
    /// oversized body is discarded.
    private var head: HTTPRequestHead?
    private var body: [UInt8] = []
    private var timeout: Scheduled<Void>?

    init(_ server: HttpServer) { self.server = server }

    func channelActive(context: ChannelHandlerContext) {
        server.opened(context.channel)
        restartTimeout(context)
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        timeout?.cancel()
        server.closed(context.channel)
        context.fireChannelInactive()
    }

    private func restartTimeout(_ context: ChannelHandlerContext) {
        timeout?.cancel()
        let channel = context.channel
        timeout = context.eventLoop.scheduleTask(in: Limits.httpTimeout) {
            channel.close(promise: nil)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head):
            self.head = head
            body = []
            server.recordActivity(context.channel)
            restartTimeout(context)
        case .body(var part):
            guard head != nil else { return }
            guard body.count + part.readableBytes <= Limits.httpBodyBytesMax else {
                head = nil
                write(HttpReply(.payloadTooLarge, "too large\n"), context, keepsAlive: false)
                return
            }
            body += part.readBytes(length: part.readableBytes) ?? []
        case .end:
            guard let head else { return }
            self.head = nil
            answer(head, context)
        }
    }

    private func answer(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        let parts = head.uri.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        let remote = context.remoteAddress?.ipAddress ?? ""
        let request = HttpRequest(
            method: head.method,
            path: String(parts.first ?? "/"),
            query: parts.count > 1 ? String(parts[1]) : "",
            headers: head.headers,
            body: body,
            address: remote,
            isLocal: HostName.isSameHost(context.localAddress?.ipAddress ?? "", remote)
        )
        body = []
        let server = server
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        context.eventLoop.makeFutureWithTask { await HttpRoutes(server).reply(to: request) }
            .whenSuccess { reply in
                let (handler, context) = bound.value
                handler.write(
                    reply,
                    context,
                    keepsAlive: head.isKeepAlive && !head.endsParsing && !handler.server.isStopping,
                    isHead: head.method == .HEAD
                )
            }
    }

    private func write(
        _ reply: HttpReply,
        _ context: ChannelHandlerContext,
        keepsAlive: Bool,
        isHead: Bool = false
    ) {
        var headers = HTTPHeaders([
            ("Content-Type", reply.type), ("Content-Length", "\(reply.body.readableBytes)"),
            ("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff"),
        ])
        headers.add(contentsOf: reply.headers)
        if !keepsAlive { headers.add(name: "Connection", value: "close") }
        let head = HTTPResponseHead(version: .http1_1, status: reply.status, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if !isHead { context.write(wrapOutboundOut(.body(.byteBuffer(reply.body))), promise: nil) }
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(.end(nil))).whenComplete { _ in
            if !keepsAlive { channel.close(promise: nil) }
        }
        server.recordActivity(channel)
        restartTimeout(context)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}

extension HTTPRequestHead {
    /// Whether NIO stops parsing after this request because it expects a protocol switch.
    fileprivate var endsParsing: Bool { method == .CONNECT || headers.contains(name: "Upgrade") }
}
