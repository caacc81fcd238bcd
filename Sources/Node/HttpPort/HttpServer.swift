// Serves the HTTP port of a node: health, metrics, the dashboard, the API, and session checks for
// reverse proxies. It answers as soon as the ports are bound, even while the node reads its data or
// has no quorum. It shares the event loops of the reactors, so a check crosses no thread, and its
// requests take their turns with those of RESP clients.

package import ClusterConfig
package import Logging
import NIOConcurrencyHelpers
import NIOCore
package import NIOPosix
package import NodeBasics
package import Transport

package final class HttpServer: Sendable {
    package enum Stage: Sendable {
        /// The node reads its data.
        case starting
        case running(any NodeReports)
        /// The node drains, or transfers its leaderships to other nodes.
        case stopping(any NodeReports)
    }

    private struct State {
        var stage = Stage.starting
        var gateway: Gateway
        var configuredLimit: Int
        var listeners: [any Channel] = []
        var sweep: RepeatedTask?
    }

    /// The numbers of replies, by status.
    struct Replies {
        var checks: [HttpStatus: Int] = [:]
        var api: [HttpStatus: Int] = [:]
        var tokens: [TokenRoute: [HttpStatus: Int]] = [:]
    }

    let connections = HttpConnections()
    let replies = NIOLockedValueBox(Replies())
    let wastedRequests = NIOLockedValueBox(WastedRequests())
    private let fitting: @Sendable (Int) -> Int
    private let logger: Logger
    private let logLimiter = LogRateLimiter()
    private let state: NIOLockedValueBox<State>

    /// `fitting` returns how many connections the open files allow beside so many RESP clients.
    package init(
        gateway: Gateway = Gateway(),
        connectionsMax: Int,
        fitting: @escaping @Sendable (Int) -> Int = { _ in .max },
        _ logger: Logger
    ) {
        state = NIOLockedValueBox(State(gateway: gateway, configuredLimit: connectionsMax))
        (self.fitting, self.logger) = (fitting, logger)
    }

    /// Applies new settings, from the next request on.
    package func apply(_ gateway: Gateway, connectionsMax: Int) {
        state.withLockedValue { ($0.gateway, $0.configuredLimit) = (gateway, connectionsMax) }
    }

    package func listen(
        _ ports: inout Ports,
        _ encryption: Encryption,
        on loops: MultiThreadedEventLoopGroup
    ) async throws(FatalReason) {
        let listeners = try await ports.listenForHTTP(loops, encryption) { channel in
            try ReadBuffers.use(in: channel, bytesMax: Limits.httpSmallRequestBytes)
            try channel.pipeline.syncOperations.addHandler(HttpHandler(self, channel))
        }
        let sweep = loops.next().scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) {
            _ in
            self.sweep()
        }
        state.withLockedValue { ($0.listeners, $0.sweep) = (listeners, sweep) }
    }

    package var stage: Stage {
        get { state.withLockedValue { $0.stage } }
        set { state.withLockedValue { $0.stage = newValue } }
    }

    /// The running node; `nil` during startup.
    var node: (any NodeReports)? { nodeAndGateway?.node }

    /// What a session check needs, for the price of one lock.
    var nodeAndGateway: (node: any NodeReports, gateway: Gateway)? {
        state.withLockedValue { state in
            switch state.stage {
            case .starting: nil
            case .running(let observed), .stopping(let observed): (observed, state.gateway)
            }
        }
    }

    var isStopping: Bool {
        if case .stopping = stage { true } else { false }
    }

    /// Marks the node as not ready. The server still answers, but without keep-alive.
    package func stop() {
        if case .running(let observed) = stage { stage = .stopping(observed) }
    }

    /// Closes the port, and each connection once its request is answered.
    package func close() {
        let (listeners, sweep) = state.withLockedValue { state in
            defer { (state.listeners, state.sweep) = ([], nil) }
            return (state.listeners, state.sweep)
        }
        sweep?.cancel()
        for listener in listeners { listener.close(promise: nil) }
        for connection in connections.all { connection.finish() }
    }

    // MARK: Connections

    private var configuredLimit: Int { state.withLockedValue { $0.configuredLimit } }

    /// The configured limit, or fewer if the limit of open files or the memory leaves no more.
    var connectionsMax: Int {
        min(configuredLimit, fitting(node?.clientCount ?? 0), node?.spareConnections ?? .max)
    }

    func opened(_ connection: HttpConnection) {
        connections.add(connection)
        enforceLimit()
    }

    private func sweep() {
        wastedRequests.withLockedValue { $0 = WastedRequests() }
        for connection in connections.overdue(at: MonotonicClock.now()) {
            connection.channel.close(promise: nil)
        }
        // More RESP clients may have lowered the limit.
        enforceLimit()
    }

    private func enforceLimit() {
        let limit = connectionsMax
        let surplus = connections.takeSurplus(over: limit)
        node?.record(httpConnections: connections.counts.open)
        for connection in surplus { connection.finish() }
        guard !surplus.isEmpty, logLimiter.shouldLog("limit", at: .now()) else { return }
        logger.warning(
            "too many HTTP connections; closing those that were idle longest",
            metadata: [
                "limit": "\(limit)",
                "raise": limit < configuredLimit
                    ? "the limit of open files, or the memory" : "limits.http-connections",
            ]
        )
    }
}
