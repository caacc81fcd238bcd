// Connects a client's channel to its `ClientConnection`, and registers the connection with the
// reactor. The channel is read only while the connection can accept more requests: if a client
// sends without reading, its own socket fills up, not the memory of this node.

import ClusterConfig
import HoldfastWire
import Logging
import NIOCore
import NodeBasics
import NodeStorage
import Requests

final class ClientHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let reactor: Reactor
    private let port: ClientPort
    private var connection: ClientConnection?

    init(reactor: Reactor, port: ClientPort) {
        self.reactor = reactor
        self.port = port
    }

    func channelActive(context: ChannelHandlerContext) {
        let connection = reactor.open(context.channel, port)
        self.connection = connection
        // Requests the first read.
        connection.readComplete()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        connection?.received(&bytes)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        connection?.readComplete()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        connection?.serveLater()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent { connection?.inputEnded() }
        context.fireUserInboundEventTriggered(event)
    }

    func channelInactive(context: ChannelHandlerContext) {
        if let connection { reactor.closed(connection) }
        connection = nil
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A client that disconnects abruptly is not worth a log message.
        context.close(promise: nil)
    }
}

extension Reactor {
    /// Registers a new connection. Above the client limit it is put on trial: it must identify
    /// itself as a node or an operator (`ConnectionReserve`).
    func open(_ channel: any Channel, _ port: ClientPort) -> ClientConnection {
        let connection = ClientConnection(channel, port, self)
        connections[connection.id] = connection
        if !admitClient() {
            connection.state.category = .onTrial
            if let oldest = view.reserve.open(connection.id, at: ticks) {
                connections[oldest]?.refuse(.tooManyClients, closes: true)
            }
        }
        return connection
    }

    /// Counts a new connection. Returns `false` if the client limit is reached.
    func admitClient() -> Bool {
        let fitting = OpenFiles.process.clientsMax(besideHTTP: node.board.httpConnections)
        return node.board.open(limit: min(limits.clientsMax, fitting))
    }

    /// At shutdown, closes each connection once its requests are answered. Returns the number still
    /// open.
    func finishConnections() -> Int {
        for connection in connections.values { connection.inputEnded() }
        return max(connections.count, view.clients.count)
    }

    /// Removes a closed connection. Replies to its running requests are dropped.
    func closed(_ connection: ClientConnection) {
        connection.closed()
        connections[connection.id] = nil
        guard case .client = connection.state.category else {
            return view.reserve.close(connection.id)
        }
        node.board.close()
    }

    /// Logs HTTP on a client port: a web page made a browser connect, or somebody mistook the port
    /// for a web server's.
    func reportWebRequest(from address: SocketAddress?) {
        let now = MonotonicClock.now()
        guard node.admissions.shouldLog(.webRequest, of: nil, at: now) else { return }
        node.logger.warning(
            "closed a connection that sent HTTP to a client port; nothing of it was executed",
            metadata: ["from": "\(address.map { "\($0)" } ?? "unknown")"]
        )
    }

    /// Closes connections that did not identify themselves in time. Called each tick.
    func endTrials() {
        for id in view.reserve.expire(before: ticks - Limits.trialTicks) {
            connections[id]?.refuse(.tooManyClients, closes: true)
        }
    }
}
