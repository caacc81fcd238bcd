// Chooses the side for each request of a client, and sends those for the old Redis on a link that
// only this client uses. Requests are in flight on one side at a time, so their order holds.
//
// It must never send a request to the old Redis twice, run a part of a transaction, or let one side
// wait for the other except for the order of replies.

import Commands
import HoldfastWire
import NIOCore

final class OthersSide {
    private(set) var link: Link?
    /// Whether the old Redis may send messages. The client must notice if it misses one.
    private(set) var hasMessages = false

    private let redis: OldRedis
    private unowned let client: ProxyClient
    private unowned let proxy: Proxy
    private var hasSessions = false
    /// Whether the client caches all that it reads, until the old Redis reports a change.
    private var isCaching = false
    private var hasClosedOutput = false
    /// Why the last link has ended, and the count of replies after the requests that had arrived.
    private var failure: (reason: String, tick: Int, end: UInt64) = ("", -1, 0)

    init(_ redis: OldRedis, _ client: ProxyClient, _ proxy: Proxy) {
        (self.redis, self.client, self.proxy) = (redis, client, proxy)
    }

    var hasRequestsInFlight: Bool { client.table.lastSent?.side == .others }
    var heldBytes: Int {
        (link?.bufferedBytes ?? 0) + (client.table.first?.listing?.byteCount ?? 0)
    }
    /// Whether the next request fails without a new link.
    private var hasJustFailed: Bool {
        failure.tick == proxy.ticks && client.table.answeredCount < failure.end
    }
    /// Whether the client's login is for the old Redis. Holdfast's passwords must not go there.
    private var takesLogin: Bool { proxy.login != nil || redis.demandsLogin == true }

    func request(for frame: RequestFrame, tick: Int) -> ProxyRequest {
        let route = redis.router.route(of: frame)
        let request: ProxyRequest
        switch route {
        case .sessions:
            request = client.request(for: frame, tick: tick)
            hasSessions = true
            proxy.counts.sessionRequests += 1
        case .search, .listing:
            var asked = frame
            let listing = Listing(&asked, isSearch: route != .listing(isSearch: false))
            request = ProxyRequest(asked, as: .read, tick: tick)
            request.listing = listing
        case .either, .transaction:
            let asked = proxy.scripts.withoutUnknown(frame) ?? frame
            request = ProxyRequest(asked, proxy.reader, SeenMarks(), tick: tick)
            // A request behind this one may already need the script.
            proxy.scripts.record(frame, proxy.reader.secrets)
        case .messages where !frame.equals(0, "CLIENT") && !frame.equals(0, "MONITOR"):
            request = ProxyRequest(frame, as: .subscribe, tick: tick)
        case _ where frame.equals(0, "WATCH"):
            request = ProxyRequest(frame, as: .setup(.transaction(.watch([]))), tick: tick)
        default: request = ProxyRequest(frame, as: .loneWrite, tick: tick)
        }
        request.route = route
        return request
    }

    // MARK: The choice

    /// Sends or answers the first waiting request. Returns `false` if it must wait, and `nil` if it
    /// is for a node.
    func start(_ request: ProxyRequest) -> Bool? {
        guard let frame = request.frame else { return nil }
        let previous = client.table.lastSent
        let transaction = client.setup.transaction
        request.side = side(of: request)
        if request.wasSent, request.side == .others {
            return previous == nil && fail(.unknown("the old Redis \(failure.reason)"))
        }
        if let error = refusal(of: request, frame) {
            guard previous == nil else { return false }
            proxy.counts.mixedRequests += 1
            client.answer(RESPValue(error))
            return true
        }
        if let previous {
            guard request.side == .others else { return nil }
            let isDoomed = transaction.hasFailed || transaction.hasLostWatch
            return request.mayFollow(previous) && !(isDoomed && previous.isQueued) && send(request)
        }
        if answerLocally(request) { return true }
        if request.isInTransaction, transaction.owner == nil {
            client.setup.claimTransaction(for: request.side, by: Router.prefix(frame, request.key))
        }
        guard request.side == .sessions else { return send(request) }
        if transaction.isOpen, !transaction.hasBegun { client.beginTransaction() }
        return nil
    }

    private func side(of request: ProxyRequest) -> Side {
        let transaction = client.setup.transaction
        switch request.route {
        case .sessions, .search: return .sessions
        case .others, .listing, .messages, .refused: return .others
        case .either where transaction.isOpen: return transaction.owner?.side ?? .others
        case .transaction where transaction.isOpen || transaction.owner != nil:
            return transaction.owner?.side ?? .others
        case .either, .transaction:
            if hasMessages { return .others }
            let isDown = redis.problem != nil || hasJustFailed || request.wasSent
            let asksNode = request.hasLogin && !takesLogin && proxy.unreadyReason == nil
            return isDown || asksNode ? .sessions : .others
        }
    }

    private func refusal(of request: ProxyRequest, _ frame: RequestFrame) -> ErrorReply? {
        if case .refused(let error) = request.route { return error }
        if request.isQueued, ["SELECT", "HELLO", "AUTH"].contains(where: { frame.equals(0, $0) }) {
            return .notDone("ERR the proxy passes on no SELECT, HELLO or AUTH in a transaction")
        }
        if isCaching, request.side == .sessions {
            return .notDone("ERR with CLIENT TRACKING, the client would miss a logout")
        }
        guard request.isInTransaction, let (side, prefix) = client.setup.transaction.owner,
            side != request.side
        else { return nil }
        let own = Router.prefix(frame, request.key)
        return side == .sessions ? Router.mixed(prefix, own) : Router.mixed(own, prefix)
    }

    /// Answers the first request if neither side must see it.
    private func answerLocally(_ request: ProxyRequest) -> Bool {
        let transaction = client.setup.transaction
        let wantsLogin = request.side == .others ? takesLogin : proxy.login == nil
        request.hidesLogin = !wantsLogin
        switch request.kind {
        // Its side is known only from the next request.
        case .setup(.transaction(.multi)) where !transaction.isOpen: client.answer(.ok)
        case .setup(.authenticate) where !wantsLogin: client.answer(.ok)
        case .setup(.transaction(.unwatch)) where request.side == .others && link == nil:
            client.answer(.ok)
        case .setup(.reset):
            (hasMessages, isCaching) = (false, false)
            link.take()?.drop()
            client.releaseLink()
            client.answer(.status("RESET"))
        default:
            guard request.side == .others, client.answerLocally(request) else { return false }
            let end = transaction.hasBegun ? "DISCARD\r\n" : "UNWATCH\r\n"
            link?.restore([ByteBuffer(string: end)])
        }
        return true
    }

    // MARK: The link

    private func send(_ request: ProxyRequest) -> Bool {
        if !hasRequestsInFlight, let problem = problemForNewRequest {
            // Clients know this code from a restart of Redis, and try again.
            return fail(.notDone("LOADING the old Redis \(problem)"))
        }
        if link == nil, redis.demandsLogin != nil {
            link = Link(to: redis, for: client, proxy)
            link?.restore(client.setup.othersRequests(withLogin: takesLogin))
        }
        guard let link, link.isReady, link.socket?.isWritable == true, let frame = request.frame
        else { return false }
        if client.setup.transaction.isOpen, !client.setup.transaction.hasBegun {
            link.beginAhead()
            client.setup.noteBegun()
        }
        if request.route == .messages { noteMessages(frame) }
        link.socket?.write(request.withoutHiddenLogin ?? frame.bytes)
        request.wasSent = true
        proxy.counts.othersRequests += 1
        client.table.noteSent()
        return true
    }

    private func fail(_ error: ErrorReply) -> Bool {
        proxy.counts.othersFailures += 1
        client.answer(RESPValue(error))
        return true
    }

    private var problemForNewRequest: String? {
        if hasJustFailed { return failure.reason }
        return redis.demandsLogin == nil || isInTheWay ? redis.problem : nil
    }

    /// Whether a silent Redis keeps sessions waiting. If not, its client decides how long to wait.
    private var isInTheWay: Bool {
        guard redis.isSilent, !hasMessages else { return false }
        let requests = client.table.requests
        return proxy.memory.isShort || hasSessions && !client.table.hasCapacity
            || requests.first?.route == .either || requests.contains(where: \.needsNode)
    }

    private func noteMessages(_ frame: RequestFrame) {
        hasMessages = true
        guard frame.equals(0, "CLIENT"), frame.count > 2 else { return }
        isCaching =
            frame.equals(2, "ON") && !(3..<frame.count).contains { frame.equals($0, "OPTIN") }
    }

    /// Lets the old Redis see the end of the client's input, which ends a blocking command.
    func inputEnded() {
        guard hasRequestsInFlight, !hasClosedOutput else { return }
        hasClosedOutput = true
        link?.socket?.closeOutput()
    }

    func tick() {
        let first = client.table.first
        if hasRequestsInFlight {
            if isInTheWay { abandon("is silent") }
        } else if first?.route == .either, client.hasRequestsInFlight {
            if proxy.unreadyReason != nil, redis.problem == nil { client.leaveNode(nil, "") }
        } else if first == nil, !hasMessages, !proxy.memory.hasRoomForLinks,
            client.setup.transaction.owner?.side != .others
        {
            link.take()?.drop()
        }
    }

    /// Call this when one side has accepted a change of the client's setup, which the other lacks.
    func setupChanged(at side: Side) {
        guard side == .others else { return dropLink() }
        client.releaseLink()
        client.setup.linkEnded()
    }

    /// The old Redis may have got a password since the link was opened.
    func loginWasDemanded() {
        redis.doubtOpenAccess()
        if !hasRequestsInFlight, !hasMessages { dropLink() }
    }

    /// Workers reconnect after a closed connection, but many end at an error. So a client that has
    /// no sessions sees what it would see without the proxy.
    func linkEnded(_ reason: String) {
        let isBusy = hasRequestsInFlight && client.table.first?.route != .either
        if isBusy, !hasSessions { client.close() } else { abandon(reason) }
    }

    /// Drops the link. Its requests in flight get an error when their turn comes again.
    func abandon(_ reason: String) {
        guard !hasMessages, link?.isStreaming != true else { return client.close() }
        if client.table.first?.side == .others {
            let end = client.table.answeredCount + UInt64(client.table.requests.count)
            failure = (reason, proxy.ticks, end)
        }
        if hasRequestsInFlight { client.table.linkEnded() }
        dropLink()
    }

    func dropLink() {
        link.take()?.drop()
        if client.setup.transaction.owner?.side == .others { client.setup.loseTransaction() }
    }

    // MARK: Replies

    /// Whether the next reply may not be passed on in parts, between which a message could come.
    var needsWholeReply: Bool { hasMessages || client.table.first?.listing != nil }

    /// Returns a reply as its client gets it; `nil` if the request now waits for the other side.
    func complete(_ reply: ByteBuffer, to request: ProxyRequest) -> ByteBuffer? {
        guard request.listing != nil, !request.isQueued else { return reply }
        if let whole = request.listing?.take(reply, from: request.side, redis.router.names) {
            return whole
        }
        request.route = .listing(isSearch: true)
        client.table.linkEnded()
        return nil
    }
}
