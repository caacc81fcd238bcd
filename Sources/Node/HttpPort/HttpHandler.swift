// Serves one HTTP connection, one request at a time: reads it, gets the reply, and writes it. A
// client that does not read makes the node hold one reply, and a few kilobytes of earlier ones.

import HoldfastTLS
import NIOCore
import NodeBasics
import RaftCore
import Requests
import SessionAPI
import Synchronization

final class HttpHandler: ChannelInboundHandler, TurnTaker {
    typealias InboundIn = ByteBuffer

    /// An event that asks the handler to close the connection once it owes no reply.
    struct Finish: Sendable {}

    private static let tooManyLargeRequests = HttpReply(
        .serviceUnavailable,
        "too many large requests are arriving: together they have at most "
            + "\(Limits.httpLargeRequestsBytesMax >> 20) MiB; try later"
    )

    private let server: HttpServer
    private let connection: HttpConnection
    private let channel: any Channel
    private let loop: any EventLoop
    private let socket: ChannelPipeline.SynchronousOperations
    private let address: String
    private let isLocal: Bool
    private var parser = HttpParser()
    /// `nil` while the node starts.
    private var reactor: (any TurnQueue)?
    private var isQueued = false
    private var isAnswering = false
    /// A large reply whose socket can take the next slice of its body.
    private var unsent: HttpReply?
    /// Whether the connection closes after the reply that is in progress.
    private var isFinishing = false
    /// Whether a request was unreadable. The rest of the input is then discarded.
    private var hasFailed = false
    /// Whether the client has closed its sending side. It may still want its replies.
    private var hasInputEnded = false {
        didSet { caller.socket.hasInputEnded.store(true, ordering: .releasing) }
    }
    private var caller: Caller
    /// Whether the last read has ended and the next one has not been requested.
    private var needsRead = true
    /// The bytes since the last write that has reported its end, which costs too much for each.
    private var unwatchedBytes = 0

    init(_ server: HttpServer, _ channel: any Channel) {
        self.server = server
        self.channel = channel
        loop = channel.eventLoop
        socket = channel.pipeline.syncOperations
        connection = HttpConnection(channel, at: MonotonicClock.now())
        address = channel.remoteAddress?.ipAddress ?? ""
        caller = Caller(at: channel.remoteAddress)
        isLocal = channel.isWithinHost
    }

    func channelActive(context: ChannelHandlerContext) {
        server.opened(connection)
        readIfNeeded()
    }

    func channelInactive(context: ChannelHandlerContext) {
        (isFinishing, hasInputEnded) = (true, true)
        server.connections.remove(connection)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !hasFailed, !isFinishing else { return }
        caller.sentAt = MonotonicClock.now()
        parser.feed(unwrapInboundIn(data))
        if !isAnswering { serveLater() }
        guard parser.bufferedBytes > Limits.httpSmallRequestBytes,
            !server.connections.hold(parser.bufferedBytes, for: connection)
        else { return }
        if !isAnswering {
            serve()
        } else {
            // The client repeats the pipelined requests that get no reply (RFC 9112 9.3.2).
            isFinishing = true
            parser = HttpParser()
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        needsRead = true
        // Requesting the next read immediately saves two system calls per request.
        if !isAnswering && !isQueued || parser.bufferedBytes < Limits.readAheadMax {
            readIfNeeded()
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent {
            hasInputEnded = true
        } else if event is Finish {
            // A request that has arrived is still answered.
            if isQueued { serve() }
            isFinishing = true
        } else {
            return
        }
        serveLater()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A client that disconnects abruptly is not worth a log message.
        context.close(promise: nil)
    }

    private func readIfNeeded() {
        guard needsRead, !hasInputEnded else { return }
        needsRead = false
        socket.read()
    }

    /// Waits for a turn of the reactor, so that many requests do not hold its heartbeats back.
    private func serveLater() {
        guard !isQueued else { return }
        isQueued = true
        if reactor == nil { reactor = server.node?.client.reactor(of: loop) }
        if let reactor, !reactor.isStopped { return reactor.serveLater(self, isBusy: isAnswering) }
        loop.assumeIsolatedUnsafeUnchecked().execute { _ = self.serve(at: .zero) }
    }

    func serve(at now: Instant) -> Bool {
        isQueued = false
        serve()
        return false
    }

    /// Starts the next request, or waits for it, or closes the connection if none will come.
    private func serve() {
        guard !isAnswering else { return sendNextSlice() }
        guard !isFinishing else { return close() }
        do throws(HttpParser.Failure) {
            if let request = try parser.next() { return answer(request) }
        } catch {
            return refuse(HttpReply(error.status, error.reason), at: parser.path)
        }
        guard !hasInputEnded else { return close() }
        guard server.connections.hold(parser.bufferedBytes, for: connection) else {
            return refuse(Self.tooManyLargeRequests, at: parser.path)
        }
        if parser.takeExpectation() {
            channel.writeAndFlush(
                ByteBuffer(staticString: "HTTP/1.1 100 Continue\r\n\r\n"),
                promise: nil
            )
        }
        // After a failure the connection keeps the time limit of a request.
        if !hasFailed { connection.enter(parser.bufferedBytes > 0 ? .reading : .idle) }
        readIfNeeded()
    }

    private func answer(_ request: consuming HttpRequest) {
        // A large request waits for a thread even if its connection closes, so it is counted apart
        // from the connection.
        let largeBytes = request.isLarge ? request.byteCount : 0
        if largeBytes > 0 {
            _ = server.connections.hold(parser.bufferedBytes, for: connection)
            guard server.connections.changeLargeBytes(by: largeBytes) else {
                server.connections.changeLargeBytes(by: -largeBytes)
                return refuse(Self.tooManyLargeRequests, at: request.path)
            }
        }
        request.address = address
        request.isLocal = isLocal
        request.caller = caller
        request.servedAt = MonotonicClock.now()
        isAnswering = true
        connection.enter(.answering, at: request.servedAt)
        let (keepsAlive, hasBody) = (request.keepsAlive, request.method != "HEAD")
        let bound = NIOLoopBound(self, eventLoop: loop)
        HttpExchange(request, at: server, on: loop) { [server] reply in
            let handler = bound.value
            if largeBytes > 0 { server.connections.changeLargeBytes(by: -largeBytes) }
            if !keepsAlive || server.isStopping { handler.isFinishing = true }
            let isSliced = hasBody && reply.body.readableBytes > Limits.sliceBytes
            let bytes = reply.encoded(
                keepsAlive: !handler.isFinishing,
                hasBody: hasBody && !isSliced
            )
            guard isSliced else { return handler.send(bytes, keeping: reply.reservation) }
            handler.send(bytes, then: reply)
        }.start()
    }

    /// Sends the reply to a request that cannot be read, and closes the sending side. Closing both
    /// sides while the client still sends would reset the connection and could destroy the reply.
    private func refuse(_ refusal: HttpReply, at path: String) {
        let reply = ApiRoutes.serves(path) ? HttpReply(Problem(refusal), at: path) : refusal
        server.connections.countUnreadable()
        hasFailed = true
        parser = HttpParser()
        isAnswering = true
        connection.enter(.answering)
        send(reply.encoded(keepsAlive: false, hasBody: true))
    }

    private func send(_ reply: ByteBuffer, keeping reservation: ReplyReservation? = nil) {
        unwatchedBytes += reply.readableBytes
        if unwatchedBytes < Limits.httpUnwatchedBytesMax, reservation == nil, !hasFailed,
            !isFinishing
        {
            socket.writeAndFlush(NIOAny(reply), promise: nil)
            return serveNext()
        }
        unwatchedBytes = 0
        socket.writeAndFlush(NIOAny(reply)).assumeIsolatedUnsafeUnchecked().whenComplete { _ in
            reservation?.resize(to: 0)
            if self.hasFailed {
                self.connection.enter(.reading)
                self.channel.close(mode: .output, promise: nil)
            }
            self.serveNext()
        }
    }

    /// Sends a slice in each turn: encrypting megabytes at once would hold heartbeats back.
    private func send(_ slice: ByteBuffer, then rest: HttpReply) {
        socket.writeAndFlush(NIOAny(slice)).assumeIsolatedUnsafeUnchecked().whenSuccess {
            self.unsent = rest
            self.serveLater()
        }
    }

    private func sendNextSlice() {
        guard var rest = unsent.take() else { return }
        guard !server.isStopping, let slice = rest.body.readSlice(length: Limits.sliceBytes) else {
            return send(rest.body, keeping: rest.reservation)
        }
        send(slice, then: rest)
    }

    private func serveNext() {
        isAnswering = false
        if parser.bufferedBytes > 0 { serveLater() } else { serve() }
    }

    private func close() {
        guard unwatchedBytes > 0, channel.isActive else { return channel.close(promise: nil) }
        // An empty write completes after all earlier writes; closing immediately would drop them.
        (isFinishing, isAnswering) = (true, true)
        send(ByteBuffer())
    }
}
