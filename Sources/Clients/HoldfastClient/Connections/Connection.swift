// A thread-safe handle to a `ConnectionCore`, which does all its work on one event loop. Each
// request gets exactly one result. The core must never be used off its loop.

import HoldfastLookup
import HoldfastTLS
import HoldfastWire
import NIOCore
import NIOPosix
import NIOSSL

/// An event that a connection reports to the `Node` that owns it.
enum ConnectionEvent: Sendable {
    /// The server answered HELLO.
    case ready
    /// A reply is outstanding and the connection has been silent for too long.
    case suspect
    /// The connection ends before it was ready, with the error if the node refuses this client.
    /// `closed` follows.
    case failed(refusal: HoldfastError?)
    /// The connection ended, with the reason. Sent once.
    case closed(String)
}

/// A pipelined RESP connection to one node.
final class Connection: Sendable {
    let address: NodeAddress
    private let loop: any EventLoop
    private let core: NIOLoopBoundBox<ConnectionCore>
    /// Milliseconds without an acknowledgement after which the kernel ends the connection.
    private let acknowledgementTimeout: Int

    #if os(Linux)
    /// TCP_USER_TIMEOUT. Not every C library defines the constant.
    private static let userTimeout = NIOBSDSocket.Option(rawValue: 18)
    #endif

    /// Creates a connection that is not open yet. It queues requests; `open` sends them.
    ///
    /// - Parameter onEvent: Called on the event loop.
    init(
        to address: NodeAddress,
        on loop: any EventLoop,
        bounds: ConnectionMachine<RequestCompletion>.Bounds,
        onEvent: @escaping @Sendable (ConnectionEvent) -> Void
    ) {
        self.address = address
        self.loop = loop
        // Twice the silence timeout, and at least a second: one lost packet must not end a
        // connection.
        let milliseconds = bounds.silence.nanoseconds / 1_000_000
        acknowledgementTimeout = Int(min(max(1_000, 2 * milliseconds), Int64(Int32.max)))
        core = NIOLoopBoundBox.makeBoxSendingValue(
            ConnectionCore(loop: loop, bounds: bounds, onEvent: onEvent),
            eventLoop: loop
        )
    }

    /// Connects. `timeout` limits the TCP connect alone; the core limits connect and HELLO
    /// together. `resolver` looks up host names; `nil` selects the `AddressBook`.
    func open(
        timeout: TimeAmount,
        tls: SharedTLS? = nil,
        settings: HoldfastClient.Configuration? = nil,
        resolver: (any Resolver & Sendable)? = nil
    ) {
        let (core, credentials) = (core, settings?.credentials)
        let guardsPassword = credentials != nil && settings?.allowsUnencryptedPassword == false
        let host = tls?.expectedName(at: address.host) ?? address.host
        loop.execute { core.value.start() }
        let helloCommand =
            credentials?.helloCommand(on: loop) ?? loop.makeSucceededFuture(["HELLO", "3"])
        let context =
            tls.map { $0.context(on: loop).map { $0 as NIOSSLContext? } }
            ?? loop.makeSucceededFuture(nil)
        let resolved =
            resolver.map(loop.makeSucceededFuture)
            ?? AddressBook.shared.resolve(address.host, on: loop)
        loop.execute {
            core.value.isLookingUp = true
            resolved.whenComplete { _ in core.value.isLookingUp = false }
        }
        helloCommand.and(context).and(resolved)
            .flatMap { prepared, resolver in
                let (helloCommand, context) = prepared
                return self.connect(timeout, resolver).flatMapThrowing { channel in
                    guard context != nil || !guardsPassword || channel.isWithinHost else {
                        throw TLSProblem.passwordInClear
                    }
                    core.value.helloCommand =
                        helloCommand + (settings?.application.map { ["APP", $0] } ?? [])
                    core.value.uncheckedClusterID = settings?.clusterID
                    core.value.proveKeys = settings?.proveKeys
                    let pipeline = channel.pipeline.syncOperations
                    if let context { try pipeline.addTLSClient(context, host: host) }
                    try pipeline.addHandler(core.value)
                }
            }
            .whenFailure { error in
                if let problem = error as? TLSProblem { return core.value.close(because: problem) }
                core.value.close(Self.closeReason(for: error))
            }
    }

    /// Describes a failure of `open`. A password file fails before the client tries to connect.
    static func closeReason(for error: any Error) -> String {
        error is PasswordFileError ? "\(error)" : "cannot connect: \(error)"
    }

    private func connect(
        _ timeout: TimeAmount,
        _ resolver: (any Resolver & Sendable)?
    ) -> EventLoopFuture<any Channel> {
        let core = core
        var bootstrap = ClientBootstrap(group: loop)
            .resolver(resolver)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try core.value.willConnect(channel) }
            }
        #if os(Linux)
        // Detects a connection whose packets are silently dropped, which a probe on a new
        // connection would miss. A slow reply does not trigger this timeout, because the node's
        // kernel still acknowledges the request.
        bootstrap = bootstrap.channelOption(
            .tcpOption(Self.userTimeout),
            value: acknowledgementTimeout
        )
        #endif
        return bootstrap.connect(host: address.host, port: address.port)
    }

    /// Sends one encoded request and waits for its reply.
    ///
    /// Returns immediately if the calling task is cancelled; the reply is discarded when it
    /// arrives, and the connection stays in use.
    func request(
        _ bytes: ByteBuffer,
        deadline: NIODeadline
    ) async -> Result<RESPValue, AttemptFailure> {
        let cancellation = CancellationToken()
        return await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                submit(bytes, deadline: deadline, cancellation: cancellation) {
                    continuation.resume(returning: $0)
                }
            }
        } onCancel: {
            cancellation.cancel()
            loop.execute { [core] in core.value.abandon(cancellation) }
        }
    }

    /// Sends one encoded request and calls `complete` once, on the event loop.
    func submit(
        _ bytes: ByteBuffer,
        deadline: NIODeadline,
        cancellation: CancellationToken = CancellationToken(),
        complete: @escaping @Sendable (Result<RESPValue, AttemptFailure>) -> Void
    ) {
        let completion = RequestCompletion(cancellation: cancellation, complete: complete)
        loop.execute { [core] in core.value.submit(bytes, deadline: deadline, completion) }
    }

    /// Closes the connection. Pending requests fail as lost or as not sent.
    func close(_ reason: String) { loop.execute { [core] in core.value.close(reason) } }

    /// Closes the connection once no request is pending.
    func retire() { loop.execute { [core] in core.value.retire() } }

    func closeAndWait(_ reason: String) async {
        let closed = loop.flatSubmit { [core] in core.value.closeAndWait(reason) }
        // This fails only if the loop has shut down, which closes its sockets.
        try? await closed.get()
    }
}
