// Decides in which order requests are sent on a connection to another node, whose replies come back
// in the same order. It does no I/O; `Forwarder` owns the connection.
//
// Clients share the connection, and one client may queue hundreds of requests. So the number of
// requests in flight is limited, and clients are served round-robin. Each client's requests keep
// their order.

import NIOCore

struct ForwardQueue {
    private struct Entry {
        var request: ByteBuffer
        var target: ReplyTarget
        /// The tick at which it was added.
        var tick: Int
    }

    private struct Client {
        var waiting = CircularBuffer<Entry>(initialCapacity: 1)
        /// The number of its requests in flight.
        var sent = 0
    }

    /// The clients with queued or in-flight requests, by connection id.
    private var clients: [UInt64: Client] = [:]
    /// The connections with waiting requests.
    private var rotation = Rotation<UInt64>()
    /// Requests that were sent and have no reply yet, the oldest first.
    private var sent = CircularBuffer<ReplyTarget>()
    /// Bytes of the requests that wait to be sent.
    private(set) var waitingBytes = 0

    var isEmpty: Bool { clients.isEmpty }
    var hasWaiting: Bool { !rotation.isEmpty }

    mutating func append(_ request: ByteBuffer, for target: ReplyTarget, at tick: Int) {
        waitingBytes += request.readableBytes
        var client = clients.removeValue(forKey: target.connection) ?? Client()
        if client.waiting.isEmpty { rotation.add(target.connection, isBusy: client.sent > 0) }
        client.waiting.append(Entry(request: request, target: target, tick: tick))
        clients[target.connection] = client
    }

    /// Returns the next request to send, whose reply is then expected.
    mutating func next() -> ByteBuffer? {
        guard sent.count < Limits.forwardedMax, let connection = rotation.next(),
            let next = clients[connection]?.waiting.popFirst()
        else { return nil }
        clients[connection]?.sent += 1
        if clients[connection]?.waiting.isEmpty == false { rotation.add(connection, isBusy: true) }
        waitingBytes -= next.request.readableBytes
        sent.append(next.target)
        return next.request
    }

    /// Returns the target of the next reply.
    mutating func answered() -> ReplyTarget? {
        guard let target = sent.popFirst() else { return nil }
        clients[target.connection]?.sent -= 1
        if let client = clients[target.connection], client.sent == 0, client.waiting.isEmpty {
            clients[target.connection] = nil
        }
        return target
    }

    /// Removes the requests that were added before `tick` and are not sent yet. Returns their
    /// targets.
    mutating func expire(before tick: Int) -> [ReplyTarget] {
        guard hasWaiting else { return [] }
        var expired: [ReplyTarget] = []
        for (connection, var client) in clients {
            guard let first = client.waiting.first, first.tick < tick else { continue }
            while let entry = client.waiting.first, entry.tick < tick {
                client.waiting.removeFirst()
                waitingBytes -= entry.request.readableBytes
                expired.append(entry.target)
            }
            let isIdle = client.waiting.isEmpty && client.sent == 0
            clients[connection] = isIdle ? nil : client
        }
        guard !expired.isEmpty else { return [] }
        rotation = Rotation()
        for (connection, client) in clients where !client.waiting.isEmpty {
            rotation.add(connection, isBusy: client.sent > 0)
        }
        return expired
    }

    /// Empties the queue. Returns the targets of the requests that were sent, and of those that
    /// were not.
    mutating func removeAll() -> (sent: [ReplyTarget], unsent: [ReplyTarget]) {
        var unsent: [ReplyTarget] = []
        while let connection = rotation.next() {
            unsent += clients[connection]?.waiting.map(\.target) ?? []
        }
        defer { self = ForwardQueue() }
        return (Array(sent), unsent)
    }
}
