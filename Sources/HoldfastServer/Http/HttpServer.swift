// Serves the HTTP port of a node: health, metrics, the dashboard, and session checks for reverse
// proxies. It answers as soon as the ports are bound, even while the node reads its data or has no
// quorum. It does not use the event loops that run Raft and serve RESP clients, so it also answers
// while they are busy.

import ClusterConfig
import Links
import LogStore
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import NIOPosix
import RaftCore

final class HttpServer: Sendable {
    enum Stage: Sendable {
        /// The node reads its data.
        case starting
        case running(ObservedNode)
        /// The node transfers its leaderships to other nodes.
        case stopping(ObservedNode)
    }

    private struct Connection {
        var channel: any Channel
        var idleSince: Instant
    }

    private struct State {
        var stage = Stage.starting
        var connections: [ObjectIdentifier: Connection] = [:]
        var listeners: [any Channel] = []
    }

    private let state = NIOLockedValueBox(State())

    /// Listens if the node has an HTTP port.
    static func start(
        _ ports: inout Ports,
        _ encryption: Encryption
    ) async throws(StartError) -> HttpServer {
        let server = HttpServer()
        let listeners = try await ports.listenForHTTP(.singleton, encryption) { channel in
            var limits = NIOHTTPDecoderLimitConfiguration()
            limits.maxHeaderFieldSize = Limits.httpHeaderBytesMax
            limits.maxHeaderListSize = 2 * Limits.httpHeaderBytesMax
            try channel.pipeline.syncOperations.configureHTTPServerPipeline(
                withEncoderConfiguration: .init(),
                withDecoderLimitConfiguration: limits
            )
            try channel.pipeline.syncOperations.addHandler(HttpHandler(server))
        }
        server.state.withLockedValue { $0.listeners = listeners }
        return server
    }

    var stage: Stage {
        get { state.withLockedValue { $0.stage } }
        set { state.withLockedValue { $0.stage = newValue } }
    }

    var isStopping: Bool {
        if case .stopping = stage { true } else { false }
    }

    /// Marks the node as not ready. The server still answers, but without keep-alive.
    func stop() {
        if case .running(let observed) = stage { stage = .stopping(observed) }
    }

    func close() {
        if case .stopping(let observed) = stage { observed.client.close() }
        let (listeners, connections) = state.withLockedValue { state in
            defer { state.listeners = [] }
            return (state.listeners, state.connections.values.map(\.channel))
        }
        for channel in listeners + connections { channel.close(promise: nil) }
    }

    // MARK: Connections

    /// Adds a new connection. If there are too many, closes the one that was idle for longest.
    func opened(_ channel: any Channel) {
        let evicted: (any Channel)? = state.withLockedValue { state in
            var evicted: (any Channel)?
            if state.connections.count >= Limits.httpConnectionsMax {
                evicted = state.connections.values.min { $0.idleSince < $1.idleSince }?.channel
            }
            // It may take a while to close, and must not be chosen again.
            if let evicted { state.connections[ObjectIdentifier(evicted)] = nil }
            state.connections[ObjectIdentifier(channel)] = Connection(
                channel: channel,
                idleSince: MonotonicClock.now()
            )
            return evicted
        }
        evicted?.close(promise: nil)
    }

    /// Notes that a request has arrived or was answered.
    func recordActivity(_ channel: any Channel) {
        state.withLockedValue {
            $0.connections[ObjectIdentifier(channel)]?.idleSince = MonotonicClock.now()
        }
    }

    func closed(_ channel: any Channel) {
        state.withLockedValue { $0.connections[ObjectIdentifier(channel)] = nil }
    }
}
