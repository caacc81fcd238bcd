// Does the I/O of one connection: writes requests, parses replies and runs the timer, all on one
// event loop. `ConnectionMachine` makes the decisions, such as which caller a reply belongs to.
// Every submitted request must be completed exactly once, with a reply or a failure.

import HoldfastTLS
import HoldfastWire
import NIOCore

/// The channel handler of a connection. It exists before the socket does, and queues requests
/// until the server has answered HELLO.
final class ConnectionCore: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let loop: any EventLoop
    private let onEvent: @Sendable (ConnectionEvent) -> Void
    private var machine: ConnectionMachine<RequestCompletion>
    private var parser = ReplyParser()
    private var context: ChannelHandlerContext?
    /// The HELLO command, with the credentials if there are any.
    var helloCommand = ["HELLO", "3"]
    /// The id that the node must report before it gets a request; `nil` once it has.
    var uncheckedClusterID: String?
    /// See `Configuration.proveKeys`; `nil` once the proof is sent.
    var proveKeys: (@Sendable (RESPValue) -> [String]?)?
    private var isProofPending = false
    private var isAwaitingInfo = false
    private var timer: Scheduled<Void>?
    private var timerDeadline: NIODeadline?
    private var isFlushScheduled = false
    /// Whether to close the connection as soon as no request is pending.
    private var isRetiring = false
    private var closeReason: String?
    /// All sockets opened so far, one per address tried: a host name can resolve to several.
    private var sockets: [any Channel] = []

    init(
        loop: any EventLoop,
        bounds: ConnectionMachine<RequestCompletion>.Bounds,
        onEvent: @escaping @Sendable (ConnectionEvent) -> Void
    ) {
        self.loop = loop
        self.onEvent = onEvent
        machine = ConnectionMachine(bounds: bounds, now: .now())
    }

    /// Whether the node's name is not resolved yet. The lookup outlasts this connection.
    var isLookingUp = false

    // MARK: From the client

    /// Starts the timeout for connect and HELLO.
    func start() { armTimer() }

    /// Registers a socket that is about to connect. The first one that connects gets this handler.
    ///
    /// - Throws: `ChannelError` if the connection was closed meanwhile.
    func willConnect(_ socket: any Channel) throws {
        guard machine.phase != .closed else { throw ChannelError.ioOnClosedChannel }
        sockets.append(socket)
    }

    /// Queues an encoded request, and writes it as soon as the connection allows.
    func submit(_ bytes: ByteBuffer, deadline: NIODeadline, _ completion: RequestCompletion) {
        guard !completion.cancellation.isCancelled else {
            return completion.complete(.failure(.cancelled(sent: false)))
        }
        let refusedCaller = machine.submit(
            .init(
                id: completion.cancellation.id,
                caller: completion,
                bytes: bytes,
                deadline: deadline
            )
        )
        if let refusedCaller {
            return refusedCaller.complete(.failure(.notSent(closeReason ?? "the queue is full")))
        }
        if context != nil, machine.restartHandshakeIfIdle(now: .now()) { send(helloCommand) }
        writeQueuedRequests()
        armTimer()
    }

    /// Fails a cancelled request. Its reply, if one arrives, is discarded.
    func abandon(_ cancellation: CancellationToken) {
        guard let unanswered = machine.abandon(cancellation.id) else { return }
        unanswered.caller.complete(.failure(.cancelled(sent: unanswered.sent)))
    }

    /// Closes the connection once no request is pending.
    func retire() {
        isRetiring = true
        closeIfRetired()
    }

    func closeAndWait(_ reason: String) -> EventLoopFuture<Void> {
        close(reason)
        return EventLoopFuture.andAllComplete(sockets.map(\.closeFuture), on: loop)
    }

    /// Closes the connection for a reason that another attempt would meet again.
    func close(because problem: TLSProblem) {
        let error = HoldfastError(.tlsFailed, outcome: .notDone, message: "TLS failed: \(problem)")
        close(error.message, refusal: error)
    }

    /// Closes the sockets and fails all pending requests.
    func close(_ reason: String, refusal: HoldfastError? = nil) {
        guard machine.phase != .closed else { return }
        if machine.phase != .ready { onEvent(.failed(refusal: refusal)) }
        let unanswered = machine.close()
        closeReason = reason
        timer?.cancel()
        timer = nil
        for socket in sockets { socket.close(promise: nil) }
        // Notify the node first, so that a caller that retries at once does not get this
        // connection.
        onEvent(.closed(reason))
        for request in unanswered {
            request.caller.complete(.failure(request.sent ? .lost(reason) : .notSent(reason)))
        }
    }

    // MARK: From the socket

    func handlerAdded(context: ChannelHandlerContext) {
        guard machine.phase == .connecting else { return context.close(promise: nil) }
        self.context = context
        machine.connected()
        send(proveKeys == nil ? helloCommand : ["HOLDFAST", "NONCE"])
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        close("the connection was closed")
    }

    func channelInactive(context: ChannelHandlerContext) {
        close("the server closed the connection")
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let problem = TLSProblem(error, in: context.pipeline.syncOperations) else {
            return close("the connection failed: \(error)")
        }
        close(because: problem)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        machine.received(now: .now())
        parser.feed(&bytes)
        while machine.phase != .closed {
            do throws(ReplyError) {
                guard let reply = try parser.next() else { break }
                handleReply(reply)
            } catch {
                return close("the server sent an invalid reply: \(error)")
            }
        }
        writeQueuedRequests()
        armTimer()
        closeIfRetired()
    }

    private func closeIfRetired() {
        if isRetiring, machine.isIdle { close("the node no longer leads any slot") }
    }

    private func handleReply(_ reply: RESPValue) {
        if case .error("ERR " + TLSProblem.requiredMessage) = reply {
            return close(because: TLSProblem(TLSProblem.requiredMessage))
        }
        if case .push = reply { return close("the server sent a push message") }
        if machine.phase == .handshaking, !completesHandshake(reply) { return }
        switch machine.matchReply() {
        case .handshakeCompleted: onEvent(.ready)
        case .deliver(let caller): caller.complete(.success(reply))
        case .drop: break
        case .close(let reason): close(reason)
        }
    }

    /// Returns whether requests may follow. Otherwise closes the connection, or sends the
    /// handshake's next request.
    private func completesHandshake(_ reply: RESPValue) -> Bool {
        if exchange(&isProofPending, with: false), case .error = reply {
            // Without the keys, the next replies name the cause: another cluster, or no login.
            send(helloCommand)
            return false
        }
        if case .error(let text) = reply {
            let refusal = Handshake.loginError(text, after: helloCommand)
            close(refusal?.message ?? "the server refused HELLO: \(text)", refusal: refusal)
            return false
        }
        if let prove = proveKeys.take() {
            isProofPending = true
            // A proof is valid once, and a later HELLO keeps the login.
            send(helloCommand.prefix(2) + (prove(reply) ?? []) + helloCommand.dropFirst(2))
            return false
        }
        guard let expected = uncheckedClusterID else { return true }
        guard isAwaitingInfo else {
            isAwaitingInfo = true
            send(Handshake.infoCommand)
            return false
        }
        if case .bulk(let info) = reply,
            let refusal = Handshake.clusterError(Array(info), expected: expected)
        {
            close(refusal.message, refusal: refusal)
            return false
        }
        uncheckedClusterID = nil
        return true
    }

    // MARK: To the socket

    /// Sends a request of the handshake.
    private func send(_ command: [String]) {
        context?.writeAndFlush(wrapOutboundOut(ByteBuffer(request: command)), promise: nil)
    }

    private func writeQueuedRequests() {
        guard let context else { return }
        let now = NIODeadline.now()
        var hasWritten = false
        while let bytes = machine.nextToSend(now: now) {
            context.write(wrapOutboundOut(bytes), promise: nil)
            hasWritten = true
        }
        guard hasWritten, !isFlushScheduled else { return }
        // Requests that other tasks submitted meanwhile are ahead of this flush in the loop's
        // queue, and go out with the same system call.
        isFlushScheduled = true
        loop.assumeIsolated().execute { self.flush() }
    }

    private func flush() {
        isFlushScheduled = false
        context?.flush()
    }

    // MARK: Time

    /// Schedules `tick` for the state machine's next timeout, unless the timer fires earlier.
    private func armTimer() {
        guard let next = machine.nextTick() else { return }
        if let timerDeadline, timerDeadline <= next, timer != nil { return }
        timer?.cancel()
        timerDeadline = next
        timer = loop.assumeIsolated().scheduleTask(deadline: next) { self.tick() }
    }

    private func tick() {
        timer = nil
        let (expired, action) = machine.tick(now: .now())
        for request in expired { request.caller.complete(.failure(.expired(sent: request.sent))) }
        switch action {
        case .keepOpen: break
        case .suspect: onEvent(.suspect)
        case .close(let reason):
            close(isLookingUp ? "the lookup of its name failed: no answer in time" : reason)
        }
        armTimer()
    }
}

extension ByteBuffer {
    init(request arguments: [String]) {
        self.init()
        RequestEncoder.encode(arguments, into: &self)
    }
}
