// Connects a socket to its `Dispatcher`, as the server's `ClientConnection` does, without passwords
// and limits on memory. All replies are in RESP3.

import Commands
import HoldfastWire
import NIOCore
import NodeCore
import RaftCore
import Requests
import StateMachine

final class NodeConnection: DispatchClient, TurnTaker, ReplySender {
    private let socket: Socket
    private let node: ClusterNode
    private let dispatcher: Dispatcher
    private var parser = RequestParser()
    private var output: [ByteBuffer] = []
    private var holdsParsing = false
    private var isQueued = false
    private var isClosing = false
    private(set) var hasInputEnded = false

    init(_ socket: Socket, _ port: ClientPort, at node: ClusterNode, since accepted: Instant) {
        (self.socket, self.node) = (socket, node)
        var origin = ClientOrigin()
        origin.mayUseSentinels = port == .standalone && node.cluster.hasSentinels
        origin.openedAt = accepted
        dispatcher = Dispatcher(
            ClientState(Principal(.anonymous, at: port, isLocal: false), origin, node.view, node),
            bounds: .init(requestsMax: node.cluster.pipelineMax, replyBytesMax: .max)
        )
        dispatcher.open(for: self)
        socket.receiver = receive
        node.connections.append(self)
    }

    func logIn(as role: UserRole?, isNode: Bool) {
        guard !isNode else { return dispatcher.state.logInWithKeys() }
        dispatcher.state.logIn(as: role.map { User(name: [97], role: $0, verifier: []) })
    }

    private var pipeline: RequestPipeline { dispatcher.pipeline }
    var hasRequests: Bool { !pipeline.isEmpty }
    var isReading: Bool { socket.isReading }

    var hasLoginEnded: Bool { false }

    var hasUnparsedBytes: Bool { parser.bufferedBytes > 0 }
    var unstartedInput: Dispatcher.UnstartedInput {
        isQueued || holdsParsing ? .requests : parser.bufferedBytes > 0 ? .partial : .none
    }

    func endpoint(of node: NodeID) -> (host: String, port: Int)? { ("", Int(node.rawValue)) }

    func receive(_ segment: Socket.Segment) {
        switch segment {
        case .data(var bytes):
            if socket.servesProxy, node.cluster.random.oneIn(2), evictIfShort() { return }
            dispatcher.received(byteCount: bytes.readableBytes)
            parser.feed(&bytes)
            socket.isReading = wantsInput
        case .end:
            hasInputEnded = true
            dispatcher.checkPresence()
        case .reset: close()
        }
        serveLater()
    }

    /// Closes the connection as the server does, with an error that knows of no repeat.
    private func evictIfShort() -> Bool {
        guard node.lacks(.connections) || node.lacks(.memory) else { return false }
        let error: ErrorReply =
            node.lacks(.memory) ? .notDone("OVERLOADED the clients hold too much") : .tooManyClients
        if pipeline.isEmpty, output.isEmpty { socket.send(.data(encode(RESPValue(error)))) }
        node.cluster.counts[.evictedClients] += 1
        close()
        return true
    }

    private var wantsInput: Bool { !isClosing && (pipeline.hasCapacity || dispatcher.isListening) }

    func serveLater() {
        guard !isQueued else { return }
        isQueued = true
        node.core.serveLater(self, isBusy: !pipeline.isEmpty)
    }

    func serve(at now: Instant) -> Bool {
        while socket.receiver != nil, startNext() || parseNext() {}
        isQueued = false
        if hasInputEnded, !holdsParsing, !dispatcher.waitsForUsers, pipeline.hasCapacity {
            closeWhenDone()
        }
        if wantsInput { socket.isReading = true }
        return false
    }

    private func startNext() -> Bool {
        switch dispatcher.advance(unsentBytes: 0) {
        case .blocked: return false
        case .advanced: break
        case .local(.hello(let hello), let request):
            dispatcher.state.greeted(as: hello.name)
            dispatcher.state.name = hello.name ?? []
            answer(request, with: .ok)
        case .local(.pulse, let request): answer(request, with: node.pulse.reply)
        case .local(.reset, let request):
            let user = dispatcher.state.user
            dispatcher.state.reset()
            dispatcher.state.logIn(as: user)
            answer(request, with: .status("RESET"))
        case .local(let command, _): node.cluster.fail("no client sends \(command)")
        }
        return true
    }

    private func parseNext() -> Bool {
        guard !isClosing, !holdsParsing, !dispatcher.waitsForUsers, pipeline.hasCapacity,
            case .request(let frame)? = parser.next()
        else { return false }
        let admission = dispatcher.state.admit(frame, readAt: node.view.ticks, now: node.now) {
            _,
            _ in .null
        }
        switch admission {
        case .run(let request):
            holdsParsing = request.holdsParsing
            pipeline.append(request)
        case .queued:
            pipeline.append(answered: encode(.status("QUEUED")))
            releaseReplies()
        case .refuse(let error, _) where node.cluster.hasUsers:
            pipeline.append(answered: encode(RESPValue(error)))
            releaseReplies()
        case .refuse, .hold: node.cluster.fail("a valid request is not admitted: \(admission)")
        }
        return true
    }

    func answer(_ request: Requests.ClientRequest, with reply: RESPValue) {
        node.cluster.log(
            "\(node.id.rawValue): connection \(dispatcher.id) answers "
                + "\((0..<request.frame.count).map(request.frame.string)) with \(reply.brief)"
        )
        pipeline.finish(request.sequence, with: encode(reply))
        releaseReplies()
        if pipeline.isEmpty { holdsParsing = false }
        if pipeline.hasWaiting || parser.bufferedBytes > 0 || !isReading || hasInputEnded {
            serveLater()
        }
    }

    func answer(_ request: Requests.ClientRequest, with session: SessionLookup) {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: .three)
        session.writeReply(to: request.frame, into: &writer)
        let reply = session.reply(to: request.frame)
        if writer.buffer != encode(reply) { node.cluster.fail("the bytes differ from \(reply)") }
        answer(request, with: reply)
    }

    private func encode(_ reply: RESPValue) -> ByteBuffer {
        var writer = ReplyWriter(
            buffer: ByteBufferAllocator().buffer(capacity: 512),
            version: .three
        )
        writer.value(reply)
        return writer.buffer
    }

    private func releaseReplies() {
        while let reply = pipeline.popReply() { output.append(reply) }
        node.core.flushAtEnd(self)
    }

    func flush() {
        for reply in output { socket.send(.data(reply)) }
        output = []
        if isClosing, pipeline.isEmpty, socket.receiver != nil { close() }
    }

    func tick() { if holdsParsing { serveLater() } }

    func closeWhenDone() {
        isClosing = true
        node.core.flushAtEnd(self)
    }

    func close() {
        dispatcher.close()
        socket.close()
        node.connections.removeAll { $0 === self }
    }
}
