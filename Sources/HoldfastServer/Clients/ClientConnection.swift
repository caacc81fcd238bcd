// Serves one client's connection: parses requests, passes them to Raft groups, and writes the
// replies in the order of the requests. A connection belongs to one `Reactor` (event loop), which
// serves its connections in rotation.
//
// `RequestPipeline` holds the unanswered requests and decides which may start. The oldest one is
// the request "in front". Its reply goes directly into the output; later replies are buffered.
//
// This file: serving, closing. `+Output`: replies. `+MultiGroup`: requests that several groups
// answer. `+Routing`: groups that other nodes lead. `+Login`, `+Permissions`: access control.
// `+Transactions`, `+Scripts`, `+Subscriptions`: the commands with state.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Routing

/// Which of a node's two RESP ports a client connected to.
enum ClientPort: Sendable {
    /// Replies MOVED if another node leads the group.
    case cluster
    /// Serves all groups.
    case standalone
}

final class ClientConnection {
    /// The kind of connection. Beyond the client limit, only operators and other nodes are served
    /// (`ConnectionReserve`).
    enum Category {
        /// Opened within the client limit.
        case client
        /// Opened beyond the client limit. Its next request, other than a login, must identify it
        /// as an operator's or a node's.
        case onTrial
        /// Beyond the client limit; may send only operators' commands and INFO.
        case operators
        /// Beyond the client limit; carries the requests that another node forwards.
        case node
    }

    let id: UInt64
    let port: ClientPort
    unowned let reactor: Reactor
    /// `nil` for a call from within this process (`LocalClient`).
    let channel: (any Channel)?
    var call: LocalCall?
    var parser: RequestParser
    var writer: ReplyWriter
    var backlog = ReplyBacklog()
    var socketBytes = SocketBytes()
    /// What the connection has reported to `ClientMemory`.
    var countedBytes = 0
    let openedAt = MonotonicClock.now()
    /// The name from CLIENT SETNAME or HELLO.
    var name: [UInt8] = []

    let pipeline: RequestPipeline<Received>
    /// The parts of the request in front, if several groups answer it.
    var join: Join?
    /// The parts of `join` that have not been submitted.
    var waitingParts = 0..<0
    var category = Category.client
    var identity = Identity.anonymous
    /// Whether the client has announced itself as a node, whose requests the statistics leave out.
    var claimsToBeNode = false
    /// Whether the client's credentials were accepted without a check, because there were no users.
    var hasUncheckedLogin = false
    /// The client's address, if a request was refused because the client had not logged in.
    var refusedAddress: String?
    /// Whether the client is on this host.
    private(set) lazy var isLocal = HostName.isSameHost(
        channel?.localAddress?.ipAddress ?? "",
        channel?.remoteAddress?.ipAddress ?? "?"
    )
    /// The nonce with which the client proves that it has the cluster's keys; empty until
    /// requested.
    var nonce: [UInt8] = []
    /// Whether a password is being checked.
    var isLoggingIn = false
    /// The tick since which a large, incomplete request waits for the list of users.
    var largeRequestTick: Int?
    var database: UInt8 = 0
    var transaction = ClientTransaction()
    var subscriptions = Subscriptions()
    /// A request on keys that waits until the node knows where they are, and the tick of its
    /// arrival.
    var heldFrame: (frame: RequestFrame, tick: Int)?
    /// Whether the last request in the pipeline `holdsParsing`.
    private var hasBarrier = false

    /// Whether the connection closes once all replies are written. No further request is read.
    private(set) var isClosing = false
    var presence = Presence()
    /// Whether the channel is closed.
    private(set) var isClosed = false
    private var isFlushPending = false
    /// Whether the connection is queued in the reactor's `turnOrder`.
    private(set) var isQueued = false
    /// Whether the last read has ended and the next one has not been requested.
    private(set) var needsRead = true
    /// The number of requests that were read.
    private(set) var served = 0

    init(id: UInt64, port: ClientPort, reactor: Reactor, channel: (any Channel)?) {
        self.id = id
        self.port = port
        self.reactor = reactor
        self.channel = channel
        let limits = reactor.limits
        parser = RequestParser(limits: limits.forParser)
        writer = ReplyWriter(buffer: ByteBuffer(), version: .two)
        pipeline = RequestPipeline(
            bounds: .init(
                requestsMax: limits.requestsPerClientMax,
                requestBytesMax: Limits.bufferedRequestBytesMax,
                runningMax: Limits.runningMax,
                replyBytesMax: Limits.unsentReplyBytesMax
            )
        )
    }

    // MARK: Reading

    func received(_ bytes: inout ByteBuffer) {
        presence.received(byteCount: bytes.readableBytes)
        if reactor.pauses.isResuming(at: reactor.ticks) { presence.doubt() }
        parser.feed(&bytes)
        countMemory()
        serveLater()
    }

    /// Handles the end of a read.
    func readComplete() {
        needsRead = true
        // Requesting the next read immediately saves two system calls per request.
        if !isQueued || parser.bufferedBytes < Limits.readAheadMax { readIfNeeded() }
    }

    /// Handles the end of the input. The client may still read, as `printf … | nc` does.
    func inputEnded() {
        presence.hasInputEnded = true
        withdrawIfGivenUp()
        serveLater()
    }

    private var wantsInput: Bool {
        !isPaused && hasCapacity && largeRequestTick == nil
            && writer.buffer.readableBytes < Limits.unsentReplyBytesMax
            // Reading a little ahead notices the end of the connection.
            && (!isParsingHeld || parser.bufferedBytes < Limits.readAheadMax)
    }

    private func readIfNeeded() {
        guard needsRead, let channel, !isClosing, !presence.hasInputEnded, mayReadOn,
            wantsInput && channel.isWritable
                || presence.isListening && !isBeforeLogin
                    && parser.bufferedBytes < Limits.listenedBytesMax
        else { return }
        needsRead = false
        channel.read()
    }

    // MARK: Serving

    /// Asks the reactor for a turn if there may be work.
    func serveLater() {
        guard !isQueued, !isClosed else { return }
        isQueued = true
        reactor.serveLater(self, isBusy: !pipeline.isEmpty)
    }

    /// Parses and starts requests, for at most `steps` steps and until `end`. Returns `true` if
    /// work may remain, so that the reactor queues the connection again.
    func serve(steps: Int, until end: Instant) -> Bool {
        var remaining = steps
        while remaining > 0, !isClosed, step() {
            remaining -= 1
            // A local command such as INFO can take as long as hundreds of other requests.
            if MonotonicClock.now() >= end { remaining = 0 }
        }
        countMemory()
        guard remaining > 0 else { return true }
        isQueued = false
        // After the end of the input, close unless a pause or a full pipeline has left requests
        // unparsed.
        if presence.hasInputEnded, !isClosing, !isPaused, !isParsingHeld, hasCapacity {
            closeWhenDone()
        }
        readIfNeeded()
        return false
    }

    /// Whether serving is paused, for a password check or because the next request waits for the
    /// list of users.
    private var isPaused: Bool {
        if isLoggingIn { return true }
        guard reactor.loginRule == .unknown, let next = pipeline.nextWaiting else { return false }
        return mustWaitForUsers(next)
    }

    private var isParsingHeld: Bool { heldFrame != nil || hasBarrier && !pipeline.isEmpty }

    /// Starts a request, or parses one. Returns `false` if neither is possible now.
    private func step() -> Bool {
        guard !isPaused else { return false }
        if !waitingParts.isEmpty {
            submitWaitingParts()
            return true
        }
        // A client that does not read its replies gets no new ones.
        if pipeline.hasWaiting, channel?.isWritable != false,
            let next = pipeline.startNext(
                unsentBytes: writer.buffer.readableBytes + backlog.wireBytes
            )
        {
            start(next.request, next.sequence)
            return true
        }
        guard !isClosing, hasCapacity else { return false }
        if let held = heldFrame { return resume(held.frame, since: held.tick) }
        guard !isParsingHeld else { return false }
        hasBarrier = false
        guard let parsed = parser.next() else { return skipLargeRequest() }
        largeRequestTick = nil
        switch parsed {
        case .request(let frame): process(frame)
        case .tooLarge(let text): refuse(text)
        case .protocolError(let text):
            refuse(text)
            closeWhenDone()
        case .webRequest:
            reactor.reportWebRequest(from: channel?.remoteAddress)
            close()
            return false
        }
        return true
    }

    private func resume(_ frame: RequestFrame, since tick: Int) -> Bool {
        let isKnown = reactor.isTogether != nil
        guard isKnown || reactor.ticks - tick > reactor.node.configuration.timing.parkingTicks
        else { return false }
        heldFrame = nil
        if isKnown { process(frame) } else { refuse(waitedFor: frame) }
        return true
    }

    private func process(_ frame: RequestFrame) {
        var frame = frame
        do throws(ErrorReply) {
            let envelope = port == .cluster && isFromNode ? try Envelope(opening: &frame) : nil
            let command = try reactor.reader.command(frame)
            guard port == .cluster || !command.access.requiresClusterPort else {
                return refuse("ERR this command is for operators; send it to the cluster port")
            }
            if command.usesKeys, reactor.isTogether == nil, !isFromNode {
                return heldFrame = (frame, reactor.ticks)
            }
            let reader = envelope.map(reactor.reader.reader) ?? reactor.reader
            var operation = try reader.read(
                frame,
                of: command,
                in: scope(of: command)
            )
            if subscriptions.count > 0 {
                operation = try restrictedForSubscriber(operation, frame, command)
            }
            guard maySend(operation, command.access) else { return refuseConnection() }
            let request = Received(operation, frame, command, tick: reactor.ticks)
            if transaction.isOpen, try queue(request) { return answer(.status("QUEUED")) }
            served += 1
            request.envelope = envelope
            if command.row.redis === Self.publish { countSubscribers(for: request) }
            hasBarrier = operation.holdsParsing
            pipeline.append(request, rule(of: request), byteCount: frame.byteCount)
        } catch {
            refuse(error.text)
        }
    }

    /// Returns whether the connection's `category` allows this request. A connection on trial gets
    /// a reservation if the request is an operator's or a node's.
    private func maySend(_ operation: Operation, _ access: Access) -> Bool {
        // A login does not identify the kind of connection, so the connection stays on trial.
        if access == .anyone, !operation.isNodeHello { return true }
        switch category {
        case .client, .node: return true
        case .onTrial, .operators:
            let isNode = operation.isNodeHello
            guard isNode || access.requiresClusterPort || operation.isInfo,
                reactor.reserve.admit(id)
            else { return false }
            category = isNode ? .node : .operators
            return true
        }
    }

    /// Puts a connection with a reservation back on trial.
    func withdrawReservation() {
        guard category == .operators || category == .node else { return }
        reactor.reserve.withdraw(id, at: reactor.ticks)
        category = .onTrial
    }

    /// Refuses the connection, because there are too many clients.
    func refuseConnection() {
        reactor.node.board.refuse()
        refuse(ErrorReply.tooManyClients.text)
        closeWhenDone()
    }

    /// Answers a request with an error, after the replies to earlier requests.
    func refuse(_ text: String) {
        measure(refusal: text)
        transaction.fail()
        answer(.error(text))
    }

    /// Answers a request that needs no start, after the replies to earlier requests.
    private func answer(_ reply: RESPValue) {
        served += 1
        var writer = ReplyWriter(buffer: ByteBuffer(), version: self.writer.version)
        writer.value(reply)
        pipeline.append(answered: writer.buffer)
        writeReplies()
    }

    private func start(_ request: Received, _ sequence: UInt64) {
        if let text = authorize(request) {
            noteRefusal(of: request.frame, text)
            return complete(target(of: sequence), with: .error(text))
        }
        switch request.operation {
        case .keyed:
            if let expire = request.lazyExpire { return start(expire, target(of: sequence)) }
            submit(target(of: sequence))
        case .multiGroup(let operation): start(operation, request.frame)
        case .local(let command):
            do {
                if let reply = try start(command, request.frame) { answerFront(reply) }
            } catch {
                answerFront(RESPValue(error))
            }
        }
    }

    // MARK: Replies

    /// Answers a request, or one part of it. The reply in front goes straight into the output.
    func complete(_ target: ReplyTarget, with reply: RESPValue) {
        guard let request = pipeline.running(target.sequence) else { return }
        if let error = reply.asError, withholds(error, target) { return }
        var reply = request.endTicket(of: target, with: reply)
        if let part = target.part { return complete(part: part, with: reply) }
        if case .error = reply, postponeToConfirm(request, target, reply) { return }
        if let continuation = request.continuation.take() {
            guard let last = continuation(reply) else { return }
            reply = last
        }
        if target.sequence == pipeline.front { return answerFront(reply) }
        let buffer = ByteBufferAllocator().buffer(capacity: Limits.replyBytesExpected)
        var writer = ReplyWriter(buffer: buffer, version: writer.version)
        if let large = large(reply, from: request.replySource) {
            backlog.hold(large, of: target.sequence)
        } else {
            writer.value(reply)
        }
        measure(request, error: reply.asError?.code)
        pipeline.finish(target.sequence, with: writer.buffer)
        countMemory()
        continueServing()
    }

    /// Answers the request in front.
    func answerFront(_ reply: RESPValue) {
        let request = pipeline.removeFront()
        if channel == nil {
            call?.reply = reply
        } else {
            write(reply, from: request?.replySource ?? .copy)
        }
        if let request { measure(request, error: reply.asError?.code) }
        writeReplies()
        flushLater()
        continueServing()
    }

    /// Writes the replies that waited for the request in front.
    private func writeReplies() {
        while let reply = pipeline.popReply() {
            writer.buffer.writeImmutableBuffer(reply)
            if let large = backlog.takeHeld(of: pipeline.front - 1) {
                backlog.append(large, after: &writer.buffer)
            }
            flushLater()
        }
        if isClosing, pipeline.isEmpty { flushLater() }
    }

    /// Continues with waiting requests: a reply may have made room for them.
    func continueServing() {
        if pipeline.hasWaiting || parser.bufferedBytes > 0 || needsRead || presence.hasInputEnded {
            serveLater()
        }
    }

    func flushLater() {
        guard !isFlushPending else { return }
        isFlushPending = true
        reactor.flushAtEnd(self)
    }

    /// Sends the written replies. If the connection is closing, closes it after the last reply.
    func flush() {
        isFlushPending = false
        guard let channel else {
            if let reply = call?.reply { endCall(.success(reply)) }
            return
        }
        guard !isClosed else { return }
        sendOutput(to: channel)
        countMemory()
        // Unsent replies may have blocked requests. Resume them unless the socket is full.
        if channel.isWritable, pipeline.hasWaiting { serveLater() }
        guard isClosing, pipeline.isEmpty, backlog.isEmpty, !isClosed else { return }
        // An empty write completes after all earlier writes; closing immediately would drop them.
        channel.writeAndFlush(ByteBuffer()).whenComplete { [channel] _ in
            channel.close(promise: nil)
        }
    }

    // MARK: Closing

    /// Answers the requests that were read, then closes.
    func closeWhenDone() {
        isClosing = true
        flushLater()
    }

    /// Answers the requests that have started, drops the others, then closes.
    func closeAfterRunningRequests() {
        pipeline.dropWaiting()
        closeWhenDone()
    }

    func close() {
        isClosing = true
        // A TLS connection may take seconds to close.
        backlog = ReplyBacklog()
        writer.buffer = ByteBuffer()
        channel?.close(promise: nil)
        endCall(.failure(LocalCall.stopping))
    }

    /// Handles the end of the channel. Groups finish the writes that they have accepted.
    func closed() {
        isClosed = true
        if !pipeline.isEmpty { reactor.withdrawWrites(of: id) }
        releaseMemory()
        endSubscriptions {}
        reportMissingLogin()
    }
}
