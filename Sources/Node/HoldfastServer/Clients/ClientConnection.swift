// Serves one client's socket: parses requests, passes them to its `Dispatcher`, and writes the
// replies in the order of the requests. A connection belongs to one `Reactor` (event loop), which
// serves its connections in rotation.
//
// The oldest unanswered request is "in front". Its reply goes directly into the output; later
// replies wait in the pipeline.
//
// Before its login a client has one request at a time, and a large one is dropped as it arrives. It
// gets the error that it would get if it were complete: some clients log in only after that error.

import ClusterConfig
import Commands
import HoldfastTLS
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import RaftCore
import Requests
import StateMachine
import Transport

final class ClientConnection: DispatchClient, TurnTaker, ReplySender {
    /// Why the next request is not parsed.
    private enum Hold {
        /// The last request in the pipeline `holdsParsing`.
        case barrier
        /// A request on keys waits until the node knows where they are.
        indirect case database(RequestFrame, since: Int)
        /// A large, incomplete request waits for the list of users, with its rest unread.
        case users(since: Int)
    }

    private enum Phase {
        case open
        /// No further request is read. The connection closes once all replies are written.
        case closing
        case closed
    }

    let reactor: Reactor
    let channel: any Channel
    /// The channel's reads and writes, without its checks for other threads.
    let socket: ChannelPipeline.SynchronousOperations
    let state: ClientState
    let dispatcher: Dispatcher
    let pipeline: RequestPipeline
    var parser: RequestParser
    let output: ReplyOutput
    var login = LoginProgress()
    var activity = ClientActivity()
    var subscriptions = Subscriptions() { didSet { state.isSubscriber = subscriptions.count > 0 } }
    /// The memory of its replies that are still arriving from other nodes.
    var arrivingBytes = 0 { didSet { countMemory() } }

    private var phase = Phase.open
    private var hold: Hold?
    private(set) var hasInputEnded = false
    /// Whether a read of the socket is requested.
    private(set) var isReading = false
    /// The bytes since a large request last counted as making progress, and the ticks in which the
    /// node has waited for more.
    private var upload = (bytes: 0, ticks: 0)
    /// Whether the connection is in the reactor's `turnOrder`, and in its `unflushed`.
    private var isQueued = false
    private var isFlushPending = false
    /// What the connection has reported to `ClientMemory`.
    private var countedBytes = 0
    /// The length of a pipeline that was read ahead. The parser frees it only at its end.
    private var readAheadBytes = 0

    init(_ channel: any Channel, _ port: ClientPort, _ reactor: Reactor) {
        self.reactor = reactor
        self.channel = channel
        socket = channel.pipeline.syncOperations
        var origin = ClientOrigin()
        origin.address = channel.remoteAddress?.ipAddress ?? ""
        origin.mayUseSentinels = port == .standalone && reactor.node.localNode.sentinelPort != nil
        origin.openedAt = MonotonicClock.now()
        let principal = Principal(.anonymous, at: port, isLocal: channel.isWithinHost)
        state = ClientState(principal, origin, reactor.view, reactor)
        dispatcher = Dispatcher(state, bounds: reactor.limits.forPipeline)
        pipeline = dispatcher.pipeline
        parser = RequestParser(limits: reactor.limits.forParser)
        output = ReplyOutput(state, reactor.view)
        dispatcher.open(for: self)
    }

    var id: UInt64 { state.id }
    var clientID: ClientID { ClientID(reactor: reactor.index, connection: id) }
    var isOpen: Bool { phase == .open }

    /// The client's address and port, as Redis shows them.
    var remoteEndpoint: String { channel.remoteAddress.endpoint }

    func endpoint(of node: NodeID) -> (host: String, port: Int)? {
        reactor.peers.address(of: node).map {
            (reactor.node.members.advertised($0, to: channel.localAddress).host, $0.clusterPort)
        }
    }

    // MARK: Reading

    func received(_ bytes: inout ByteBuffer) {
        guard phase != .closed else { return }
        guard
            isReading || parser.bufferedBytes < Limits.largeRequestBytes
                || reactor.core.memory.unaskedInput.admit(bytes.readableBytes, of: id)
        else { return dropUnread() }
        dispatcher.received(byteCount: bytes.readableBytes)
        upload.bytes += bytes.readableBytes
        parser.feed(&bytes)
        if readAheadBytes > 0 || awaitsEndOfPipeline { readAheadBytes = parser.bufferedBytes }
        if parser.bufferedBytes >= Limits.readAheadMax { countMemory() }
        serveLater()
    }

    /// Handles the end of a read.
    func readComplete() {
        isReading = false
        // Requesting the next read immediately saves two system calls per request.
        if !isQueued || parser.bufferedBytes < Limits.readAheadMax { readIfNeeded() }
    }

    /// Handles the end of the input. The client may still read, as `printf … | nc` does.
    func inputEnded() {
        hasInputEnded = true
        dispatcher.checkPresence()
        serveLater()
    }

    var hasUnparsedBytes: Bool { parser.bufferedBytes > 0 }
    var unstartedInput: Dispatcher.UnstartedInput {
        isQueued || hold != nil ? .requests : parser.bufferedBytes > 0 ? .partial : .none
    }

    /// Whether the connection can accept another request.
    private var hasCapacity: Bool {
        guard state.isBeforeLogin else {
            return pipeline.hasCapacity && (!isShortOfMemory || pipeline.isEmpty)
                && (!pipeline.hasManyWrites || state.isFromNode)
        }
        return pipeline.isEmpty && output.unconfirmedBytes == 0
            && output.queuedBytes < Limits.beforeLoginBytesMax
    }

    private var wantsInput: Bool {
        hasCapacity && !dispatcher.waitsForUsers && output.encodedBytes < Limits.unsentReplyBytesMax
            // Reading a little ahead notices the end of the connection.
            && (hold == nil || parser.bufferedBytes < Limits.readAheadMax)
    }

    /// Whether the client may read its replies only after it has sent all requests.
    private var awaitsEndOfPipeline: Bool {
        output.stalledTicks >= Limits.unreadReplyTicks && !state.isBeforeLogin
            && parser.bufferedBytes < Limits.pipelineBytesMax
    }

    private func readIfNeeded() {
        guard !isReading, isOpen, !hasInputEnded, mayReadOn,
            wantsInput && channel.isWritable || awaitsEndOfPipeline
                // A node limits what it sends, and may recall it at any time.
                || (dispatcher.isListening || state.isFromNode) && !state.isBeforeLogin
                    && parser.bufferedBytes < Limits.listenedBytesMax
        else { return }
        isReading = true
        if upload.bytes >= Limits.uploadStepBytes { upload = (0, 0) }
        socket.read()
    }

    // MARK: Serving

    func serveLater() {
        guard !isQueued, phase != .closed else { return }
        isQueued = true
        reactor.core.serveLater(self, isBusy: !pipeline.isEmpty)
    }

    func serve(at start: Instant) -> Bool {
        var now = start
        for _ in 0..<Limits.requestsInRow {
            guard phase != .closed, startNext() || parseNext(at: now) else { return endServing() }
            guard parser.bufferedBytes > 0 || pipeline.count > 1 else { continue }
            // A local command such as INFO can take as long as hundreds of other requests.
            now = MonotonicClock.now()
            if now >= start.advanced(by: Limits.requestsInRowTime) { break }
        }
        countMemory()
        return true
    }

    private func endServing() -> Bool {
        if pipeline.isEmpty { readAheadBytes = 0 }
        countMemory()
        isQueued = false
        // After the end of the input, close unless a wait or a full pipeline has left requests
        // unparsed.
        if hasInputEnded, isOpen, hold == nil, !dispatcher.waitsForUsers, hasCapacity {
            closeWhenDone()
        }
        readIfNeeded()
        return false
    }

    private func startNext() -> Bool {
        guard dispatcher.hasUnstartedWork else { return false }
        // A client that does not read its replies gets no new ones.
        switch dispatcher.advance(unsentBytes: channel.isWritable ? output.queuedBytes : nil) {
        case .blocked: return false
        case .advanced: break
        case .local(let command, let request):
            if let reply = NodeCommands(connection: self, request: request).start(command) {
                answer(request, with: reply)
            }
        }
        return true
    }

    private func parseNext(at now: Instant) -> Bool {
        guard parser.bufferedBytes > 0 || hold != nil, isOpen, hasCapacity,
            !dispatcher.waitsForUsers
        else { return false }
        var since = reactor.ticks
        switch hold {
        case nil: break
        case .barrier: return false
        case .database(let frame, let tick):
            hold = nil
            return admit(frame, readAt: tick, now: now)
        case .users(let tick):
            hold = nil
            since = tick
        }
        switch parser.next() {
        case nil: return skipLargeRequest(waitingSince: since)
        case .request(let frame): return admit(frame, readAt: reactor.ticks, now: now)
        case .tooLarge(let text):
            state.transaction.fail()
            refuse(ErrorReply(text))
        case .protocolError(let text): refuse(ErrorReply(text), closes: true)
        case .webRequest:
            reactor.reportWebRequest(from: channel.remoteAddress)
            close()
        }
        return true
    }

    /// Returns `false` if the request has to wait.
    private func admit(_ frame: RequestFrame, readAt tick: Int, now: Instant) -> Bool {
        reactor.view.steps &+= Steps.request(arguments: frame.count, bytes: frame.byteCount)
        let admission = state.admit(frame, readAt: tick, now: now) {
            NodeCommands(connection: self, request: $1).start($0) ?? .null
        }
        switch admission {
        case .run(let request):
            if request.holdsParsing { hold = .barrier }
            pipeline.append(request)
        case .queued: answerInOrder(.status("QUEUED"))
        case .refuse(let reason, let closes): refuse(reason, closes: closes)
        case .hold:
            hold = .database(frame, since: tick)
            return false
        }
        return true
    }

    /// Drops the incomplete request if it is too large for a client that has not logged in. Returns
    /// whether the parser can continue.
    private func skipLargeRequest(waitingSince tick: Int) -> Bool {
        guard parser.bufferedBytes > Limits.beforeLoginBytesMax, state.isBeforeLogin else {
            return false
        }
        if reactor.view.access.stage == .starting, !reactor.view.isOverdue(since: tick) {
            hold = .users(since: tick)
            return false
        }
        return parser.skipIncompleteRequest(error: state.refuseBeforeLogin().text)
    }

    func tick() {
        // What waits for the node must be checked again.
        if reactor.view.access.stage == .starting || hold != nil { serveLater() }
        if output.hasLargeReplies { countMemory() }
        if output.unconfirmedBytes > 0 {
            output.stalledTicks += 1
            readIfNeeded()
        }
        // If neither side reads, both would wait forever.
        if output.stalledTicks > Limits.deadlockTicks, !isReading, !hasInputEnded {
            return drop("closed a client that reads no replies of a long pipeline", "OVERLOADED")
        }
        guard isShortOfMemory else { return }
        if pipeline.running(pipeline.front) != nil {
            reactor.core.memory.largeRequests.extendTurn(of: id, at: reactor.ticks)
        } else if isReading, pipeline.isEmpty, unstartedInput == .partial,
            parser.bufferedBytes >= Limits.largeRequestBytes
        {
            upload.ticks += 1
            guard upload.ticks > Limits.stalledRequestTicks else { return }
            drop(
                "closed a client that stalls within a large request, because memory is short",
                "OVERLOADED memory is short, and the rest of this request is late"
            )
        }
    }

    // MARK: Replies

    /// Answers a request with an error, after the replies to earlier requests.
    func refuse(_ reason: ErrorReply, closes: Bool = false) {
        if reason == .tooManyClients { reactor.node.board.refuse() }
        if !state.isFromNode { reactor.meter.recordError(reason.code) }
        if !state.isStranger { reactor.node.noteIfCommandIsMissing(reason) }
        answerInOrder(RESPValue(reason))
        if closes { closeWhenDone() }
    }

    private func answerInOrder(_ reply: RESPValue) {
        pipeline.append(answered: output.encode(reply))
        writeReadyReplies()
    }

    /// Writes the replies that no longer wait for earlier ones.
    private func writeReadyReplies() {
        while let held = pipeline.popReply() { output.release(held, of: pipeline.front - 1) }
        if case .barrier = hold, pipeline.isEmpty { hold = nil }
        flushLater()
    }

    func answer(_ request: ClientRequest, with reply: RESPValue) {
        guard phase != .closed else { return }
        reactor.statistics.record(request, reply, of: state, &activity, at: remoteEndpoint)
        let source: LargeReply.Source = request.isReplyShared ? .store : .copy
        if request.sequence == pipeline.front {
            pipeline.removeFront()
            output.write(reply, from: source)
            writeReadyReplies()
        } else {
            pipeline.finish(
                request.sequence,
                with: output.hold(reply, of: request.sequence, from: source)
            )
            countMemory()
        }
        serveIfUnblocked()
    }

    func answer(_ request: ClientRequest, with session: SessionLookup) {
        guard request.sequence == pipeline.front else {
            return answer(request, with: session.reply(to: request.frame))
        }
        reactor.statistics.record(request, .null, of: state, &activity, at: remoteEndpoint)
        pipeline.removeFront()
        output.write(session, for: request)
        writeReadyReplies()
        serveIfUnblocked()
    }

    /// A reply may have made room for other requests.
    private func serveIfUnblocked() {
        if pipeline.hasWaiting || parser.bufferedBytes > 0 || !isReading || hasInputEnded {
            serveLater()
        }
    }

    func flushLater() {
        guard !isFlushPending else { return }
        isFlushPending = true
        reactor.core.flushAtEnd(self)
    }

    /// Sends the written replies. If the connection is closing, closes it after the last reply.
    func flush() {
        isFlushPending = false
        guard phase != .closed else { return }
        output.send(to: self)
        if countedBytes > 0 || output.unsentBytes > 0 { countMemory() }
        // Unsent replies may have blocked requests. Resume them unless the socket is full.
        if pipeline.hasWaiting, channel.isWritable { serveLater() }
        guard phase == .closing, pipeline.isEmpty, !output.hasLargeReplies else { return }
        // An empty write completes after all earlier writes; closing immediately would drop them.
        channel.writeAndFlush(ByteBuffer()).whenComplete { [channel] _ in
            channel.close(promise: nil)
        }
    }

    // MARK: Memory

    /// Whether the connection must finish its requests before it takes another.
    private var isShortOfMemory: Bool {
        countedBytes > 0 && reactor.core.memory.permissions.slowsClients
    }

    /// Whether the connection may read more of an incomplete request.
    private var mayReadOn: Bool {
        parser.bufferedBytes < Limits.largeRequestBytes || !isShortOfMemory
            // A slow client needs no turn to be noticed, and a node limits what it sends.
            || upload.bytes < Limits.uploadStepBytes || state.isFromNode
            || reactor.core.memory.largeRequests.enter(id, at: reactor.ticks)
    }

    var heldBytes: Int {
        // A parsed request has a copy of its arguments, and a forwarded one another.
        max(parser.bufferedBytes, readAheadBytes) + pipeline.count * Limits.requestBytes
            + (state.isFromNode ? 2 : 3) * pipeline.requestBytes
            + state.transactionBytes + subscriptions.memoryBytes + dispatcher.planBytes
            + pipeline.replyBytes + output.heldBytes + arrivingBytes
    }

    /// Reports what the connection holds, if that has changed much. May close it, or others.
    private func countMemory() {
        let bytes = heldBytes / Limits.uncountedBytes * Limits.uncountedBytes
        guard bytes != countedBytes, phase != .closed else { return }
        if bytes < countedBytes, pipeline.isEmpty { reactor.core.endLargeRequest(of: id) }
        countedBytes = bytes
        reactor.core.record(bytes, heldBy: clientID, in: state.application.index)
    }

    func evict(limit: Int) {
        drop(
            "closed the client that holds the most memory in its application: all hold too much",
            "OVERLOADED the clients of this node hold more than \(limit) bytes, "
                + "and this one most in its application",
            ["limit": "\(limit)", "is-node": "\(state.isFromNode)"]
        )
    }

    private func dropUnread() {
        drop(
            "dropped the unread requests of a client that has closed, because many did so at once",
            "OVERLOADED too many clients have closed before their requests were read"
        )
    }

    private func drop(_ message: Logger.Message, _ text: String, _ details: Logger.Metadata = [:]) {
        let client: Logger.Metadata = ["client": "\(remoteEndpoint)", "bytes": "\(heldBytes)"]
        reactor.node.logger.warning(message, metadata: client.merging(details) { $1 })
        reactor.node.shared.memory.withLockedValue { $0.clients.evict(clientID) }
        let error = ErrorReply.notDone(text)
        // With replies outstanding, the client would take the error for one of them.
        if pipeline.isEmpty, output.unsentBytes == 0 {
            refuse(error)
            flush()
        } else if !state.isFromNode {
            reactor.meter.recordError(error.code)
        }
        close()
    }

    // MARK: Closing

    func closeWhenDone() {
        if isOpen { phase = .closing }
        flushLater()
    }

    /// Answers the requests that have started, drops the others, then closes.
    func closeAfterRunningRequests() {
        pipeline.dropWaiting()
        closeWhenDone()
    }

    /// Closes without further replies, and at once: its requests are no longer counted.
    func close() {
        phase = .closed
        dispatcher.close()
        output.discard()
        parser = RequestParser(limits: parser.limits)
        channel.close(promise: nil)
        channel.closeBelowTLS()
    }

    /// Handles the end of the channel.
    func closed() {
        phase = .closed
        dispatcher.close()
        reactor.node.shared.memory.withLockedValue { $0.clients.closed(clientID) }
        reactor.core.endLargeRequest(of: id)
        reactor.topicChanges.dropChange(of: id)
        Subscriber(self).endAll {}
        // Only now: many clients, nodes among them, log in only after a reply with NOAUTH.
        if state.hasMissedLogin, state.principal.isAnonymous {
            reactor.node.reports.record(.commandRefused, from: state.origin.address.utf8)
        }
    }
}
