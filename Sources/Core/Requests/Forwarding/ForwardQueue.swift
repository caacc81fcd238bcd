// Orders the client requests that this node forwards to a peer. The peer replies in the order in
// which it receives the requests. The queue does no I/O; `Forwarder` owns the peer connection.
//
// All clients share the peer connection, and one client may queue hundreds of requests. So the
// number of requests in flight is limited, and clients take turns, one request each. A client that
// has nothing in flight when it joins the queue goes first, up to eight such clients in a row (see
// `FairQueue`). Each client's requests keep their order.
//
// A write in flight can still wait at the peer, behind scripts or large replies. If its client
// gives it up, the connection is recalled: this node closes its sending side, and the peer refuses
// the writes that it has not logged. It answers the others as usual, so no outcome becomes unknown.

import Commands
import HoldfastWire
package import NIOCore

/// The requests for one peer: waiting to be sent, or in flight (sent, with no reply yet).
///
/// Call `append` for each request, `takeNextToSend` while the socket is writable, and
/// `takeReplyTarget` for each reply.
package struct ForwardQueue {
    /// The id of a client's connection to this node, `ReplyTarget.connection`.
    private typealias ClientID = UInt64

    private struct QueuedRequest {
        var bytes: ByteBuffer
        var replyTo: ReplyTarget
        var ticket: ForwardTicket?
        var queuedAtTick: Int
        var hasWaited: Bool
    }

    private struct SentRequest {
        var target: ReplyTarget
        var ticket: ForwardTicket?
        var byteCount: Int
        var queuedAtTick: Int
        var hasWaited: Bool
    }

    private struct Client {
        var hasGivenUp = false
        var waiting = CircularBuffer<QueuedRequest>(initialCapacity: 1)
        var inFlightCount = 0

        var hasRequestsInFlight: Bool { inFlightCount > 0 }
        var isIdle: Bool { waiting.isEmpty && !hasRequestsInFlight }
    }

    /// The clients with requests that are waiting or in flight.
    private var clients: [ClientID: Client] = [:]
    /// The clients with waiting requests, each once, in the order in which they are served.
    private var turnOrder = FairQueue<ClientID>()
    /// The reply targets of the requests in flight, the oldest first.
    private var inFlight = CircularBuffer<SentRequest>()
    private var inFlightBytes = 0
    private var isRecalled = false
    /// The total size of the waiting requests.
    package private(set) var waitingBytes = 0

    package init() {}

    package var isEmpty: Bool { clients.isEmpty }
    package var hasWaiting: Bool { !turnOrder.isEmpty }
    /// Where the next reply goes.
    package var replyTarget: ReplyTarget? { inFlight.first?.target }
    /// Whether a recalled connection has got all replies. Close it, and call `removeAll`.
    package var isDrained: Bool { isRecalled && inFlight.isEmpty }

    /// Queues a request behind the others of its client. Its reply must be delivered to `target`.
    package mutating func append(
        _ request: ByteBuffer,
        for target: ReplyTarget,
        ticket: ForwardTicket? = nil,
        hasWaited: Bool = false,
        at tick: Int
    ) {
        let clientID = target.connection
        waitingBytes += request.readableBytes
        // Take the client out of the dictionary, so that appending does not copy its buffer.
        var client = clients.removeValue(forKey: clientID) ?? Client()
        if client.waiting.isEmpty { turnOrder.add(clientID, isBusy: client.hasRequestsInFlight) }
        client.waiting.append(
            QueuedRequest(
                bytes: request,
                replyTo: target,
                ticket: ticket,
                queuedAtTick: tick,
                hasWaited: hasWaited
            )
        )
        clients[clientID] = client
    }

    /// Removes the next waiting request and counts it as in flight. Returns `nil` if none is
    /// waiting, or if too much is in flight.
    package mutating func takeNextToSend() -> ByteBuffer? {
        guard inFlight.count < Limits.forwardsInFlightMax,
            inFlightBytes < Limits.forwardBytesInFlightMax, !isRecalled,
            let clientID = turnOrder.next(),
            let request = clients[clientID]?.waiting.popFirst()
        else { return nil }
        clients[clientID]?.inFlightCount += 1
        if let client = clients[clientID], !client.waiting.isEmpty {
            turnOrder.add(clientID, isBusy: true)
        }
        waitingBytes -= request.bytes.readableBytes
        inFlightBytes += request.bytes.readableBytes
        inFlight.append(
            SentRequest(
                target: request.replyTo,
                ticket: request.ticket,
                byteCount: request.bytes.readableBytes,
                queuedAtTick: request.queuedAtTick,
                hasWaited: request.hasWaited
            )
        )
        return request.ticket.map { $0.frame.bytes(after: $0.nextEnvelope().arguments) }
            ?? request.bytes
    }

    /// Removes the oldest request in flight, whose reply has arrived, and returns where that reply
    /// goes. Returns `nil` if no request is in flight.
    package mutating func takeReplyTarget() -> ReplyTarget? {
        guard let sent = inFlight.popFirst() else { return nil }
        inFlightBytes -= sent.byteCount
        let clientID = sent.target.connection
        clients[clientID]?.inFlightCount -= 1
        if let client = clients[clientID], client.isIdle { clients[clientID] = nil }
        return sent.target
    }

    /// Removes the waiting requests that were queued before `tick`, and returns their reply
    /// targets. Requests in flight stay, because replies are matched to them by order alone.
    package mutating func expire(before tick: Int) -> [ReplyTarget] {
        hasWaiting ? removeWaiting(of: clients.keys, before: tick) : []
    }

    /// Does the same for all waiting requests of these clients.
    package mutating func withdraw(_ connections: Set<UInt64>) -> [ReplyTarget] {
        for id in connections { clients[id]?.hasGivenUp = true }
        return hasWaiting ? removeWaiting(of: connections, before: .max) : []
    }

    /// Returns `true` once if the sending side must be closed. Call it after `withdraw`, and at
    /// each tick. A new request gets a whole tick first, in which nearly all are answered.
    package mutating func recall(at tick: Int) -> Bool {
        guard !isRecalled else { return false }
        isRecalled = inFlight.contains {
            (tick - $0.queuedAtTick > 1 || $0.hasWaited)
                && clients[$0.target.connection]?.hasGivenUp == true
        }
        return isRecalled
    }

    /// Returns the bytes to send at this tick, for the peer's `ForwarderWatch`. They get no reply.
    package func signOfLife(at tick: Int) -> ByteBuffer? {
        guard !isRecalled, let oldest = inFlight.first, tick - oldest.queuedAtTick > 1 else {
            return nil
        }
        return ByteBuffer(staticString: "\r\n")
    }

    private mutating func removeWaiting(of some: some Sequence<ClientID>, before tick: Int)
        -> [ReplyTarget]
    {
        var expired: [ReplyTarget] = []
        for clientID in some.sorted() {
            guard var client = clients[clientID], let oldest = client.waiting.first,
                oldest.queuedAtTick < tick
            else { continue }
            while let request = client.waiting.first, request.queuedAtTick < tick {
                client.waiting.removeFirst()
                waitingBytes -= request.bytes.readableBytes
                expired.append(request.replyTo)
            }
            clients[clientID] = client.isIdle ? nil : client
        }
        if !expired.isEmpty { rebuildTurnOrder() }
        return expired
    }

    /// Drops the clients with nothing left to send from the turn order. `FairQueue` cannot remove a
    /// given element, so the order is rebuilt, and the other clients lose their positions.
    private mutating func rebuildTurnOrder() {
        turnOrder = FairQueue()
        for (clientID, client) in clients.sorted(by: { $0.key < $1.key })
        where !client.waiting.isEmpty {
            turnOrder.add(clientID, isBusy: client.hasRequestsInFlight)
        }
    }

    /// Empties the queue and returns the reply targets. The peer may have executed the `sent`
    /// requests; it has never seen the `unsent` ones.
    package mutating func removeAll() -> (sent: [ReplyTarget], unsent: [ReplyTarget]) {
        var unsent: [ReplyTarget] = []
        while let clientID = turnOrder.next() {
            unsent += clients[clientID]?.waiting.map(\.replyTo) ?? []
        }
        let sent = inFlight.map(\.target)
        self = ForwardQueue()
        return (sent, unsent)
    }
}
