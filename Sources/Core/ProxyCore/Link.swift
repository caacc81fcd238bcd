// A connection to a node's standalone port or to the old Redis, which serves one client at a time.
//
// The proxy's own requests, which log in and restore a client's setup, come first. The client's are
// sent only after their replies: they must not run as another user, or outside their transaction.

import Commands
import HoldfastWire
import NIOCore

final class Link: SocketDelegate {
    /// 0 for the old Redis.
    let node: UInt64
    /// In milliseconds.
    let createdAt: UInt64
    /// `nil` while the link is idle.
    private(set) var client: ProxyClient?
    /// The tick at which it was last lent or returned, or received bytes.
    private(set) var usedAt = 0
    private(set) var lentAt = 0
    /// Whether a client may have changed its login, database or transaction.
    var isChanged = false
    /// Whether it may differ from its client's `ClientSetup`: a refused HELLO can have logged in.
    var isUncertain = false
    /// Whether another node leads its client's database.
    var isAway = false
    /// The setup that its last client has left.
    private(set) var keptSetup: [ByteBuffer] = []
    /// Whether the client has got the start of the current reply.
    private(set) var isStreaming = false
    /// Whether that is a message for a subscriber.
    private var isInMessage = false
    private(set) var socket: (any ProxySocket)?

    private unowned let proxy: Proxy
    private let oldRedis: OldRedis?
    private var isOpen = false
    private var isCounted = false {
        didSet { proxy.pool.lentCount += (isCounted ? 1 : 0) - (oldValue ? 1 : 0) }
    }
    private var scanner = ReplyScanner()
    /// The proxy's requests that wait for the connection.
    private var unsent: [ByteBuffer] = []
    /// For each of its requests without a reply, whether it restores a client's setup.
    private var expected = CircularBuffer<Bool>(initialCapacity: 1)
    /// Whether the client's requests need not wait for that reply.
    private var isAhead = false

    init(to address: Pulse.Member, _ proxy: Proxy) {
        (node, createdAt, self.proxy, oldRedis) = (address.id, proxy.checkedAt, proxy, nil)
        socket = proxy.host.connect(to: address, for: self)
        proxy.memory.linkBytes += memoryBytes
        logIn()
    }

    init(to redis: OldRedis, for client: ProxyClient, _ proxy: Proxy) {
        (node, createdAt, self.proxy, oldRedis, self.client) = (0, 0, proxy, redis, client)
        socket = redis.connect(self)
        proxy.memory.linkBytes += memoryBytes
        logIn()
    }

    private var memoryBytes: Int { oldRedis?.linkBytes ?? ProxyLimits.linkBytes }
    var isReady: Bool { isOpen && (expected.isEmpty || isAhead) }
    var bufferedBytes: Int { scanner.bufferedBytes }

    func lend(to client: ProxyClient, with setup: [ByteBuffer]) {
        (self.client, isCounted, usedAt, lentAt) = (client, true, proxy.ticks, proxy.ticks)
        isAway = false
        guard setup != keptSetup else { return }
        clear()
        restore(setup)
    }

    /// Sends requests that the client has sent before, and whose replies it has.
    func restore(_ requests: [ByteBuffer]) {
        if !requests.isEmpty { isChanged = true }
        send(requests, isClients: true)
    }

    /// Begins a transaction at the old Redis. That spares a round trip, and is safe because Redis
    /// refuses no MULTI of a client whose next command it would run.
    func beginAhead() {
        socket?.write(ByteBuffer(staticString: "MULTI\r\n"))
        expected.append(true)
        isAhead = true
    }

    /// Call this when the link can serve no other client anymore.
    func dedicate() { isCounted = false }

    func tick() {
        guard isCounted, proxy.ticks - usedAt >= ProxyLimits.patienceTicks else { return }
        if proxy.memory.hasRoomForLinks, proxy.pool.exemptsStalledLink() { isCounted = false }
    }

    /// Returns the link to the pool. With `setup`, its client may come back.
    func release(keeping setup: [ByteBuffer]?) {
        (client, isCounted, usedAt) = (nil, false, proxy.ticks)
        socket?.isReading = true
        if let setup, !isUncertain { keptSetup = setup } else { clear() }
        proxy.pool.add(self)
    }

    /// Makes the link like a new one.
    private func clear() {
        guard isChanged else { return }
        (isChanged, isUncertain, keptSetup) = (false, false, [])
        send([ByteBuffer(staticString: "RESET\r\n")], isClients: false)
        logIn()
    }

    private func logIn() {
        let login = oldRedis == nil ? proxy.loginRequest : oldRedis?.loginRequest
        if let login { send([login], isClients: false) }
    }

    private func send(_ requests: [ByteBuffer], isClients: Bool) {
        guard !requests.isEmpty else { return }
        expected.append(contentsOf: requests.map { _ in isClients })
        unsent += requests
        if isOpen { opened() }
    }

    func drop() {
        (client, isCounted) = (nil, false)
        if socket != nil { proxy.memory.linkBytes -= memoryBytes }
        socket.take()?.reset()
    }

    // MARK: Events

    func opened() {
        isOpen = true
        for request in unsent { socket?.write(request) }
        if unsent.isEmpty { client?.advance() } else { socket?.flush() }
        unsent = []
    }

    func received(_ bytes: inout ByteBuffer) {
        if oldRedis == nil { proxy.ranking.received(from: node) }
        usedAt = proxy.ticks
        let client = client
        defer { client?.advance() }
        scanner.feed(&bytes)
        do {
            while socket != nil, let reply = try scanner.next() { take(reply) }
        } catch {
            return closed(because: "sent an invalid reply")
        }
        let limit = proxy.memory.isShort ? ProxyLimits.smallBytes : ProxyLimits.replyBytesMax
        guard isReady, scanner.bufferedBytes > (isStreaming ? 0 : limit), let client = self.client
        else { return }
        if !isStreaming, let others = client.others, others.needsWholeReply {
            guard scanner.bufferedBytes > ProxyLimits.wholeReplyBytesMax || proxy.memory.isFull
            else { return }
            let reason = "has sent more keys than the proxy can hold: use SCAN"
            return oldRedis == nil ? closed(because: reason) : others.abandon(reason)
        }
        let part = scanner.takePart()
        if !isStreaming { (isStreaming, isInMessage) = (true, client.isMessage(part)) }
        if isInMessage { client.write(part) } else { client.pass(part) }
    }

    private func take(_ reply: ByteBuffer) {
        let isMessage = isStreaming ? isInMessage : client?.isMessage(reply) == true
        let received = isStreaming ? nil : reply.asError
        isStreaming = false
        guard !isMessage else { return client?.write(reply) ?? () }
        guard let isClients = expected.popFirst() else {
            let others = oldRedis == nil ? nil : client?.others
            if let client, others?.hasRequestsInFlight ?? client.hasRequestsInFlight {
                return client.take(reply, received)
            }
            // As after MONITOR.
            if others?.hasMessages == true { return client?.write(reply) ?? () }
            return closed(because: "replies: \(received?.text ?? "without a request")")
        }
        isAhead = false
        guard let error = received else { return }
        if let others = client?.others, oldRedis != nil {
            return others.abandon("refuses the connection's setup: \(error.text)")
        }
        if isClients, !error.isTooManyClients, !["UNAVAILABLE", "OVERLOADED"].contains(error.code) {
            client?.setupWasRefused(error)
        }
        if !isClients, error.isDenial {
            proxy.refused(at: node, "refuses the proxy's login: \(error.text)")
        }
        closed(because: "replies: \(error.text)")
    }

    func becameWritable() { client?.advance() }

    func closed(because reason: String) {
        // The older connection for pulses may still work, as after a change of keys.
        if !isOpen { proxy.refused(at: node, reason) }
        guard let client else { return drop() }
        if oldRedis == nil {
            client.leaveNode(.brokenLink, reason)
        } else {
            client.others?.linkEnded(reason)
        }
        client.advance()
    }
}
