// State machine of one pipelined connection. It decides which request to send next, which caller a
// reply belongs to, and when the connection has timed out. It does no I/O and reads no clock;
// `ConnectionCore` executes its decisions.
//
// A request is first in `waiting`, then in `inFlight`. Replies arrive in request order, so each
// reply belongs to the oldest request in flight.
//
// It must never:
// - deliver a reply to the wrong caller;
// - report a request as unsent once `nextToSend` has returned its bytes, because the server may
//   have executed it.

import NIOCore

/// Identifies a request while a caller waits for it.
typealias RequestID = ObjectIdentifier

/// The request queues and timeouts of a connection. `Caller` is an opaque completion handler.
struct ConnectionMachine<Caller> {
    /// The timeouts and queue limits of a connection.
    struct Bounds {
        /// Time limit for connecting and the reply to HELLO together.
        var connect: TimeAmount
        /// How long a sent request may wait for its reply before the connection is closed.
        var attempt: TimeAmount
        /// How long no bytes may arrive while a reply is outstanding before the node is probed.
        var silence: TimeAmount
        /// Idle time after which HELLO is sent again before the next request.
        var idle: TimeAmount
        /// Maximum number of requests that are sent and not yet answered.
        var inFlight: Int
        /// Maximum number of requests that are queued and not yet sent.
        var waiting: Int
    }

    struct Request {
        var id: RequestID
        var caller: Caller
        var bytes: ByteBuffer
        var deadline: NIODeadline
    }

    /// A caller that gets no reply, and whether its request was sent.
    struct Unanswered {
        var caller: Caller
        var sent: Bool
    }

    enum Phase: Equatable {
        /// No socket yet. Next: `handshaking` when connected, `closed` if that fails.
        case connecting
        /// HELLO was sent. Next: `ready` with its reply.
        case handshaking
        /// Requests are sent. Back to `handshaking` if a request comes after `Bounds.idle`.
        case ready
        /// The connection has ended and no caller is waiting.
        case closed
    }

    private struct InFlightRequest {
        var id: RequestID
        /// `nil` if the caller has stopped waiting: the entry remains to discard the reply.
        var caller: Caller?
        var deadline: NIODeadline
        var sentAt: NIODeadline
    }

    private(set) var phase = Phase.connecting
    private let bounds: Bounds
    /// When the connect began, or when HELLO was sent again after an idle time.
    private var handshakeStartedAt: NIODeadline
    private var waiting = CircularBuffer<Request>()
    private var inFlight = CircularBuffer<InFlightRequest>()
    /// When bytes last arrived.
    private var receivedAt: NIODeadline
    /// When `tick` last returned `suspect`; limits how often the node is probed.
    private var suspectedAt: NIODeadline
    /// A lower bound on the deadlines of all pending requests; `nil` only if no caller waits. It
    /// may belong to a request that has ended, because only `expire` recomputes it.
    private var earliestDeadline: NIODeadline?

    init(bounds: Bounds, now: NIODeadline) {
        self.bounds = bounds
        handshakeStartedAt = now
        receivedAt = now
        suspectedAt = now
    }

    /// Whether no request is queued and no reply is outstanding.
    var isIdle: Bool { waiting.isEmpty && inFlight.isEmpty }

    // MARK: Requests

    /// Queues a request for `nextToSend` and returns `nil`. If the queue is full or the connection
    /// is closed, refuses the request and returns its caller.
    mutating func submit(_ request: Request) -> Caller? {
        guard phase != .closed, waiting.count < bounds.waiting else { return request.caller }
        waiting.append(request)
        earliestDeadline = min(earliestDeadline ?? request.deadline, request.deadline)
        return nil
    }

    /// Restarts the handshake after a long idle time. Returns `true` if HELLO must be sent again.
    ///
    /// A firewall may silently drop the packets of an idle connection. Requests wait for the HELLO
    /// reply, so if the connection is dead, they fail as unsent and are safe to retry.
    mutating func restartHandshakeIfIdle(now: NIODeadline) -> Bool {
        guard phase == .ready, inFlight.isEmpty, !waiting.isEmpty, receivedAt + bounds.idle <= now
        else { return false }
        phase = .handshaking
        handshakeStartedAt = now
        return true
    }

    /// Returns the bytes of the next request, if one may be sent now. From then on the request
    /// counts as sent, so the bytes must be written.
    mutating func nextToSend(now: NIODeadline) -> ByteBuffer? {
        guard phase == .ready, inFlight.count < bounds.inFlight else { return nil }
        guard let request = waiting.popFirst() else { return nil }
        inFlight.append(
            InFlightRequest(
                id: request.id,
                caller: request.caller,
                deadline: request.deadline,
                sentAt: now
            )
        )
        return request.bytes
    }

    /// Removes a caller that has stopped waiting. Returns `nil` if it was already answered.
    mutating func abandon(_ id: RequestID) -> Unanswered? {
        if let index = waiting.firstIndex(where: { $0.id == id }) {
            return Unanswered(caller: waiting.remove(at: index).caller, sent: false)
        }
        for index in inFlight.indices where inFlight[index].id == id {
            guard let caller = inFlight[index].caller else { continue }
            inFlight[index].caller = nil
            return Unanswered(caller: caller, sent: true)
        }
        return nil
    }

    // MARK: The socket

    /// Records that the socket is connected and HELLO is being sent.
    mutating func connected() {
        precondition(phase == .connecting)
        phase = .handshaking
    }

    /// Records that bytes arrived.
    mutating func received(now: NIODeadline) { receivedAt = now }

    enum ReplyAction {
        /// The reply was to HELLO.
        case handshakeCompleted
        case deliver(Caller)
        /// The caller has stopped waiting; discard the reply.
        case drop
        /// No request is outstanding: replies and requests no longer match.
        case close(String)
    }

    /// Assigns a complete reply to its request.
    mutating func matchReply() -> ReplyAction {
        switch phase {
        case .handshaking:
            phase = .ready
            return .handshakeCompleted
        case .ready:
            guard let sent = inFlight.popFirst() else { return .close("a reply without a request") }
            guard let caller = sent.caller else { return .drop }
            return .deliver(caller)
        case .connecting, .closed: return .close("a reply came while the connection was not open")
        }
    }

    /// Closes the connection and returns the callers that are still waiting, in request order.
    mutating func close() -> [Unanswered] {
        let unanswered =
            inFlight.compactMap(\.caller).map { Unanswered(caller: $0, sent: true) }
            + waiting.map { Unanswered(caller: $0.caller, sent: false) }
        inFlight.removeAll()
        waiting.removeAll()
        earliestDeadline = nil
        phase = .closed
        return unanswered
    }

    // MARK: Time

    enum TimeoutAction: Equatable {
        case keepOpen
        /// A reply is outstanding and the connection has been silent for too long: probe the node.
        case suspect
        case close(String)
    }

    /// Removes the callers whose deadline has passed, and checks the connection's timeouts.
    mutating func tick(now: NIODeadline) -> (expired: [Unanswered], action: TimeoutAction) {
        guard phase != .closed else { return ([], .keepOpen) }
        let expired = expire(now: now)
        if phase != .ready {
            guard handshakeStartedAt + bounds.connect <= now else { return (expired, .keepOpen) }
            let missing = phase == .connecting ? "connection" : "reply to HELLO"
            return (expired, .close("no \(missing) in time"))
        }
        guard let oldest = inFlight.first else { return (expired, .keepOpen) }
        if oldest.sentAt + bounds.attempt <= now {
            return (expired, .close("no reply in time"))
        }
        guard silenceStart(oldest) + bounds.silence <= now else { return (expired, .keepOpen) }
        suspectedAt = now
        return (expired, .suspect)
    }

    /// Returns when to call `tick` next; `nil` if no timeout is running.
    func nextTick() -> NIODeadline? {
        var next = earliestDeadline
        func consider(_ time: NIODeadline) { next = min(next ?? time, time) }
        switch phase {
        case .closed: return nil
        case .connecting, .handshaking: consider(handshakeStartedAt + bounds.connect)
        case .ready:
            guard let oldest = inFlight.first else { return next }
            consider(oldest.sentAt + bounds.attempt)
            consider(silenceStart(oldest) + bounds.silence)
        }
        return next
    }

    /// Returns the time from which `Bounds.silence` is counted.
    private func silenceStart(_ oldest: InFlightRequest) -> NIODeadline {
        max(oldest.sentAt, max(receivedAt, suspectedAt))
    }

    /// Removes and returns the callers whose deadline has passed.
    private mutating func expire(now: NIODeadline) -> [Unanswered] {
        guard let earliest = earliestDeadline, earliest <= now else { return [] }
        var expired: [Unanswered] = []
        var next: NIODeadline?
        for index in inFlight.indices {
            guard let caller = inFlight[index].caller else { continue }
            let deadline = inFlight[index].deadline
            if deadline <= now {
                expired.append(Unanswered(caller: caller, sent: true))
                inFlight[index].caller = nil
            } else {
                next = min(next ?? deadline, deadline)
            }
        }
        for request in waiting where request.deadline <= now {
            expired.append(Unanswered(caller: request.caller, sent: false))
        }
        waiting.removeAll { $0.deadline <= now }
        for request in waiting { next = min(next ?? request.deadline, request.deadline) }
        earliestDeadline = next
        return expired
    }
}
