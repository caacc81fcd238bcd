// Passes one client's requests to a node, and to another node if that one fails.
//
// It must never send a write again that the cluster cannot recognize, send a write that the client
// has given up, or say "nothing was done" of a write that may take effect.

import Commands
import HoldfastWire
package import NIOCore
import Routing

package final class ProxyClient: SocketDelegate {
    let id: UInt64
    unowned let proxy: Proxy
    /// `nil` once the client is closed.
    private var socket: (any ProxySocket)?
    private var link: Link?
    /// `nil` without an old Redis.
    private(set) var others: OthersSide?
    var table = RequestTable()
    var setup = ClientSetup()
    private var presence = Presence()

    /// The count of replies after the last write that was late. It may wait again, and its client
    /// time out.
    private var lateUntil: UInt64 = 0
    /// The tick at which the client last got a reply from a node, or did not read.
    private var progressTick = 0
    /// For how long it has not read.
    private var blockedTicks = 0
    /// The latest node that has failed since then, and the pause before the next attempt.
    private(set) var failure: (node: UInt64, reason: String, pause: Range<Int>)?

    private var hasUnflushedReplies = false
    /// The bytes of replies since the socket was last writable.
    private var unreadBytes = 0
    /// What the client has reported to the proxy's count of memory.
    private var countedBytes = 0

    init(_ id: UInt64, _ socket: any ProxySocket, _ proxy: Proxy) {
        (self.id, self.socket, self.proxy) = (id, socket, proxy)
        others = proxy.oldRedis.map { OthersSide($0, self, proxy) }
    }

    var isClosed: Bool { socket == nil }
    /// Whether a node has some.
    var hasRequestsInFlight: Bool { table.lastSent?.side == .sessions }
    var isIdle: Bool { table.isEmpty && table.unparsedBytes == 0 }
    private var isSubscriber: Bool { others == nil && !setup.subscriptions.isEmpty }
    /// Whether the old Redis has all requests. They may block, and the proxy sets them no limit.
    private var isAtOldRedis: Bool {
        others?.hasRequestsInFlight == true && table.nextToSend == nil && table.hasCapacity
    }
    /// If the proxy logs in to the nodes, a client's login is for the old Redis.
    private var nodeSetup: [ByteBuffer] {
        setup.requests(withLogin: others == nil || proxy.login == nil)
    }

    // MARK: Events

    package func received(_ bytes: inout ByteBuffer) {
        proxy.checkForPause()
        presence.received(byteCount: bytes.readableBytes)
        if proxy.isResuming { presence.doubt() }
        table.feed(&bytes, at: proxy.ticks)
        advance()
    }

    package func becameWritable() { advance() }

    package func closed(because reason: String) {
        close()
        proxy.pool.serveWaiting()
    }

    package func inputEnded() {
        presence.hasInputEnded = true
        if table.answeredCount < lateUntil { presence.doubt() }
        advance()
    }

    func paused() { if !isIdle { presence.paused() } }

    /// Stops reading until the next tick.
    func memoryIsFull() { socket?.isReading = false }

    /// Returns whether a request has waited so long that the nodes should be asked.
    func tick() -> Bool {
        guard let socket else { return false }
        let input: Presence.Input =
            isIdle
            ? .none
            : table.isEmpty || isAtOldRedis ? .partial : .waiting(answered: table.answeredCount)
        let wasStalled = presence.isStalled
        presence.tick(input, isReading: socket.isReading, patience: ProxyLimits.patienceTicks)
        if presence.isStalled, !wasStalled { proxy.counts.pauses += 1 }
        checkReader(socket)
        checkNode()
        others?.tick()
        if table.isEmpty { shareLink() }
        link?.tick()
        guard !isIdle || countedBytes > 0 || !socket.isReading else { return false }
        let waited = table.first.map { proxy.ticks - max($0.tick, progressTick) } ?? 0
        if hasRequestsInFlight, let first = table.first { checkAttempt(of: first) }
        advance()
        return waited >= ProxyLimits.quickPulseTicks && table.first?.side != .others
    }

    private func checkReader(_ socket: any ProxySocket) {
        blockedTicks = socket.isWritable ? 0 : blockedTicks + 1
        guard blockedTicks > 0 else { return }
        progressTick = proxy.ticks
        // An open number keeps the receipts of all later ones, and in the end stops all writes.
        if blockedTicks == ProxyLimits.stallTicks || proxy.isWindowFull {
            for request in table.requests { proxy.closeNumber(of: request) }
        }
        guard blockedTicks > ProxyLimits.stallTicks, !socket.isReading else { return }
        proxy.host.report("closed a client that sends more than fits, and reads no replies")
        close(discarding: true)
    }

    private func checkAttempt(of first: ProxyRequest) {
        if first.isOverdue(at: proxy.ticks, progress: progressTick) && blockedTicks == 0
            || proxy.ticks - max(first.sentAt?.last ?? 0, progressTick) > ProxyLimits.stallTicks
        {
            leaveNode(.timeout, "has not answered in time")
        } else if first.envelope != nil, proxy.ticks > first.tick + 1, !proxy.isResuming {
            // For the node's `ForwarderWatch` and `ProxyWatch`.
            link?.socket?.write(ByteBuffer(staticString: "\r\n"))
            link?.socket?.flush()
        }
    }

    /// Does all that can be done now.
    func advance() {
        proxy.checkForPause()
        let sentBefore = table.sentCount
        while socket != nil, !presence.hasGivenUp, parseNext() || startNext() {}
        if table.sentCount > sentBefore {
            (hasRequestsInFlight ? link : others?.link)?.socket?.flush()
        }
        defer { proxy.pool.serveWaiting() }
        guard let socket else { return }
        if presence.hasGivenUp { refuseAll() }
        if presence.hasInputEnded, table.isEmpty { return close() }
        if presence.hasInputEnded, isAtOldRedis { others?.inputEnded() }
        if hasUnflushedReplies { socket.flush() }
        hasUnflushedReplies = false
        if socket.isWritable { unreadBytes = 0 }
        if table.isEmpty { shareLink() }
        link?.socket?.isReading = socket.isWritable
        others?.link?.socket?.isReading = socket.isWritable
        countMemory()
        let verdict = proxy.memory.verdict(
            on: id,
            holding: countedBytes,
            hasRequests: !table.isEmpty,
            at: proxy.ticks
        )
        socket.isReading = wantsInput && verdict == .read
        guard verdict == .close else { return }
        proxy.host.report("closed a client that stalls within a request, because memory is short")
        close()
    }

    private var wantsInput: Bool {
        // Some clients read only after they have sent their whole pipeline.
        if blockedTicks > 1 { return table.unparsedBytes < ProxyLimits.pipelineBytesMax }
        // The end of the input can be behind unread requests.
        return table.hasCapacity
            || (presence.isListening || presence.isStalled)
                && table.unparsedBytes < ProxyLimits.listenedBytesMax
    }

    // MARK: Requests

    func parseNext() -> Bool {
        guard let (parsed, tick) = table.parse() else { return false }
        switch parsed {
        case .request(let frame):
            table.append(others?.request(for: frame, tick: tick) ?? request(for: frame, tick: tick))
        case .tooLarge(let text): table.append(.init(refusing: text, closes: false, tick: tick))
        case .protocolError(let text): table.append(.init(refusing: text, closes: true, tick: tick))
        case .webRequest:
            close()
            return false
        }
        proxy.counts.requests += 1
        return true
    }

    /// Returns a request for a node.
    func request(for frame: RequestFrame, tick: Int) -> ProxyRequest {
        let whole = proxy.scripts.withText(frame) ?? frame
        return ProxyRequest(whole, proxy.reader, setup.seenMarks, tick: tick)
    }

    /// Sends or answers the first waiting request. Returns `false` if it must wait.
    private func startNext() -> Bool {
        guard let request = table.nextToSend, let first = table.first, socket?.isWritable == true
        else { return false }
        // A request in flight may begin or end the transaction.
        if table.lastSent?.isQueued != false {
            request.place(inTransaction: setup.transaction.isOpen)
        }
        if let isStarted = others?.start(request) { return isStarted }
        if request.sentAt == nil, proxy.ranking.level.hasErrorCodes {
            request.place(withSlack: proxy.ranking.hasSlack, isAlone: table.requests.count == 1)
        }
        let isOverdue = request.isOverdue(at: proxy.ticks, progress: progressTick)
        if request !== first {
            guard !isOverdue, request.mayFollow(first), proxy.isNumbering || request.isRepeatable
            else { return false }
        } else if isOverdue {
            giveUp(request)
            return true
        } else if answerLocally(request) {
            return true
        }
        guard request.frame != nil,
            request.isRepeatable || proxy.admitsWrite(isFirst: request === first),
            let link = readyLink(), link.socket?.isWritable == true
        else { return false }
        if request.isWrite {
            if presence.isLate { lateUntil = table.answeredCount + UInt64(table.requests.count) }
            guard presence.verdictOnWrite(isTickNear: proxy.host.isTickNear) == .run else {
                return false
            }
        }
        send(request, on: link)
        return true
    }

    private func send(_ request: ProxyRequest, on link: Link) {
        if case .setup = request.kind { link.isChanged = true }
        if request.isWrite { proxy.number(request, lane: id, on: link) }
        request.awaitsMark =
            request.readsMark && !request.isQueued && proxy.ranking.level.hasSeenMarks
        if let bytes = request.bytes { link.socket?.write(bytes) }
        if request.sentAt != nil { proxy.counts.repeats += 1 }
        request.sentAt = (request.sentAt?.first ?? proxy.ticks, proxy.ticks)
        table.noteSent()
    }

    // MARK: Replies

    /// Takes a reply to the first request.
    func take(_ reply: ByteBuffer, _ received: ErrorReply?) {
        guard let request = table.first, let frame = request.frame else { return }
        guard let received else {
            guard let reply = others == nil ? reply : others?.complete(reply, to: request) else {
                return
            }
            pass(reply)
            proxy.scripts.record(frame, proxy.reader.secrets)
            if case .subscribe = request.kind, !setup.subscriptions.confirm(reply, to: frame) {
                return
            }
            removeFirst()
            switch request.kind {
            // The proxy's own login must be restored.
            case .setup(.reset): releaseLink()
            case .setup(.transaction): break
            case .subscribe where others != nil: break
            case .setup: others?.setupChanged(at: request.side)
            case .subscribe where isSubscriber: link?.dedicate()
            case .subscribe: releaseLink(keeping: nodeSetup)
            default: break
            }
            return
        }
        guard let error = request.finalError(after: received) else {
            return repeatElsewhere(request, after: received.withoutCode.error)
        }
        if error.effect == .unknown { proxy.counts.unknownOutcomes += 1 }
        pass(error == received ? reply : ByteBuffer(string: "-\(error.text)\r\n"))
        removeFirst(isRefused: true)
        if case .setup = request.kind { link?.isUncertain = true }
        if request.side == .others, error.code == "NOAUTH" { others?.loginWasDemanded() }
    }

    private func repeatElsewhere(_ request: ProxyRequest, after error: ErrorReply) {
        let isInDoubt = request.isInDoubt || request.isWrite && error.leavesDoubt
        if error.failure == .unnumbered { proxy.stopNumbering(request) }
        // Its number would keep the window from moving. A later one must stay above it.
        if !isInDoubt, table.requests.dropFirst().allSatisfy({ $0.envelope == nil }) {
            proxy.closeNumber(of: request)
            request.sentAt = (proxy.ticks, proxy.ticks)
        }
        leaveNode(.unavailable, "replies: \(error.text)")
        request.isInDoubt = isInDoubt
    }

    func isMessage(_ bytes: ByteBuffer) -> Bool {
        setup.subscriptions.isMessage(bytes, in: setup.version)
    }

    /// Passes on a reply from the node, or a part of it.
    func pass(_ bytes: ByteBuffer) {
        (progressTick, failure) = (proxy.ticks, nil)
        var bytes = bytes
        if let request = table.first, request.awaitsMark, let frame = request.frame {
            request.awaitsMark = false
            if let mark = bytes.readMark() { setup.seenMarks.record(mark, readBy: frame) }
        }
        write(bytes)
    }

    func answer(_ reply: RESPValue) {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: setup.version)
        writer.value(reply)
        write(writer.buffer)
        removeFirst(isRefused: reply.asError != nil)
    }

    func write(_ bytes: ByteBuffer) {
        socket?.write(bytes)
        unreadBytes += bytes.readableBytes
        hasUnflushedReplies = true
    }

    private func removeFirst(isRefused: Bool = false) {
        let request = table.removeFirst()
        setup.record(request, isRefused: isRefused)
        proxy.closeNumber(of: request)
        if table.isEmpty { proxy.memory.endTurn(of: id, at: proxy.ticks) }
    }

    // MARK: The link

    private func readyLink() -> Link? {
        if link == nil, failure?.pause.contains(proxy.ticks) != true {
            link = proxy.link(for: self, with: nodeSetup, avoiding: failure?.node)
        }
        return link?.isReady == true ? link : nil
    }

    /// Sends the MULTI that the proxy has answered. A new link gets it with the setup.
    func beginTransaction() {
        link?.restore([ByteBuffer(staticString: "MULTI\r\n")])
        setup.noteBegun()
    }

    private func checkNode() {
        guard let link else { return }
        switch proxy.standing(of: link.node) {
        case .good:
            guard (proxy.ticks - link.lentAt).isMultiple(of: ProxyLimits.awayTicks) else { return }
            link.isAway = proxy.ranking.leader(of: setup.database) ?? link.node != link.node
        case .gone: leaveNode(.silent, "is silent")
        case .poor:
            guard !isSubscriber, !link.isStreaming, !setup.transaction.isWatching,
                table.requests.prefix(table.sentCount).allSatisfy(\.isRepeatable)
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
        if hasRequestsInFlight, proxy.unreadyReason == nil { table.first?.setbacks += 1 }
        if hasRequestsInFlight { table.linkEnded() }
        setup.linkEnded()
        // After a judgment the next node is known to be better.
        let isJudged = cause == .silent || cause == .unready
        let ticks = min(max(1, 2 * (failure?.pause.count ?? 0)), ProxyLimits.backoffTicksMax)
        failure = (link.node, reason, proxy.ticks..<proxy.ticks + (isJudged ? 0 : ticks))
    }

    private func shareLink() {
        guard let link, link.isAway || proxy.pool.wantsIdleLinks, !isSubscriber,
            setup.transaction.isEmpty
        else { return }
        releaseLink(keeping: nodeSetup)
    }

    func releaseLink(keeping setup: [ByteBuffer]? = nil) {
        guard let link = link.take() else { return }
        guard !hasRequestsInFlight, !isSubscriber, link.isReady, link.bufferedBytes == 0 else {
            return link.drop()
        }
        link.release(keeping: setup)
    }

    /// Resets the link if requests are in flight, so that the node drops those that wait.
    func close(discarding: Bool = false) {
        guard let socket = socket.take() else { return }
        releaseLink()
        others?.dropLink()
        for request in table.requests { proxy.closeNumber(of: request) }
        (table, setup, unreadBytes) = (RequestTable(), ClientSetup(), 0)
        countMemory()
        proxy.memory.endTurn(of: id, at: proxy.ticks)
        proxy.counts.clients -= 1
        if discarding { socket.reset() } else { socket.close() }
    }

    private func countMemory() {
        let replyBytes = unreadBytes + (link?.bufferedBytes ?? 0) + (others?.heldBytes ?? 0)
        let bytes = table.memoryBytes + setup.transaction.byteCount + 2 * replyBytes
        proxy.count(growth: bytes - countedBytes)
        countedBytes = bytes
    }
}
