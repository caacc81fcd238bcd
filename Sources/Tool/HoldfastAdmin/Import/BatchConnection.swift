// Sends batches of commands to a Redis server or to a node's standalone port, and returns their
// replies.

import ClusterConfig
import ClusterStatus
import HoldfastTLS
import HoldfastWire
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import NIOSSL
import Transport

typealias Words = [[UInt8]]

/// Returns the arguments of a command that begins with these words.
func words(_ text: String, _ more: Words = []) -> Words {
    text.utf8.split(separator: UInt8(ascii: " ")).map(Array.init) + more
}

struct BatchConnection: Sendable {
    private let channel: any Channel
    let name: String
    private var isSource = false
    /// Why the connection ended. That may be before the first batch, and removes the handler.
    private let failure = NIOLockedValueBox<ProbeError?>(nil)

    /// Stands for a reply beyond the parser's limits. It ends the batch and the connection.
    static let oversized = RESPValue.error("OVERSIZED")

    /// Longer than a node waits for a leader and a commit, by default.
    private static let timeout = TimeAmount.seconds(30)

    /// Connects and logs in to a server.
    init(to url: RedisURL, tls: SourceTLS) async throws(ProbeError) {
        (name, isSource) = ("the \(tls.side) \(url.address)", true)
        do {
            let context = url.usesTLS ? try tls.context() : nil
            channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(host: url.host, port: url.port)
                .flatMapThrowing { [failure] channel in
                    if let context {
                        try channel.pipeline.syncOperations.addTLSClient(
                            context,
                            host: tls.name ?? url.host
                        )
                    }
                    try channel.pipeline.syncOperations.addHandler(BatchHandler(failure))
                    return channel
                }.get()
        } catch {
            throw ProbeError(
                "\(name): \((error as? TLSProblem)?.description ?? "not reachable")"
            )
        }
        do {
            // Any reply shows that TLS works.
            _ = try await send([words("DBSIZE")])
        } catch {
            let advice =
                !url.usesTLS
                ? "If the port has TLS, use rediss://"
                : error.cause == .distrust
                    ? "--\(tls.side)-ca sets the authority, and --\(tls.side)-name the name"
                    : tls.advice
            throw ProbeError("\(error). \(advice)")
        }
        if let password = url.password {
            try await require(words("AUTH", (url.user.map { [$0] } ?? []) + [password]))
        }
        if url.database != 0 { try await require(words("SELECT \(url.database)")) }
    }

    /// Connects and logs in to a node.
    init(to node: NodeConfiguration, of cluster: KnownCluster, database: Int, application: String?)
        async throws(ProbeError)
    {
        name = "node \(node.name)"
        try await cluster.identify(node)
        var standalone = node
        standalone.clusterPort = node.standalonePort
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        guard
            let opened = try? await cluster.encryption.connect(
                to: standalone,
                .clients,
                on: loop,
                { [failure] in BatchHandler(failure) }
            ).get()
        else { throw ProbeError("\(name): its standalone port is not reachable") }
        channel = opened
        // A command on keys waits until the node knows whether it needs a login.
        let first = ["TYPE", ""]
        var (next, step): ([String]?, Login.Step) = (first, .sent)
        while let command = next {
            next = cluster.encryption.login.next(
                after: try await send([command.map { Array($0.utf8) }])[0],
                to: first,
                &step
            )
        }
        if let application {
            try await require(words("HELLO 2 APP") + [Array(application.utf8)])
        }
        try await require(words("SELECT \(database)"))
    }

    func send(_ commands: [Words]) async throws(ProbeError) -> [RESPValue] {
        guard !commands.isEmpty else { return [] }
        let replies = channel.eventLoop.makePromise(of: [RESPValue].self)
        let timeout = channel.eventLoop.scheduleTask(in: Self.timeout) {
            replies.fail(ProbeError("no reply in time"))
        }
        defer { timeout.cancel() }
        channel.writeAndFlush(Batch(commands: commands, replies: replies)).cascadeFailure(
            to: replies
        )
        do {
            return try await replies.futureResult.get()
        } catch {
            let first = failure.withLockedValue { $0 } ?? error as? ProbeError
            close()
            throw ProbeError(
                "\(name): \(first?.description ?? "the connection was lost")",
                cause: first?.cause
            )
        }
    }

    /// Returns the reply, unless it is an error.
    @discardableResult
    func require(_ command: Words) async throws(ProbeError) -> RESPValue {
        let reply = try await send([command])[0]
        if let error = reply.asError { throw refusal(error) }
        return reply
    }

    func refusal(_ error: ErrorReply) -> ProbeError {
        ProbeError("\(name) replied: \(isSource ? Self.explain(error) : error.text)")
    }

    /// Replaces the text of a source's error, which may quote a key or the password.
    static func explain(_ error: ErrorReply) -> String {
        switch error.code {
        case "NOAUTH", "WRONGPASS": "\(error.code); check the user and the password"
        case "NOPERM":
            "NOPERM; its user needs +@read and +select, and access to all keys of --match. An "
                + "export also needs +@write and +@transaction"
        case "OOM": "OOM; raise its maxmemory"
        case "MISCONF", "NOREPLICAS", "READONLY": "\(error.code); it accepts no writes now"
        case "DENIED": "DENIED; it is in protected mode, so give it a password"
        case "LOADING", "BUSY", "MASTERDOWN", "CLUSTERDOWN":
            "\(error.code); wait until it serves its keys again"
        case "MOVED", "ASK", "TRYAGAIN":
            "\(error.code); slots of the Redis Cluster are moving, or its user needs +info"
        case "ERR" where error.isTooManyClients: ErrorReply.tooManyClients.text
        case "ERR" where error.isUnknownCommand:
            "ERR unknown command; name a Redis server, not a Sentinel or a proxy"
        default:
            "an error; check that it has this database (a Redis Cluster has only 0), and whether "
                + "it needs a password"
        }
    }

    func close() { channel.close(promise: nil) }
}

private struct Batch: Sendable {
    var commands: [Words]
    var replies: EventLoopPromise<[RESPValue]>
}

private final class BatchHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Batch
    typealias OutboundOut = ByteBuffer

    private var parser = ReplyParser()
    private var batch: Batch?
    private let failure: NIOLockedValueBox<ProbeError?>
    private var replies: [RESPValue] = []

    init(_ failure: NIOLockedValueBox<ProbeError?>) { self.failure = failure }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let next = unwrapOutboundIn(data)
        if let cause = failure.withLockedValue({ $0 }) { next.replies.fail(cause) }
        var bytes = ByteBuffer()
        for command in next.commands { RequestEncoder.encode(command, into: &bytes) }
        (batch, replies) = (next, [])
        context.write(wrapOutboundOut(bytes), promise: promise)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        parser.feed(&bytes)
        do {
            while let reply = try parser.next() {
                replies.append(reply)
                if replies.count == batch?.commands.count { batch.take()?.replies.succeed(replies) }
            }
        } catch {
            if error == .tooLarge {
                batch.take()?.replies.succeed(replies + [BatchConnection.oversized])
            }
            end("its reply is not in the protocol of Redis", context)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        let problem = TLSProblem(error, in: context.pipeline.syncOperations)
        let cause: ProbeError.Cause? = problem?.isAboutCertificate == true ? .distrust : nil
        end(problem?.description ?? "the connection was lost", context, cause: cause)
    }

    func channelInactive(context: ChannelHandlerContext) {
        end("the connection was closed", context)
    }

    private func end(
        _ reason: String,
        _ context: ChannelHandlerContext,
        cause: ProbeError.Cause? = nil
    ) {
        failure.withLockedValue { $0 = $0 ?? ProbeError(reason, cause: cause) }
        batch.take()?.replies.fail(ProbeError(reason))
        context.close(promise: nil)
    }
}
