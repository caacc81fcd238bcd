// Runs commands for other parts of this process, such as the gateway and the dashboard. A call has
// a `Dispatcher` of its own, so it is forwarded, repeated and measured like a request at the
// standalone port. Calls do not wait for each other.
//
// A call has the rights of its sender, so a route that checks too little is still refused.

import ClusterConfig
import ClusterStatus
import Commands
import HoldfastWire
import HttpPort
import NIOCore
import NodeBasics
import NodeCore
import RaftCore
import Requests
import Routing
import StateMachine
import Synchronization

final class LocalClient: NodeCalls {
    private let reactors: [Reactor]
    private let node: NodeContext

    init(_ reactors: [Reactor]) { (self.reactors, node) = (reactors, reactors[0].node) }

    var localNode: NodeConfiguration { node.localNode }
    var users: any NodeUsers { node.users }

    func reactor(of loop: any EventLoop) -> any TurnQueue { reactors.owner(of: loop).core }

    func recordDenial(_ kind: SessionEvent.Kind, by user: ArraySlice<UInt8>, from address: String) {
        node.recordDenial(kind, by: user, from: address)
    }

    func changeReplyBytes(by growth: Int) { node.httpReplyBytes.add(growth, ordering: .relaxed) }

    func call(
        _ arguments: [[UInt8]],
        within limit: Duration,
        for exchange: HttpExchange?,
        as sender: HttpSender,
        inOwnTurn: Bool,
        done: @escaping @Sendable (CallOutcome) -> Void
    ) {
        let (frame, caller) = (RequestFrame(arguments: arguments), exchange?.request.caller)
        let reactor = exchange.map { reactors.owner(of: $0.loop) } ?? reactors[0]
        if reactor.loop.inEventLoop, !inOwnTurn {
            LocalCall(frame, limit, caller, sender, done, reactor).start()
        } else {
            reactor.loop.execute {
                LocalCall(frame, limit, caller, sender, done, reactor).serveLater()
            }
        }
    }

    /// Runs `body` on the reactor that owns a group.
    func withGroup(_ number: Int, _ body: @escaping @Sendable (LocalGroup) -> Void) {
        let group = GroupID(UInt16(number))
        let reactor = reactors[node.board.directory[group].reactor]
        reactor.loop.execute { body(reactor.core[group]) }
    }
}

extension ReactorCore: TurnQueue {}

/// One call, on its reactor.
final class LocalCall: DispatchClient, TurnTaker {
    static let stopping = ProbeError("the node is stopping")
    private static let needsConnection = RESPValue.error("ERR this command needs a connection")

    private let reactor: Reactor
    private let dispatcher: Dispatcher
    private let caller: Caller?
    private var activity = ClientActivity()
    private let arrival = MonotonicClock.now()
    /// `nil` once it is parsed.
    private var frame: RequestFrame?
    private var request: ClientRequest?
    /// `nil` once a timer is set for it.
    private var deadline: NIODeadline?
    /// `nil` once the call has ended.
    private var done: ((CallOutcome) -> Void)?

    fileprivate init(
        _ frame: RequestFrame,
        _ limit: Duration,
        _ caller: Caller?,
        _ sender: HttpSender,
        _ done: @escaping (CallOutcome) -> Void,
        _ reactor: Reactor
    ) {
        self.frame = frame
        self.caller = caller
        self.done = done
        self.reactor = reactor
        deadline = .now() + TimeAmount(limit)
        let state = ClientState(sender.principal, ClientOrigin(), reactor.view, reactor)
        state.enter(sender.application)
        activity.http = sender
        dispatcher = Dispatcher(state, bounds: reactor.limits.forPipeline)
        dispatcher.open(for: self)
        if reactor.core.isStopped { close() } else { tick() }
    }

    var hasInputEnded: Bool { caller?.socket.hasInputEnded.load(ordering: .acquiring) == true }
    var isReading: Bool { true }
    var hasLoginEnded: Bool { activity.http?.user.map(reactor.node.users.isCurrent) == false }
    var hasUnparsedBytes: Bool { false }
    var unstartedInput: Dispatcher.UnstartedInput { .requests }

    func endpoint(of node: NodeID) -> (host: String, port: Int)? { nil }

    fileprivate func start() { if serve(at: arrival) { serveLater() } }

    func serveLater() { reactor.core.serveLater(self, isBusy: false) }

    func serve(at now: Instant) -> Bool {
        if let frame = frame.take(), done != nil { admit(frame, at: now) }
        guard done != nil else { return false }
        switch dispatcher.advance(unsentBytes: 0) {
        case .blocked, .advanced: break
        case .local(.reply(let reply), let request):
            if reply == .unknownSession { reactor.statistics.recordMalformedID(request.frame) }
            answer(request, with: reply)
        case .local(_, let request):
            answer(request, with: Self.needsConnection)
        }
        return dispatcher.hasUnsubmittedSteps
    }

    private func admit(_ frame: RequestFrame, at now: Instant) {
        let admission = dispatcher.state.admit(frame, readAt: reactor.ticks, now: arrival) { _, _ in
            .null
        }
        let request: ClientRequest
        switch admission {
        case .run(let admitted): request = admitted
        case .refuse(let error, _): return end(.success(RESPValue(error)))
        case .queued, .hold: return end(.success(Self.needsConnection))
        }
        self.request = request
        dispatcher.pipeline.append(request)
        let timing = reactor.timing
        if let caller {
            let waited = now.milliseconds(since: caller.sentAt)
            dispatcher.received(
                byteCount: 0,
                haveWaited: waited > timing.patienceTicks * timing.tick
            )
        }
        // Waiting bridges an election. A node that is cut off must fail at once instead, so that a
        // proxy asks another one without delay.
        let leaders = reactor.leaders
        if let slot = request.slot,
            let since = leaders[leaders.group(ofSlot: slot)].leaderlessSince,
            now.milliseconds(since: since) > timing.electionMax
        {
            answer(request, with: RESPValue(.notDone("UNAVAILABLE this node knows no leader")))
        }
    }

    /// Sets a timer only near the deadline: most calls end long before.
    func tick() {
        guard let due = deadline, due - .now() < .milliseconds(2 * Int64(reactor.timing.tick))
        else { return }
        deadline = nil
        reactor.loop.assumeIsolatedUnsafeUnchecked().scheduleTask(deadline: due) { [self] in
            guard done != nil else { return }
            measure(RESPValue(.unknown("no reply in time")))
            end(.failure(ProbeError("no reply in time")))
        }
    }

    func answer(_ request: ClientRequest, with reply: RESPValue) {
        var reply = reply
        if reactor.node.httpReplyBytes.load(ordering: .relaxed) > Limits.httpLargeRepliesBytesMax,
            caller != nil, request.kind == .read, reply.isLarge
        {
            let text = "OVERLOADED too many large replies wait for HTTP clients"
            reply = RESPValue(.notDone(text, advice: ", try later"))
        }
        dispatcher.pipeline.removeFront()
        measure(reply)
        end(.success(reply))
    }

    func answer(_ request: ClientRequest, with session: SessionLookup) {
        answer(request, with: session.reply(to: request.frame))
    }

    private func measure(_ reply: RESPValue) {
        // The health checks and the dashboard of this node read the policies.
        guard let request, request.demand.access != .monitor else { return }
        // No client has asked for a node's own commands, such as the dashboard's reads of events.
        guard request.demand.access != .node || caller != nil else { return }
        reactor.statistics.record(
            request,
            reply,
            of: dispatcher.state,
            &activity,
            at: (caller?.socket.address).endpoint
        )
    }

    func close() { end(.failure(Self.stopping)) }

    func closeWhenDone() {}

    /// Returns the outcome to the caller. A later reply is dropped.
    private func end(_ outcome: CallOutcome) {
        dispatcher.close()
        done.take()?(outcome)
    }
}

extension Timing {
    /// Milliseconds within which a cluster with a majority elects a leader, even after a split
    /// vote: two rounds of twice the shortest timeout.
    var electionMax: UInt64 { UInt64(4 * election) }
}
