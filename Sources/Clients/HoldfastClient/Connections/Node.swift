// Manages the connections to one node, and tracks whether the node is reachable.
//
// - A pooled connection is opened on first use.
// - When a pooled connection ends, the node counts as unreachable for a backoff period. During that
//   period `connection(now:)` fails at once, so that calls go to other nodes.
// - When a pooled connection is silent for too long, the node is probed with a PING. If the PING
//   gets no reply, all pooled connections are closed.

import HoldfastWire
import Logging
import NIOConcurrencyHelpers
import NIOCore

/// The connection pool for one cluster node.
final class Node: Sendable {
    let address: NodeAddress
    private let group: any EventLoopGroup
    private let configuration: HoldfastClient.Configuration
    private let tls: SharedTLS?
    private let logger: Logger
    /// Called, on any thread, when a connection ends or cannot be opened.
    private let connectionEnded: @Sendable () -> Void
    private let state: NIOLockedValueBox<State>

    /// How the node has treated this client's attempts to connect.
    struct Admission {
        var wasEverAccepted = false
        /// When an attempt last failed; `nil` if a later one succeeded.
        var failedAt: NIODeadline?
        /// The error of that attempt, if the node refused the client.
        var refusal: HoldfastError?
    }

    var admission: Admission { state.withLockedValue { $0.admission } }

    private struct State {
        /// The pool. An element is `nil` before its first use and after its connection has ended.
        var connections: [Connection?]
        /// Index of the connection that the next request uses.
        var nextIndex = 0
        /// Number of connections that ended or failed to open since the last successful HELLO.
        var failures = 0
        /// The end of the backoff. Until then, no pooled connection is opened or handed out.
        var backOffEnd: NIODeadline?
        /// The reason why the last connection ended.
        var closeReason = ""
        var admission = Admission()
        /// Indexes of the connections for which a probe is running.
        var activeProbes: Set<Int> = []
        /// Whether the pool is permanently closed: by the client's shutdown, or by `retire`.
        var isClosed = false
    }

    init(
        _ address: NodeAddress,
        group: any EventLoopGroup,
        configuration: HoldfastClient.Configuration,
        tls: SharedTLS?,
        logger: Logger,
        connectionEnded: @escaping @Sendable () -> Void
    ) {
        self.address = address
        self.group = group
        self.configuration = configuration
        self.tls = tls
        self.logger = logger
        self.connectionEnded = connectionEnded
        state = NIOLockedValueBox(
            State(connections: Array(repeating: nil, count: configuration.connectionsPerNode))
        )
    }

    // MARK: Requests

    /// Returns whether requests may be sent to the node now.
    func isReachable(now: NIODeadline) -> Bool {
        state.withLockedValue { state in
            guard !state.isClosed else { return false }
            guard let backOffEnd = state.backOffEnd else { return true }
            return backOffEnd <= now
        }
    }

    /// Returns the next connection in round-robin order. It may still be connecting. Fails during
    /// the backoff after a connection has ended, and after shutdown.
    func connection(now: NIODeadline) -> Result<Connection, AttemptFailure> {
        var new: Connection?
        let result: Result<Connection, AttemptFailure> = state.withLockedValue { state in
            if state.isClosed { return .failure(.notSent("the node is no longer in use")) }
            if let end = state.backOffEnd, now < end {
                return .failure(.notSent(state.closeReason))
            }
            let index = state.nextIndex
            state.nextIndex = (index + 1) % state.connections.count
            if let connection = state.connections[index] { return .success(connection) }
            let connection = makeConnection(index)
            (state.connections[index], new) = (connection, connection)
            return .success(connection)
        }
        if let new { open(new, TimeAmount(configuration.connectTimeout)) }
        return result
    }

    /// Sends a command on a connection of its own, so that no other request can delay it. Ignores
    /// the backoff.
    func requestSeparately(
        _ arguments: [String],
        timeout: Duration
    ) async -> Result<RESPValue, AttemptFailure> {
        let connection = makeSeparateConnection(timeout: timeout)
        open(connection, TimeAmount(timeout))
        let reply = await connection.request(
            ByteBuffer(request: arguments),
            deadline: .now() + TimeAmount(timeout)
        )
        connection.close("done")
        return reply
    }

    // MARK: Connection events

    private func makeConnection(_ index: Int) -> Connection {
        Connection(to: address, on: group.next(), bounds: .init(configuration)) {
            [weak self] event in
            switch event {
            case .ready: self?.resetBackoff()
            case .suspect: self?.probe(index)
            case .failed(let refusal): self?.recordFailure(refusal)
            case .closed(let reason): self?.handleClose(index, reason)
            }
        }
    }

    private func resetBackoff() {
        state.withLockedValue { state in
            state.failures = 0
            state.backOffEnd = nil
            state.admission = Admission(wasEverAccepted: true)
        }
    }

    private func recordFailure(_ refusal: HoldfastError?) {
        state.withLockedValue { state in
            state.admission.failedAt = .now()
            state.admission.refusal = refusal
        }
    }

    /// Removes a closed connection. `connections[index]` still holds that connection, because a
    /// replacement is created only after this call.
    private func handleClose(_ index: Int, _ reason: String) {
        let isClosed = state.withLockedValue { state in
            state.connections[index] = nil
            state.closeReason = reason
            return state.isClosed
        }
        logger.debug("connection ended", metadata: ["node": "\(address)", "reason": "\(reason)"])
        guard !isClosed else { return }
        backOff()
        connectionEnded()
    }

    /// Suspends use of the node for a delay that doubles with each failure, so that calls waste
    /// little time on a node that is down.
    private func backOff() {
        state.withLockedValue { state in
            let first = TimeAmount(Limits.reconnectFirst).nanoseconds
            let maximum = TimeAmount(Limits.reconnectMax).nanoseconds
            let pause = min(first << Int64(min(state.failures, 16)), maximum)
            state.failures += 1
            state.backOffEnd = .now() + .nanoseconds(pause)
        }
    }

    // MARK: Probing

    /// Checks whether the node is alive, after the pooled connection at `index` fell silent.
    ///
    /// The PING uses a new connection, where it does not queue behind a slow request. Connecting
    /// alone proves nothing, since the kernel accepts connections for a stopped process too.
    private func probe(_ index: Int) {
        let isFirst = state.withLockedValue { $0.activeProbes.insert(index).inserted }
        guard isFirst else { return }
        let connection = makeSeparateConnection(timeout: configuration.probeTimeout)
        let deadline = NIODeadline.now() + TimeAmount(configuration.probeTimeout)
        connection.submit(ByteBuffer(request: ["PING"]), deadline: deadline) { [weak self] reply in
            connection.close("done")
            self?.handleProbeResult(index, reply)
        }
        // Open only now: a request learns why a connection failed only if it is already queued.
        open(connection, TimeAmount(configuration.probeTimeout))
    }

    /// Closes all connections to the node if the PING got no reply.
    private func handleProbeResult(_ index: Int, _ reply: Result<RESPValue, AttemptFailure>) {
        let pool = state.withLockedValue { state in
            state.activeProbes.remove(index)
            return state.connections
        }
        let reason: String
        switch reply {
        case .success: return
        case .failure(.notSent(let cause)), .failure(.lost(let cause)):
            reason = "a reply is overdue, and a PING on a new connection failed: \(cause)"
        case .failure: reason = "the node does not answer a PING"
        }
        for connection in pool { connection?.close(reason) }
    }

    private func open(_ connection: Connection, _ timeout: TimeAmount) {
        connection.open(timeout: timeout, tls: tls, settings: configuration)
    }

    /// Creates a connection outside the pool. The caller opens it.
    private func makeSeparateConnection(timeout: Duration) -> Connection {
        var bounds = ConnectionMachine<RequestCompletion>.Bounds(configuration)
        bounds.connect = TimeAmount(timeout)
        return Connection(to: address, on: group.next(), bounds: bounds) { [weak self] event in
            switch event {
            case .ready: self?.state.withLockedValue { $0.admission = .init(wasEverAccepted: true) }
            // Other failures may be due to this connection's short timeout.
            case .failed(let refusal?): self?.recordFailure(refusal)
            case .failed, .suspect, .closed: break
            }
        }
    }

    // MARK: Shutdown

    /// Closes the pool of a node that has left the slot map. Accepts no more requests, and closes
    /// each connection once its pending requests have ended.
    func retire() {
        for connection in markClosed() { connection.retire() }
    }

    /// Starts closing all connections and returns immediately.
    func close() {
        for connection in markClosed() { connection.close("the client was deallocated") }
    }

    /// Closes all connections permanently.
    func shutDown() async {
        for connection in markClosed() { await connection.closeAndWait("the client shut down") }
    }

    /// Prevents new connections, and returns the existing ones.
    private func markClosed() -> [Connection] {
        state.withLockedValue { state in
            state.isClosed = true
            return state.connections.compactMap { $0 }
        }
    }
}

extension ConnectionMachine.Bounds {
    init(_ configuration: HoldfastClient.Configuration) {
        self.init(
            connect: TimeAmount(configuration.connectTimeout),
            attempt: TimeAmount(configuration.attemptTimeout),
            silence: TimeAmount(configuration.silenceTimeout),
            idle: TimeAmount(configuration.idleMax),
            inFlight: configuration.requestsInFlightPerConnection,
            waiting: configuration.requestsWaitingPerConnection
        )
    }
}
