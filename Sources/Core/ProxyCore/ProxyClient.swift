// Passes one client's requests to a node, and to another node if that one fails.
//
//     waiting -> in flight -> answered
//        ^-----------┘  the link breaks, the node is left, or it replies UNAVAILABLE
//
// It must never send a write again that the cluster cannot recognize, send a write that the client
// has given up, or say "nothing was done" of a write that may take effect.

import Commands
import HoldfastWire
package import NIOCore
import Routing
import StateMachine

package final class ProxyClient: SocketDelegate {
    let id: UInt64
    private unowned let proxy: Proxy
    /// `nil` once the client is closed.
    private var socket: (any ProxySocket)?
    private var link: Link?
    private var parser = RequestParser(limits: ProxyLimits.requests)
    private var setup = ClientSetup()
    private var presence = Presence()
    /// Whether replies no longer match requests. Both then pass unchanged, until the link ends.
    private(set) var isSubscriber = false

    /// The requests without a reply. The first `sentCount` are in flight.
    private var requests = CircularBuffer<ProxyRequest>(initialCapacity: 1)
    private var sentCount = 0
    private var requestBytes = 0
    private var answeredCount: UInt64 = 0
    /// The count after the last write that was late. It may wait again, and its client time out.
    private var lateUntil: UInt64 = 0
    /// The tick at which the client last got bytes from a node, or did not read them.
    private var progressTick = 0
    /// For how long it has not read them.
    private var blockedTicks = 0
    /// The latest node that has failed since then. The next attempt waits for another tick.
    private var failure: (node: UInt64, reason: String, tick: Int)?

    private var hasUnflushedReplies = false
    /// The bytes of replies since the socket was last writable.
    private var unreadBytes = 0
    /// What the client has reported to the proxy's count of memory.
    private var countedBytes = 0

    init(_ id: UInt64, _ socket: any ProxySocket, _ proxy: Proxy) {
        (self.id, self.socket, self.proxy) = (id, socket, proxy)
    }

    var isClosed: Bool { socket == nil }
    var hasRequestsInFlight: Bool { sentCount > 0 }

    // MARK: Events

    package func received(_ bytes: inout ByteBuffer) {
        proxy.checkForPause()
        presence.received(byteCount: bytes.readableBytes)
        if proxy.isResuming { presence.doubt() }
        parser.feed(&bytes)
        advance()
    }

    package func becameWritable() { advance() }

    package func closed(because reason: String) {
        close()
        proxy.pool.serveWaiting()
    }

    package func inputEnded() {
        presence.hasInputEnded = true
        if answeredCount < lateUntil { presence.doubt() }
        advance()
    }

    func paused() { if !requests.isEmpty || parser.bufferedBytes > 0 { presence.paused() } }

    /// Returns whether a request has waited so long that the nodes should be asked.
    func tick() -> Bool {
        guard let socket else { return false }
        let input: Presence.Input =
            !requests.isEmpty
            ? .waiting(answered: answeredCount) : parser.bufferedBytes > 0 ? .partial : .none
        let wasStalled = presence.isStalled
        presence.tick(input, isReading: socket.isReading, patience: ProxyLimits.patienceTicks)
        if presence.isStalled, !wasStalled { proxy.counts.pauses += 1 }
        blockedTicks = socket.isWritable ? 0 : blockedTicks + 1
        if blockedTicks > 0 { progressTick = proxy.ticks }
        // An open number keeps all later ones, and their receipts, in memory.
        if blockedTicks == ProxyLimits.requestTicks {
            for request in requests { proxy.closeNumber(of: request) }
        }
        checkNode()
        if requests.isEmpty { shareLink() }
        link?.tick()
        guard !requests.isEmpty || countedBytes > 0 else { return false }
        let waited = requests.first.map(ticksWaited) ?? 0
        if waited > requests.first?.ticksMax ?? .max {
            leaveNode(.timeout, "has not answered in time")
        }
        // For the node's `ForwarderWatch` and `ProxyWatch`.
        if sentCount > 0, let first = requests.first, first.envelope != nil,
            proxy.ticks > first.tick + 1, !proxy.isResuming
        {
            link?.socket?.write(ByteBuffer(staticString: "\r\n"))
            link?.socket?.flush()
        }
        advance()
        return waited >= ProxyLimits.quickPulseTicks
    }

    private func ticksWaited(_ request: ProxyRequest) -> Int {
        proxy.ticks - max(request.tick, progressTick)
    }

    /// Does all that can be done now.
    func advance() {
        proxy.checkForPause()
        var hasSent = false
        while socket != nil, !presence.hasGivenUp, parseNext() || startNext(&hasSent) {}
        if hasSent { link?.socket?.flush() }
        defer { proxy.pool.serveWaiting() }
        guard let socket else { return }
        if presence.hasGivenUp { refuseAll() }
        if presence.hasInputEnded, requests.isEmpty { return close() }
        if hasUnflushedReplies { socket.flush() }
        hasUnflushedReplies = false
        if socket.isWritable { unreadBytes = 0 }
        if requests.isEmpty { shareLink() }
        link?.socket?.isReading = socket.isWritable
        countMemory()
        // The end of the input can be behind unread requests.
        let isListening = presence.isListening || presence.isStalled
        socket.isReading =
            (hasCapacity || isListening && parser.bufferedBytes < ProxyLimits.listenedBytesMax)
            && proxy.mayRead(self, holding: countedBytes)
    }

    // MARK: Requests

    private var hasCapacity: Bool {
        requests.count < ProxyLimits.requestsMax && requestBytes < ProxyLimits.requestBytesMax
    }

    private func parseNext() -> Bool {
        guard parser.bufferedBytes > 0, hasCapacity, let parsed = parser.next() else {
            return false
        }
        let request: ProxyRequest
        switch parsed {
        case .request(let frame):
            request = ProxyRequest(frame, proxy.reader, setup.seenMarks, tick: proxy.ticks)
        case .tooLarge(let text): request = .init(refusing: text, closes: false, tick: proxy.ticks)
        case .protocolError(let text):
            request = .init(refusing: text, closes: true, tick: proxy.ticks)
        case .webRequest:
            close()
            return false
        }
        proxy.counts.requests += 1
        requests.append(request)
        requestBytes += request.byteCount
        return true
    }

    /// Sends or answers the first waiting request. Returns `false` if it must wait.
    private func startNext(_ hasSent: inout Bool) -> Bool {
        guard sentCount < requests.count, socket?.isWritable == true else { return false }
        let request = requests[offset: sentCount]
        // A request in flight may begin or end the transaction.
        if sentCount == 0 || requests[offset: 0].isQueued {
            request.place(inTransaction: setup.transaction.isOpen)
        }
        let isSpent =
            request.isInDoubt && !request.isRepeatable
            || request.sendings == ProxyLimits.sendingsMax
            || ticksWaited(request) > request.ticksMax
        if sentCount > 0 {
            guard !isSpent, request.mayFollow(requests[offset: 0]),
                proxy.isNumbering || request.isRepeatable
            else { return false }
        } else if isSpent {
            giveUp(request)
            return true
        } else if answerLocally(request) {
            return true
        }
        guard request.frame != nil, let link = readyLink(), link.socket?.isWritable == true
        else { return false }
        if request.isWrite {
            if presence.isLate { lateUntil = answeredCount + UInt64(requests.count) }
            guard presence.verdictOnWrite(isTickNear: proxy.host.isTickNear) == .run else {
                return false
            }
        }
        send(request, on: link)
        hasSent = true
        return true
    }

    private func send(_ request: ProxyRequest, on link: Link) {
        switch request.kind {
        case .subscribe:
            isSubscriber = true
            link.dedicate()
        case .setup: link.isChanged = true
        case _ where request.isWrite && !isSubscriber: proxy.number(request, lane: id, on: link)
        default: break
        }
        request.awaitsMark =
            request.readsMark && !request.isQueued && !isSubscriber
            && proxy.ranking.level.hasSeenMarks
        if let bytes = request.bytes { link.socket?.write(bytes) }
        if request.sendings > 0 { proxy.counts.repeats += 1 }
        request.sendings += 1
        sentCount += 1
        if isSubscriber { removeFirst() }
    }

    /// Answers the first request if no node must see it.
    private func answerLocally(_ request: ProxyRequest) -> Bool {
        let transaction = setup.transaction
        switch request.kind {
        case .refused where isSubscriber: close()
        case .refused(let error, let closes):
            answer(RESPValue(error))
            if closes { close() }
        case .quit where !isSubscriber:
            answer(.ok)
            close()
        case .exec
        where !request.isInDoubt && (transaction.hasFailed || transaction.hasLostWatch):
            answer(transaction.hasFailed ? RESPValue(.failedTransaction) : .nullArray)
            // The node still has the transaction.
            releaseLink()
        default: return false
        }
        return true
    }

    /// Answers a client that has closed after its requests had waited. It may still read.
    private func refuseAll() {
        if sentCount > 0 { leaveNode(nil, "") }
        while !requests.isEmpty || parseNext(), let request = requests.first {
            refuse(request, "the connection is closing, and the request has waited")
        }
    }

    private func refuse(_ request: ProxyRequest, _ cause: String, detail: String = "") {
        let advice = detail.isEmpty ? "" : " (\(detail.prefix { $0 != ";" }))"
        let notDone = ErrorReply.notDone("UNAVAILABLE \(cause)", advice: advice)
        answer(RESPValue(request.isInDoubt ? .unknown(cause, detail: detail) : notDone))
    }

    private func giveUp(_ request: ProxyRequest) {
        var problems = proxy.problems
        if let (node, reason, _) = failure, !problems.contains("node \(node) \(reason)") {
            problems.append("node \(node) \(reason)")
        }
        proxy.counts.failures += 1
        if request.isInDoubt { proxy.counts.unknownOutcomes += 1 }
        let detail = problems.joined(separator: ", ")
        refuse(request, "the proxy has found no node that serves the request", detail: detail)
        switch request.kind {
        // The requests behind it would run in another database, or outside their transaction.
        case .setup: close()
        case .exec: releaseLink()
        default: if isSubscriber { close() }
        }
    }

    // MARK: Replies

    /// Takes the reply to the first request.
    func take(_ reply: ByteBuffer, _ refusal: NodeError?) {
        guard let request = requests.first else { return }
        let error = refusal?.error
        let isUnknown = error?.failure == .unknown
        if let error, refusal?.suitsOtherNode == true, request.isRepeatable || !isUnknown {
            if error.failure == .unnumbered { proxy.stopNumbering(request) }
            let isInDoubt = request.isInDoubt || request.isWrite && isUnknown
            leaveNode(.unavailable, "replies: \(error.text)")
            request.isInDoubt = isInDoubt
            return
        }
        if isUnknown { proxy.counts.unknownOutcomes += 1 }
        if let error, request.envelope?.wantsCode == true {
            pass(ByteBuffer(string: "-\(error.text)\r\n"))
        } else {
            pass(reply)
        }
        removeFirst(isRefused: error != nil)
        switch request.kind {
        // The proxy's own login must be restored.
        case .setup(.reset): releaseLink()
        case .setup where error != nil: link?.isUncertain = true
        default: break
        }
    }

    /// Passes on bytes from the node.
    func pass(_ bytes: ByteBuffer) {
        (progressTick, failure) = (proxy.ticks, nil)
        var bytes = bytes
        if let request = requests.first, request.awaitsMark, let frame = request.frame {
            request.awaitsMark = false
            if let mark = bytes.readMark() { setup.seenMarks.record(mark, readBy: frame) }
        }
        write(bytes)
    }

    private func answer(_ reply: RESPValue) {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: setup.version)
        writer.value(reply)
        write(writer.buffer)
        removeFirst(isRefused: reply.asError != nil)
    }

    private func write(_ bytes: ByteBuffer) {
        socket?.write(bytes)
        unreadBytes += bytes.readableBytes
        hasUnflushedReplies = true
    }

    private func removeFirst(isRefused: Bool = false) {
        let request = requests.removeFirst()
        sentCount = max(0, sentCount - 1)
        requestBytes -= request.byteCount
        answeredCount += 1
        if !isSubscriber { setup.record(request, isRefused: isRefused) }
        proxy.closeNumber(of: request)
    }

    // MARK: The link

    private func readyLink() -> Link? {
        if link == nil, failure?.tick != proxy.ticks {
            link = proxy.link(for: self, with: setup.requests, avoiding: failure?.node)
        }
        return link?.isReady == true ? link : nil
    }

    private func checkNode() {
        guard let link else { return }
        switch proxy.standing(of: link.node) {
        case .good: break
        case .gone: leaveNode(.silent, "is silent")
        case .poor:
            guard !isSubscriber, !link.isStreaming, !setup.transaction.isWatching,
                requests.prefix(sentCount).allSatisfy(\.isRepeatable)
            else { return }
            leaveNode(.unready, "is not ready")
        }
    }

    /// Drops the link. The requests in flight wait again.
    func leaveNode(_ cause: ProxyCounts.Move?, _ reason: String) {
        guard let link = link.take() else { return }
        if let cause { proxy.counts.moves[cause, default: 0] += 1 }
        link.drop()
        // It would miss messages, or a part of its reply.
        guard !isSubscriber, !link.isStreaming else { return close() }
        for request in requests.prefix(sentCount) {
            if request.isWrite { request.isInDoubt = true }
            // After a reply, the earlier failures were not this request's fault.
            if failure == nil { request.sendings = 1 }
        }
        sentCount = 0
        setup.linkEnded()
        // After a judgment the next node is known to be better.
        let isJudged = cause == .silent || cause == .unready
        failure = (link.node, reason, isJudged ? -1 : proxy.ticks)
    }

    private func shareLink() {
        guard link != nil, proxy.pool.wantsIdleLinks, !isSubscriber, setup.transaction.isEmpty
        else { return }
        releaseLink(keeping: setup.requests)
    }

    private func releaseLink(keeping setup: [ByteBuffer]? = nil) {
        guard let link = link.take() else { return }
        guard sentCount == 0, !isSubscriber, link.isReady, link.bufferedBytes == 0 else {
            return link.drop()
        }
        link.release(keeping: setup)
    }

    /// Resets the link if requests are in flight, so that the node drops those that wait.
    func close() {
        guard let socket = socket.take() else { return }
        releaseLink()
        for request in requests { proxy.closeNumber(of: request) }
        (requests, sentCount, requestBytes, unreadBytes) = (CircularBuffer(), 0, 0, 0)
        (parser, setup) = (RequestParser(), ClientSetup())
        countMemory()
        proxy.counts.clients -= 1
        socket.close()
    }

    private func countMemory() {
        let bytes =
            parser.bufferedBytes + requestBytes + setup.transaction.byteCount + unreadBytes
            + (link?.bufferedBytes ?? 0)
        proxy.counts.heldBytes += bytes - countedBytes
        countedBytes = bytes
    }
}
