// Runs commands for other parts of this process, such as the gateway and the dashboard, without a
// socket. A call is parsed on the caller's thread, and handed to the reactor that owns its group.
// There it is the only request of a `ClientConnection` without a channel, so it is forwarded,
// retried and measured like a request at the standalone port. Calls do not wait for each other.
//
// Calls have the rights of a node: the caller checks who may make them.

import ClusterConfig
import ClusterStatus
import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import RaftCore
import Routing

final class LocalClient: Sendable {
    fileprivate struct Submission: Sendable {
        let operation: Operation
        let frame: RequestFrame
        let command: CommandSpec
        let group: GroupID?
        let limit: TimeAmount
        let caller: Caller?
        let result: EventLoopPromise<LocalCall.Outcome>
    }

    private let reactors: [Reactor]
    /// Only for the slots and reactors of groups, which do not change.
    private let directory: GroupDirectory
    /// Keeps the limits of the start: calls store no values.
    private let reader: RequestReader
    /// By reactor, the calls that are not handed over yet.
    private let waiting: [NIOLockedValueBox<[Submission]>]
    private let isOpen = NIOLockedValueBox(true)

    init(_ reactors: [Reactor]) {
        self.reactors = reactors
        directory = reactors[0].node.board.directory
        reader = reactors[0].node.limits.reader
        waiting = reactors.map { _ in NIOLockedValueBox([]) }
    }

    /// Runs a command, and returns its reply, or the reason why there is none within
    /// `limit`. A write without a reply may still take effect. The future never fails.
    func call(
        _ arguments: [[UInt8]],
        within limit: Duration,
        for caller: Caller? = nil,
        on loop: any EventLoop
    ) -> EventLoopFuture<Result<RESPValue, ProbeError>> {
        let frame = RequestFrame(arguments: arguments)
        let command: CommandSpec
        let operation: Operation
        do throws(ErrorReply) {
            command = try reader.command(frame)
            operation = try reader.read(frame, of: command)
        } catch {
            return loop.makeSucceededFuture(.success(.error(error.text)))
        }
        let group = operation.slot.map(directory.group)
        let index = group.map { directory[$0].reactor } ?? 0
        let call = Submission(
            operation: operation,
            frame: frame,
            command: command,
            group: group,
            limit: TimeAmount(limit),
            caller: caller,
            result: loop.makePromise()
        )
        let isFirst = waiting[index].withLockedValue { calls in
            calls.append(call)
            return calls.count == 1
        }
        // Tasks run after the loop has read all sockets that are ready. So the reactor gets their
        // calls together, and they share one turn and one round to the other nodes.
        if isFirst { loop.execute { self.handOver(to: index) } }
        return call.result.futureResult
    }

    private func handOver(to index: Int) {
        let calls = waiting[index].withLockedValue { calls in
            defer { calls = [] }
            return calls
        }
        let reactor = reactors[index]
        guard !execute(on: reactor, { for call in calls { reactor.start(call) } }) else { return }
        for call in calls { call.result.succeed(.failure(LocalCall.stopping)) }
    }

    /// Runs `task` on the reactor's loop. Returns `false` if the node is stopping.
    @discardableResult
    private func execute(on reactor: Reactor, _ task: @escaping @Sendable () -> Void) -> Bool {
        // Under the lock, so that no task reaches the loop after `close`.
        isOpen.withLockedValue { isOpen in
            if isOpen { reactor.loop.execute(task) }
            return isOpen
        }
    }

    /// Runs a command, and returns its reply; throws if there is none within `limit`.
    func send(_ arguments: [String], within limit: Duration) async throws(ProbeError) -> RESPValue {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let result = try? await call(arguments.map { Array($0.utf8) }, within: limit, on: loop)
            .get()
        return try (result ?? .failure(LocalCall.stopping)).get()
    }

    /// Runs `body` on the reactor that owns a group, unless the node is stopping.
    func withGroup(_ number: Int, _ body: @escaping @Sendable (LocalGroup) -> Void) {
        let group = GroupID(UInt16(number))
        let reactor = reactors[directory[group].reactor]
        execute(on: reactor) { body(reactor.localGroup(group)) }
    }

    /// Refuses further calls. Call this before the reactors stop.
    func close() { isOpen.withLockedValue { $0 = false } }
}

/// The HTTP client for which a call runs.
struct Caller: Sendable {
    /// When the last bytes of its request were read.
    var sentAt = Instant.zero
    /// Becomes `true` when it closes its side of the connection.
    let hasLeft = NIOLockedValueBox(false)
}

/// What waits for the reply of a connection without a channel.
struct LocalCall {
    typealias Outcome = Result<RESPValue, ProbeError>

    static let stopping = ProbeError(description: "the node is stopping")

    let result: EventLoopPromise<Outcome>
    let timeout: Scheduled<Void>
    let caller: Caller?
    /// Waits for the end of the turn.
    var reply: RESPValue?
}

extension Reactor {
    fileprivate func start(_ call: LocalClient.Submission) {
        let request = ClientConnection.Received(
            call.operation,
            call.frame,
            call.command,
            tick: ticks
        )
        lastConnectionID += 1
        let id = lastConnectionID
        let connection = ClientConnection(id: id, port: .standalone, reactor: self, channel: nil)
        connection.identity = .cluster
        connections[id] = connection
        connection.pipeline.append(request, request.operation.rule, byteCount: 0)
        let timeout = loop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: call.limit) {
            connection.failCall(request, .failure(ProbeError(description: "no reply in time")))
        }
        connection.call = LocalCall(result: call.result, timeout: timeout, caller: call.caller)
        let timing = node.configuration.timing
        if let caller = call.caller,
            pauses.isResuming(at: ticks)
                || request.arrival.milliseconds(since: caller.sentAt)
                    > timing.patienceTicks * timing.tick
        {
            connection.presence.doubt()
        }
        // Waiting bridges an election. A node that is cut off must fail at once instead, so that a
        // proxy asks another one without delay.
        if let group = call.group, let since = node.board.directory[group].leaderlessSince,
            MonotonicClock.now().milliseconds(since: since) > node.configuration.timing.electionMax
        {
            let error = ErrorReply.notDone("UNAVAILABLE this node knows no leader")
            return connection.failCall(request, .success(RESPValue(error)))
        }
        connection.serveLater()
    }
}

extension ClientConnection {
    /// Returns the outcome to the caller, and ends the connection. A later reply is dropped.
    func endCall(_ outcome: LocalCall.Outcome) {
        guard let call = call.take() else { return }
        call.timeout.cancel()
        call.result.succeed(outcome)
        closed()
        reactor.connections[id] = nil
    }

    /// Ends a call that no group has answered, and counts it as a request that failed.
    fileprivate func failCall(_ request: Received, _ outcome: LocalCall.Outcome) {
        // The reply may be written, and wait for the end of the turn.
        guard !pipeline.isEmpty else { return flush() }
        measure(request, error: "UNAVAILABLE")
        endCall(outcome)
    }
}

extension Timing {
    /// Milliseconds within which a cluster with a majority elects a leader, even after a split
    /// vote: two rounds of twice the shortest timeout.
    var electionMax: UInt64 { UInt64(4 * election) }
}
