// Sends repeated requests to a port of one node with low latency. Each request has a connection of
// its own, so that a group without a leader does not delay requests for other groups. Connections
// are reused.

package import ClusterConfig
package import HoldfastWire
import NIOCore
import NIOPosix
import Synchronization

package final class NodeClient: Sendable {
    private struct State {
        var idle: [any Channel] = []
        /// Requests in progress.
        var requests = 0
    }

    private let node: NodeConfiguration
    private let encryption: Encryption
    private let requestsMax: Int
    private let state = Mutex(State())

    /// Creates an asker for the cluster port of `node`.
    package init(_ node: NodeConfiguration, using encryption: Encryption, requestsMax: Int) {
        self.node = node
        self.encryption = encryption
        self.requestsMax = requestsMax
    }

    /// Sends a command and returns the reply; throws if there is none within `limit`.
    package func ask(
        _ arguments: [String],
        within limit: Duration
    ) async throws(ProbeError) -> RESPValue {
        let kept: (channel: (any Channel)?, isAllowed: Bool) = state.withLock { state in
            guard state.requests < requestsMax else { return (nil, false) }
            state.requests += 1
            while let channel = state.idle.popLast() {
                if channel.isActive { return (channel, true) }
            }
            return (nil, true)
        }
        guard kept.isAllowed else {
            throw ProbeError(description: "too many requests are in progress")
        }
        let loop = kept.channel?.eventLoop ?? MultiThreadedEventLoopGroup.singleton.next()
        let answer = loop.makePromise(of: RESPValue.self)
        let late = loop.scheduleTask(in: TimeAmount(limit)) {
            answer.fail(ProbeError(description: "no reply in time"))
        }
        let connected =
            kept.channel.map { loop.makeSucceededFuture($0) } ?? connect(on: loop, limit)
        connected.whenSuccess {
            $0.writeAndFlush(Question(arguments, answer)).cascadeFailure(to: answer)
        }
        connected.cascadeFailure(to: answer)
        let result: Result<RESPValue, any Error>
        do { result = .success(try await answer.futureResult.get()) } catch {
            result = .failure(error)
        }
        late.cancel()
        var isGood = false
        // The node may close the connection after an error.
        if case .success(let value) = result { if case .error = value {} else { isGood = true } }
        finish(connected, isGood: isGood)
        switch result {
        case .success(let value): return value
        case .failure(let error as ProbeError): throw error
        case .failure: throw ProbeError(description: "not reachable")
        }
    }

    private func connect(on loop: any EventLoop, _ limit: Duration) -> EventLoopFuture<any Channel>
    {
        let encryption = encryption
        return encryption.connect(to: node, .clients, on: loop, timeout: TimeAmount(limit)) {
            QuestionHandler(encryption)
        }
    }

    /// Keeps the connection for reuse, unless a late reply may still arrive on it.
    private func finish(_ connected: EventLoopFuture<any Channel>, isGood: Bool) {
        state.withLock { $0.requests -= 1 }
        connected.whenSuccess { channel in
            guard isGood else { return channel.close(promise: nil) }
            self.state.withLock { $0.idle.append(channel) }
        }
    }

    package func close() {
        for channel in state.withLock({ $0.idle }) { channel.close(promise: nil) }
    }
}

/// A command and the promise of its reply.
struct Question: Sendable {
    let arguments: [String]
    let answer: EventLoopPromise<RESPValue>

    init(_ arguments: [String], _ answer: EventLoopPromise<RESPValue>) {
        self.arguments = arguments
        self.answer = answer
    }
}

/// Sends one command at a time, and logs in if the node requires it.
final class QuestionHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Question
    typealias OutboundOut = ByteBuffer

    private let encryption: Encryption
    private var question: Question?
    private var parser = ReplyParser()
    private var step = Login.Step.sent

    init(_ encryption: Encryption) { self.encryption = encryption }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let question = unwrapOutboundIn(data)
        self.question = question
        // Reset the login state for each request, in case the node requires a new login.
        step = .sent
        context.write(wrapOutboundOut(encode(question.arguments, context)), promise: promise)
    }

    private func encode(_ arguments: [String], _ context: ChannelHandlerContext) -> ByteBuffer {
        var request = context.channel.allocator.buffer(capacity: 128)
        RequestEncoder.encode(arguments.map { Array($0.utf8) }, into: &request)
        return request
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        parser.feed(&bytes)
        do {
            guard let value = try parser.next(), let question else { return }
            guard let next = encryption.login.next(after: value, to: question.arguments, &step)
            else {
                self.question = nil
                return question.answer.succeed(value)
            }
            context.writeAndFlush(wrapOutboundOut(encode(next, context)), promise: nil)
        } catch {
            question?.answer.fail(error)
            context.close(promise: nil)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        // This has no effect if the promise already has its value.
        question?.answer.fail(ProbeError(description: "no reply in time"))
        context.fireChannelInactive()
    }
}
