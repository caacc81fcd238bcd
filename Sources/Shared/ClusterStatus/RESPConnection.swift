// The one connection by which the tool, and a node that asks another, send requests to a RESP port.
// Requests are pipelined in batches, one batch at a time. It does not retry: any failure ends it.
//
// It must never wait without a time limit, or beyond the cancellation of the calling task.

package import ClusterConfig
import HoldfastLookup
package import HoldfastWire
package import NIOCore
import NIOPosix
package import Transport

package struct RESPConnection: Sendable {
    /// Stands for a reply beyond the parser's limits. It ends the batch and the connection.
    package static let oversized = RESPValue.error("OVERSIZED")

    /// For a caller that runs on the connection's event loop, and sets its own time limit.
    package let handler: EventLoopFuture<NIOLoopBound<RequestHandler>>
    private let address: String
    private let timeout: TimeAmount
    private var encryption = Encryption.none

    /// Uses a channel that has a `RequestHandler`. `timeout` applies to each batch.
    package init(_ channel: EventLoopFuture<any Channel>, to address: String, timeout: Duration) {
        (self.address, self.timeout) = (address, TimeAmount(timeout))
        handler = channel.flatMapThrowing {
            let handler = try $0.pipeline.syncOperations.handler(type: RequestHandler.self)
            return NIOLoopBound(handler, eventLoop: $0.eventLoop)
        }
    }

    /// Connects to the cluster port. `timeout` applies separately to connecting, capped at
    /// `connectTimeoutMax`, and to each batch.
    package init(
        to node: NodeConfiguration,
        using encryption: Encryption,
        timeout: Duration,
        connectTimeoutMax: Duration = .seconds(10)
    ) {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let limit = TimeAmount(min(timeout, connectTimeoutMax))
        let channel = encryption.connect(to: node, .clients, on: loop, timeout: limit) {
            RequestHandler()
        }
        self.init(channel, to: "\(node.host):\(node.clusterPort)", timeout: timeout)
        self.encryption = encryption
    }

    package func close() { handler.whenSuccess { $0.value.close() } }

    /// Sends a command, and logs in if the node requires it.
    package func send(_ arguments: [String]) async throws(ProbeError) -> RESPValue {
        // Marks a node's probe, in the same round trip. The mark counts even if HELLO fails.
        var batch = encryption.localNode == nil ? [] : [["HELLO", "2", "SETNAME", NodeNames.probe]]
        batch.append(arguments)
        var step = Login.Step.sent
        while true {
            let reply = try await send(batch: batch.map { $0.map { Array($0.utf8) } }).last ?? .null
            guard reply != Self.oversized else {
                throw ProbeError("sent a reply that is too large")
            }
            guard let next = encryption.login.next(after: reply, to: arguments, &step) else {
                return reply
            }
            batch = [next]
        }
    }

    /// Does the same, and throws an error reply too.
    @discardableResult
    package func ask(_ arguments: String...) async throws(ProbeError) -> RESPValue {
        try await send(arguments).unlessError()
    }

    /// Returns a reply for each command, or fewer that end with `oversized`. It does not log in.
    package func send(batch: [[[UInt8]]]) async throws(ProbeError) -> [RESPValue] {
        guard !batch.isEmpty else { return [] }
        let loop = handler.eventLoop
        let replies = loop.makePromise(of: [RESPValue].self)
        handler.cascadeFailure(to: replies)
        // A node must answer its own clients in time, and the lookup continues for its next probe.
        if encryption.localNode != nil {
            let timer = loop.scheduleTask(in: timeout * 2) { [address] in
                replies.fail(ProbeError("\(address): not reachable"))
            }
            handler.whenComplete { _ in timer.cancel() }
        }
        handler.whenSuccess { [timeout] handler in
            let timer = loop.scheduleTask(in: timeout) {
                replies.fail(ProbeError("no reply in time"))
            }
            replies.futureResult.whenComplete { result in
                timer.cancel()
                // Also keeps a request from being sent after its cancellation.
                if case .failure = result { handler.value.close() }
            }
            handler.value.send(batch, replies)
        }
        do {
            return try await withTaskCancellationHandler {
                try await replies.futureResult.get()
            } onCancel: {
                replies.fail(ProbeError("the request was cancelled"))
            }
        } catch let error as ProbeError {
            throw error
        } catch let error as HostLookup.Failure {
            throw ProbeError("\(address): not reachable: \(error)")
        } catch let error as Encryption.Failure {
            throw ProbeError("\(address): \(error)", cause: error.isDistrust ? .distrust : nil)
        } catch {
            throw ProbeError("\(address): not reachable")
        }
    }
}

extension RESPValue {
    package func unlessError() throws(ProbeError) -> RESPValue {
        if let error = asError { throw ProbeError(error) }
        return self
    }
}
