// Sends requests to one node over a connection pool. Each request in flight has its own connection,
// so that a group without a leader does not delay requests for other groups.

package import ClusterConfig
package import HoldfastWire
import NIOCore
import NIOPosix
import Synchronization

package final class NodeClient: Sendable {
    private struct State {
        var idle: [any Channel] = []
        /// Requests in progress; at most `requestsMax`.
        var requests = 0
    }

    private let node: NodeConfiguration
    private let encryption: Encryption
    private let requestsMax: Int
    private let state = Mutex(State())

    /// Creates a client for the cluster port of `node`.
    package init(_ node: NodeConfiguration, using encryption: Encryption, requestsMax: Int) {
        self.node = node
        self.encryption = encryption
        self.requestsMax = requestsMax
    }

    /// Sends a command and returns the reply; throws if there is none within `limit`.
    package func send(
        _ arguments: [String],
        within limit: Duration
    ) async throws(ProbeError) -> RESPValue {
        let idleChannel = try beginRequest()
        let loop = idleChannel?.eventLoop ?? MultiThreadedEventLoopGroup.singleton.next()
        let reply = loop.makePromise(of: RESPValue.self)
        let timeout = loop.scheduleTask(in: TimeAmount(limit)) {
            reply.fail(ProbeError(description: "no reply in time"))
        }
        let connected = idleChannel.map { loop.makeSucceededFuture($0) } ?? connect(on: loop, limit)
        connected.whenSuccess {
            $0.writeAndFlush(Request(arguments, reply)).cascadeFailure(to: reply)
        }
        connected.cascadeFailure(to: reply)
        let result: Result<RESPValue, any Error>
        do { result = .success(try await reply.futureResult.get()) } catch {
            result = .failure(error)
        }
        timeout.cancel()
        var isReusable = false
        // Reuse the connection only after a normal reply. After a timeout a late reply may still
        // arrive, and after an error reply the node may close the connection.
        if case .success(let value) = result {
            if case .error = value {} else { isReusable = true }
        }
        endRequest(connected, isReusable: isReusable)
        switch result {
        case .success(let value): return value
        case .failure(let error as ProbeError): throw error
        case .failure(let error as Encryption.Failure): throw ProbeError(description: "\(error)")
        case .failure: throw ProbeError(description: "not reachable")
        }
    }

    /// Counts a new request, and takes an open connection from the pool; `nil` if there is none.
    /// Throws if `requestsMax` requests are already in progress.
    private func beginRequest() throws(ProbeError) -> (any Channel)? {
        let pooled: (channel: (any Channel)?, isAllowed: Bool) = state.withLock { state in
            guard state.requests < requestsMax else { return (nil, false) }
            state.requests += 1
            while let channel = state.idle.popLast() {
                if channel.isActive { return (channel, true) }
            }
            return (nil, true)
        }
        guard pooled.isAllowed else {
            throw ProbeError(description: "too many requests are in progress")
        }
        return pooled.channel
    }

    private func connect(on loop: any EventLoop, _ limit: Duration) -> EventLoopFuture<any Channel>
    {
        let encryption = encryption
        return encryption.connect(to: node, .clients, on: loop, timeout: TimeAmount(limit)) {
            RequestHandler(encryption)
        }
    }

    /// Ends a request, and returns its connection to the pool or closes it.
    private func endRequest(_ connected: EventLoopFuture<any Channel>, isReusable: Bool) {
        state.withLock { $0.requests -= 1 }
        connected.whenSuccess { channel in
            guard isReusable else { return channel.close(promise: nil) }
            self.state.withLock { $0.idle.append(channel) }
        }
    }

    /// Closes the idle connections. Requests in progress are not affected.
    package func close() {
        for channel in state.withLock({ $0.idle }) { channel.close(promise: nil) }
    }
}

/// A command and the promise of its reply.
struct Request: Sendable {
    let arguments: [String]
    let reply: EventLoopPromise<RESPValue>

    init(_ arguments: [String], _ reply: EventLoopPromise<RESPValue>) {
        self.arguments = arguments
        self.reply = reply
    }
}

/// Sends one command at a time, and logs in if the node requires it.
final class RequestHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Request
    typealias OutboundOut = ByteBuffer

    private let encryption: Encryption
    private var request: Request?
    private var parser = ReplyParser()
    private var step = Login.Step.sent

    init(_ encryption: Encryption) { self.encryption = encryption }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let request = unwrapOutboundIn(data)
        self.request = request
        // Reset the login state for each request, in case the node requires a new login.
        step = .sent
        context.write(wrapOutboundOut(encode(request.arguments, context)), promise: promise)
    }

    private func encode(_ arguments: [String], _ context: ChannelHandlerContext) -> ByteBuffer {
        var buffer = context.channel.allocator.buffer(capacity: 128)
        RequestEncoder.encode(arguments.map { Array($0.utf8) }, into: &buffer)
        return buffer
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        parser.feed(&bytes)
        do throws(ReplyError) {
            guard let value = try parser.next(), let request else { return }
            guard let next = encryption.login.next(after: value, to: request.arguments, &step)
            else {
                self.request = nil
                return request.reply.succeed(value)
            }
            context.writeAndFlush(wrapOutboundOut(encode(next, context)), promise: nil)
        } catch {
            let problem =
                error == .tooLarge
                ? "sent a reply that is too large"
                : "sent a reply that is not valid RESP: is it the cluster port of holdfastd?"
            request?.reply.fail(ProbeError(description: problem))
            context.close(promise: nil)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        // This has no effect if the promise is already completed.
        request?.reply.fail(ProbeError(description: "the connection closed before the reply"))
        context.fireChannelInactive()
    }
}
