// Takes the steps of one client's requests to their groups, and their results to the plans.
//
//     start -> this node's replica -> another node's cluster port
//              │                                   │
//              └───────────> result <──────────────┘ -> the plan's next move, or the reply
//
// This file: plans and results. `+Attempts`: where a step goes, and when it is repeated.
// `+Presence`: clients that have given up. `RequestStep` has the states of a step.
//
// It must never let a write take effect twice, after a later one of its client and slot, or after
// its client has given it up; or say "nothing was done" of a write that may take effect.

package import Commands
package import HoldfastWire
package import RaftCore
import Routing

/// The connection, or the call within the process, that a dispatcher works for.
package protocol DispatchClient: AnyObject {
    /// Whether the client has closed its sending side.
    var hasInputEnded: Bool { get }
    /// Whether the end of the input would be noticed now.
    var isReading: Bool { get }
    /// Whether the client's user was removed or changed since its login.
    var hasLoginEnded: Bool { get }
    var unstartedInput: Dispatcher.UnstartedInput { get }
    /// Whether more has arrived behind the requests in the pipeline.
    var hasUnparsedBytes: Bool { get }
    /// Returns the cluster port of a node, as this client reaches it.
    func endpoint(of node: NodeID) -> (host: String, port: Int)?

    /// Takes the reply, and finishes the request in the pipeline.
    func answer(_ request: ClientRequest, with reply: RESPValue)
    func answer(_ request: ClientRequest, with session: SessionLookup)
    /// Asks for a turn, in which the client calls `advance`, and reads if the dispatcher listens.
    func serveLater()
    func close()
    /// Closes after the replies to the requests that were read.
    func closeWhenDone()
    func tick()
}

package final class Dispatcher {
    /// What a client has sent that is not in its pipeline.
    package enum UnstartedInput {
        case none
        /// The start of a request.
        case partial
        /// Bytes that wait for this node.
        case requests
    }

    package enum Progress {
        /// Nothing can start now.
        case blocked
        case advanced
        /// The request in front is for the node itself, which must `answer` it.
        case local(LocalCommand, ClientRequest)
    }

    package let id: UInt64
    package let pipeline: RequestPipeline
    package let state: ClientState
    let node: NodeView
    let host: any RequestHost
    /// `nil` before `open` and after `close`.
    package private(set) var client: (any DispatchClient)?
    var presence = Presence()
    /// The sequence number after the last write that was late.
    var lateUntil: UInt64 = 0
    /// The last tick at which a step did not reach a leader.
    var missedLeaderTick = Int.min
    var forwarder = ForwarderWatch()
    var proxy = ProxyWatch()
    /// The steps that wait for another attempt. Until then no further write starts.
    var postponed: [RequestStep] = []
    /// The open steps of the request in front, by number, if they run side by side.
    private var forked: [Int: RequestStep] = [:]
    /// The numbers of those that have not been submitted: they can be too many for one turn.
    private var unsubmitted = 0..<0

    package init(_ state: ClientState, bounds: RequestPipeline.Bounds) {
        self.state = state
        id = state.id
        node = state.node
        host = state.host
        pipeline = RequestPipeline(bounds: bounds)
    }

    /// Call this at once, before another client is created.
    package func open(for client: any DispatchClient) {
        self.client = client
        node.clients.add(self)
    }

    /// Drops all later results. Groups finish the writes that they have accepted.
    package func close() {
        guard client.take() != nil else { return }
        node.clients.remove(self)
        withdrawWrites()
    }

    /// About the memory that the plan of the request in front holds.
    package var planBytes: Int {
        forked.isEmpty ? 0 : pipeline.running(pipeline.front)?.plan?.memoryBytes ?? 0
    }

    package func target(of request: ClientRequest) -> ReplyTarget {
        ReplyTarget(reactor: node.index, connection: id, sequence: request.sequence)
    }

    // MARK: Plans

    package var hasUnsubmittedSteps: Bool { !unsubmitted.isEmpty }
    package var hasUnstartedWork: Bool { pipeline.hasWaiting || hasUnsubmittedSteps }

    /// Whether the next request waits until the node knows its users.
    package var waitsForUsers: Bool {
        node.access.stage == .starting && pipeline.nextWaiting.map(state.mustWaitForUsers) == true
    }

    /// Starts one request, or some steps. `unsentBytes` is the size of the replies that the client
    /// has yet to read; `nil` if it gets no new ones for now.
    package func advance(unsentBytes: @autoclosure () -> Int?) -> Progress {
        if hasUnsubmittedSteps {
            submitForked()
            return .advanced
        }
        guard pipeline.hasWaiting, !waitsForUsers, let unsent = unsentBytes(),
            let request = pipeline.startNext(unsentBytes: unsent, admitsWrites: postponed.isEmpty)
        else { return .blocked }
        if let write = request.once { checkDelay(of: write) }
        if node.expireSlack > 0, pipeline.count == 1, client?.hasUnparsedBytes == false {
            state.planLoneSave(request)
        }
        switch state.start(request) {
        case .step(let operation): run(operation, for: request)
        case .lookup: lookUp(request)
        case .plan(let plan):
            request.plan = plan
            perform(plan.start(), for: request)
        case .reply(let reply): answer(request, with: reply)
        case .refused(let reason):
            if reason.isUnavailable, let outage = outageStart { disconnect(during: outage) }
            request.failure = reason
            answer(request, with: RESPValue(reason))
        case .local(let command): return .local(command, request)
        }
        return .advanced
    }

    private func perform(_ move: PlanMove, for request: ClientRequest) {
        switch move {
        case .run(let operation):
            request.kind = operation.isWrite ? .write : .read
            request.slot = operation.slot
            run(operation, for: request)
        case .fork(let operations): fork(operations, for: request)
        case .reply(let reply): answer(request, with: reply)
        case .fail(let reply, let label):
            request.errorLabel = label
            answer(request, with: reply)
        case .replyLater(let work):
            var target = target(of: request)
            target.step = request.stepCount
            host.reply(to: target, with: work)
        }
    }

    private func lookUp(_ request: ClientRequest) {
        guard let lookup = request.lookup else { return }
        request.client = id
        let suitsFollower = elsewhere(lookup.isPinned ? .anyNode : .bySlot) == .forward
        // A request that has waited keeps its own timeout.
        if request.tick == node.ticks,
            host.lookUp(request, in: node.group(ofSlot: lookup.slot), suitsFollower: suitsFollower)
        {
            return
        }
        run(operation(of: lookup, request), for: request)
    }

    private func operation(of lookup: Lookup, _ request: ClientRequest) -> KeyedOperation {
        state.planReadOfMark(lookup.step(request.frame, node.reader), for: request)
    }

    /// Turns a lookup that has waited at its group into a step that has done so.
    func convert(_ lookup: Lookup, of request: ClientRequest) -> GroupRequest {
        let step = newStep(operation(of: lookup, request), of: request, tick: request.tick)
        request.step = step
        return groupRequest(step.operation.action, for: step, of: request)
    }

    private func run(_ operation: KeyedOperation, for request: ClientRequest) {
        let step = newStep(operation, of: request, tick: request.tick)
        request.step = step
        submit(step, of: request)
    }

    private func fork(_ operations: [KeyedOperation], for request: ClientRequest) {
        let first = unsubmitted.isEmpty ? request.stepCount : unsubmitted.lowerBound
        // A request that makes progress does not time out.
        let tick = request.stepCount == 0 ? request.tick : node.ticks
        for operation in operations {
            let step = newStep(operation, of: request, tick: tick)
            forked[step.target.step] = step
        }
        // Not submitted here: a step that fails at once would recurse for each of the rest.
        unsubmitted = first..<request.stepCount
        client?.serveLater()
    }

    private func submitForked() {
        let numbers = unsubmitted.prefix(Limits.partsPerStep)
        unsubmitted.removeFirst(numbers.count)
        guard let request = pipeline.running(pipeline.front) else { return }
        for number in numbers { if let step = forked[number] { submit(step, of: request) } }
    }

    private func newStep(_ operation: KeyedOperation, of request: ClientRequest, tick: Int)
        -> RequestStep
    {
        var target = target(of: request)
        target.step = request.stepCount
        request.stepCount += 1
        let step = RequestStep(operation, target, tick: tick)
        if step.isWrite, let once = request.once { step.writeNumber = once.nextStep() }
        return step
    }

    func openStep(_ target: ReplyTarget, of request: ClientRequest) -> RequestStep? {
        guard let step = request.step ?? forked[target.step], step.target == target else {
            return nil
        }
        return step
    }

    // MARK: Results

    /// Takes the result of a step at this node, or the late reply to a request without a step.
    package func receive(_ result: StepResult, for target: ReplyTarget) {
        guard let request = pipeline.running(target.sequence) else { return }
        if let step = openStep(target, of: request) {
            return finish(step, of: request, with: result)
        }
        if target.step == request.stepCount { answer(request, with: result.reply) }
    }

    func finish(_ step: RequestStep, of request: ClientRequest, with result: StepResult) {
        switch result {
        case .value(let reply): end(step, of: request, with: reply)
        // The client's own node confirms, and repeats.
        case .failed(let error) where state.isFromNode: fail(step, of: request, error)
        case .failed(let error) where error.failure == .unconfirmed:
            postponeToConfirm(step, of: request)
        case .failed(let error) where error.failure == .early: retry(step, of: request)
        case .failed(let error): fail(step, of: request, error)
        }
    }

    func fail(_ step: RequestStep, of request: ClientRequest, _ error: ErrorReply) {
        let failure = error.failure
        if failure == .noLeader { missedLeaderTick = node.ticks }
        if [.noLeader, .removed, .unavailable, .unknown].contains(failure), let outage = outageStart
        {
            if failure == .noLeader, !wasOpen(before: outage), !node.isOverdue(since: step.tick) {
                return retry(step, of: request)
            }
            disconnect(during: outage)
        }
        // If an attempt was lost, only the state machine can say that nothing was done.
        let isInDoubt = step.isInDoubt && failure != .unknown
        var reply = isInDoubt ? .unknown(ErrorReply.lostLeader, detail: error.cause) : error
        if error.isSameEverywhere { reply = reply.marked(.refused) }
        request.failure = reply
        end(step, of: request, with: RESPValue(reply))
    }

    private func end(_ step: RequestStep, of request: ClientRequest, with reply: RESPValue) {
        request.hasPredecessor = step.ticket?.predecessor != nil
        // The next write keeps this ticket, and would keep all earlier ones with it.
        step.ticket.take()?.follow(nil)
        if step.state != .here || step.operation.action.hasManyCommands { request.hasCopies = true }
        request.isReplyShared = !request.hasCopies
        if request.step.take() == nil { forked[step.target.step] = nil }
        guard let plan = request.plan else { return answer(request, with: reply) }
        perform(plan.next(after: reply, toStep: step.target.step), for: request)
    }

    private func answer(_ request: ClientRequest, with reply: RESPValue) {
        guard var error = reply.asError else { return client?.answer(request, with: reply) ?? () }
        // A plan passes a step's error on as a value, without its mark.
        if let failure = request.failure, failure == error { error = failure }
        error = state.finish(request.once, with: error, isDecided: request.failure == nil)
        client?.answer(request, with: RESPValue(error))
    }

    // MARK: Outages

    /// Since when a group has had no leader, if this client may have come by a Sentinel port.
    private var outageStart: Instant? {
        state.origin.mayUseSentinels
            ? host.leaders.entries.compactMap(\.leaderlessSince).min() : nil
    }

    private func wasOpen(before time: Instant) -> Bool {
        state.origin.openedAt.map { $0 < time } == true
    }

    /// Sends the client back to the Sentinel ports: clients retry after a broken connection, but
    /// not after an error. One that has come during the outage gets the error, which names the
    /// cause.
    private func disconnect(during outage: Instant) {
        guard wasOpen(before: outage) else { return client?.closeWhenDone() ?? () }
        client?.close()
        close()
    }
}

extension ErrorReply {
    static let lostLeader = "the connection to the leader was lost"
}
