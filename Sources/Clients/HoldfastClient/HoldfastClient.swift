// Starts, runs and shuts down the client. Any task can make calls; `command` sends them, and the
// router owns the connections and the slot map. A call that starts after shutdown sends nothing,
// and fails with the outcome `notDone`.
//
// Reading order: this file, CallProgress (when to retry), Router (which node to ask), Node,
// Connection, ConnectionMachine (which request a reply belongs to).

package import HoldfastWire
public import Logging
import NIOConcurrencyHelpers
public import NIOCore
import NIOPosix
public import ServiceLifecycle

/// A client of a Holdfast cluster.
///
/// One client serves a whole process: any number of tasks share its connections, one per node by
/// default. Add it to a `ServiceGroup`, or use ``withClient(configuration:logger:isolation:_:)``.
/// The client discovers the cluster's nodes on its first call; list several seeds, so that this
/// call reaches a node that is up.
///
/// ```swift
/// let client = HoldfastClient(
///     configuration: .init(seeds: [
///         (host: "10.0.0.1", port: 7101), (host: "10.0.0.2", port: 7101),
///         (host: "10.0.0.3", port: 7101),
///     ]),
///     logger: logger
/// )
/// let session = try await client.sessions.create(for: "user-17")
/// switch try await client.sessions.validate(session.token) {
/// case .valid(let session): print(session.state.subject)
/// case .expired, .revoked, .mismatch, .unknown: print("please log in")
/// }
/// ```
///
/// Every call ends by its deadline with a result or with a ``HoldfastError``, which says whether
/// the call may have taken effect. Until then, calls that are safe to retry are retried: across
/// elections, lost connections and redirections. A cancelled task gets its error at once.
///
/// A node that accepts connections but sends no replies is detected after
/// ``Configuration/silenceTimeout`` plus ``Configuration/probeTimeout``, 1.5 s by default. If a
/// connection stays silent for `silenceTimeout` while a reply is outstanding, the client sends a
/// PING on a new connection. If the PING gets no reply within `probeTimeout`, all connections to
/// the node are closed and its calls go to other nodes. On Linux, a connection whose packets are
/// dropped, for example by a firewall, is replaced after about 2 s by default.
public final class HoldfastClient: Service, Sendable {
    package let configuration: Configuration
    let router: Router
    private let lifecycle = NIOLockedValueBox(Lifecycle())

    private struct Lifecycle {
        var acceptsCalls = true
        var wasRunCalled = false
        /// Calls in progress.
        var calls = 0
        /// Set by `drain`; completed when the last call ends.
        var drained: EventLoopPromise<Void>?
    }

    let observer = CallObserver()
    let watcher = SessionWatcher()
    private let loop: any EventLoop
    /// Answers calls instead of a cluster; see `HoldfastTesting`.
    let inMemoryHandler: InMemoryHandler?

    package typealias InMemoryHandler = @Sendable ([[UInt8]]) -> RESPValue

    /// Creates a client. It connects on first use.
    ///
    /// - Parameters:
    ///   - configuration: How to reach the cluster. A value outside its documented range stops the
    ///     program.
    ///   - eventLoopGroup: Runs the connections; `nil` for the process's shared group. Must outlive
    ///     the client.
    ///   - logger: Receives debug and trace messages only, never a token or a value.
    public convenience init(
        configuration: Configuration,
        eventLoopGroup: (any EventLoopGroup)? = nil,
        logger: Logger
    ) {
        self.init(configuration, eventLoopGroup, logger, inMemoryHandler: nil)
    }

    /// Creates a client that sends every call to `inMemoryHandler` and never connects.
    package convenience init(inMemoryHandler: @escaping InMemoryHandler) {
        let placeholder = Configuration(seeds: [NodeAddress(host: "in-memory", port: 1)])
        let silent = Logger(label: "in-memory") { _ in SwiftLogNoOpLogHandler() }
        self.init(placeholder, nil, silent, inMemoryHandler: inMemoryHandler)
    }

    private init(
        _ configuration: Configuration,
        _ eventLoopGroup: (any EventLoopGroup)?,
        _ logger: Logger,
        inMemoryHandler: InMemoryHandler?
    ) {
        self.inMemoryHandler = inMemoryHandler
        if let problem = configuration.validationError { preconditionFailure(problem) }
        self.configuration = configuration
        let group = eventLoopGroup ?? MultiThreadedEventLoopGroup.singleton
        loop = group.next()
        router = Router(configuration: configuration, group: group, logger: logger)
    }

    /// The session operations.
    public var sessions: Sessions { Sessions(client: self) }

    /// The nodes that the client has discovered, as seeds for a client that replaces it.
    package var leaders: [NodeAddress] { router.leaders }

    // MARK: Lifecycle

    /// Keeps the client's slot map fresh until graceful shutdown or cancellation.
    ///
    /// On graceful shutdown new calls fail with ``HoldfastError/Code/shutdown``, calls in progress
    /// are completed, and then the connections are closed. On cancellation the connections are
    /// closed at once. Calls also work without `run`: then the map is fetched with the first call,
    /// and after a redirection or a lost connection.
    ///
    /// - Throws: ``HoldfastError`` with code `invalidArgument` if `run` was called before.
    public func run() async throws {
        let wasRun = lifecycle.withLockedValue { exchange(&$0.wasRunCalled, with: true) }
        guard !wasRun else { throw HoldfastError.invalid("a client can be run only once") }
        await cancelWhenGracefulShutdown {
            guard self.inMemoryHandler != nil else { return await self.router.keepMapFresh() }
            while await Router.sleepUnlessCancelled(for: .seconds(3_600)) {}
        }
        await drain()
        await router.shutDown()
    }

    /// Runs a client until `body` returns or throws.
    ///
    /// - Parameters:
    ///   - configuration: How to reach the cluster.
    ///   - logger: Receives debug and trace messages only, never a token or a value.
    ///   - isolation: Where `body` runs; by default on the caller's actor.
    ///   - body: Uses the client, which is shut down afterwards.
    /// - Returns: What `body` returns.
    /// - Throws: What `body` throws.
    public static func withClient<Value: Sendable>(
        configuration: Configuration,
        logger: Logger,
        isolation: isolated (any Actor)? = #isolation,
        _ body: (HoldfastClient) async throws -> Value
    ) async throws -> Value {
        let client = HoldfastClient(configuration: configuration, logger: logger)
        // Neither a cancellation of this task nor a graceful shutdown may end the client before
        // `body`, which may have a lock to release.
        let running = Task.detached { try await client.run() }
        let outcome: Result<Value, any Error>
        do {
            outcome = .success(try await body(client))
        } catch {
            outcome = .failure(error)
        }
        running.cancel()
        try await running.value
        return try outcome.get()
    }

    /// Refuses new calls, and returns when the calls in progress have ended or the task is
    /// cancelled.
    private func drain() async {
        let promise = loop.makePromise(of: Void.self)
        let isEmpty = lifecycle.withLockedValue { lifecycle in
            lifecycle.acceptsCalls = false
            lifecycle.drained = promise
            return lifecycle.calls == 0
        }
        if isEmpty { promise.succeed() }
        await withTaskCancellationHandler {
            // Only a loop that has shut down fails the promise, and then there is nothing to wait
            // for.
            try? await promise.futureResult.get()
        } onCancel: {
            promise.succeed()
        }
    }

    /// Registers a call, so that `drain` waits for it.
    func beginCall() throws(HoldfastError) {
        let isOpen = lifecycle.withLockedValue { lifecycle in
            guard lifecycle.acceptsCalls else { return false }
            lifecycle.calls += 1
            return true
        }
        guard isOpen else {
            throw HoldfastError(.shutdown, outcome: .notDone, message: "the client is shut down")
        }
    }

    func endCall() {
        let drained: EventLoopPromise<Void>? = lifecycle.withLockedValue { lifecycle in
            lifecycle.calls -= 1
            return lifecycle.calls == 0 ? lifecycle.drained : nil
        }
        drained?.succeed()
    }
}
