// Decides where each attempt of a step goes, and whether there is another.
//
// A step that was certainly not executed is postponed, and submitted again at each tick and when a
// group gets a leader, until the parking timeout. If the connection to the leader breaks, a read is
// repeated in the same way. So is a write that has a `ForwardTicket`, also if this node has become
// the leader meanwhile. Any other write fails, because it may have been executed.
//
// A write must not overtake an earlier one of its client and slot, which could then not be
// repeated. So it is postponed if it would go to another place, or wait for a leader. If both have
// tickets, it names the earlier one, and the group returns it until that one has run.
//
// A request that runs out of time is UNAVAILABLE if its client has missed a leader meanwhile, and
// otherwise OVERLOADED: the first word decides where an operator looks for the cause.

import Bytes
import Commands
import HoldfastWire
import RaftCore
package import Routing
import StateMachine

extension Dispatcher {
    /// Sends a step to this node's replica of its group.
    func submit(_ step: RequestStep, of request: ClientRequest) {
        guard client != nil, mayConfirm(step, of: request), number(step, of: request),
            mayWrite(step, of: request)
        else { return }
        if case .node(let id) = step.operation.reach {
            if step.operation.isPoll, NodeID(id) == host.leaders.localNode,
                let frame = step.operation.frame,
                case .local(.reply(let reply))? = try? node.reader.read(frame)
            {
                return forwarded(step.target, .reply(reply))
            }
            return forward(step, of: request, to: NodeID(id))
        }
        guard let action = step.isWrite ? identified(step, of: request) : step.operation.action
        else {
            return fail(step, of: request, .unknown(ErrorReply.lostLeader))
        }
        step.state = .here
        host.submit(groupRequest(action, for: step, of: request))
    }

    func groupRequest(_ action: Action, for step: RequestStep, of request: ClientRequest)
        -> GroupRequest
    {
        GroupRequest(
            group: node.group(ofSlot: step.operation.slot),
            slot: step.operation.slot,
            action: action,
            target: step.target,
            elsewhere: elsewhere(step),
            ticksWaited: node.ticks - step.tick,
            hasMissedLeader: missedLeaderTick >= step.tick,
            predecessor: predecessor(of: step, in: request)?.state
        )
    }

    private func elsewhere(_ step: RequestStep) -> Route.Elsewhere {
        elsewhere(step.operation.reach)
    }

    func elsewhere(_ reach: KeyedOperation.Reach) -> Route.Elsewhere {
        switch reach {
        case .bySlot: state.principal.port == .cluster ? .redirect : .forward
        case .anyNode: .forward
        case .thisNode, .node: .refuse
        }
    }

    /// Returns the write that this one must follow. A client that follows MOVED orders its own
    /// repeats.
    private func predecessor(of step: RequestStep, in request: ClientRequest) -> RequestStep? {
        guard step.isWrite, elsewhere(step) == .forward else { return nil }
        return pipeline.runningWrite(before: request)?.step
    }

    /// Follows the route of a step that this node's replica does not serve.
    package func follow(_ route: Route, for target: ReplyTarget) {
        guard let request = pipeline.running(target.sequence),
            let step = openStep(target, of: request)
        else { return }
        switch route {
        case .forward(let leader):
            // The write may have waited in the replica.
            if mayWrite(step, of: request) { forward(step, of: request, to: leader) }
        case .redirect(let leader):
            guard let (host, port) = client?.endpoint(of: leader) else {
                return retry(step, of: request, hasMissedLeader: true)
            }
            fail(
                step,
                of: request,
                .moved(slot: step.operation.slot, host: host, port: port)
            )
        case .hold, .reactor:
            retry(
                step,
                of: request,
                hasMissedLeader: host.leaders.leader(ofSlot: step.operation.slot) == nil
            )
        case .refuse(nil): fail(step, of: request, .removedNode)
        case .refuse(let leader?):
            let error = ErrorReply("UNAVAILABLE node \(leader.rawValue) leads the group")
            fail(step, of: request, isCount(step) ? .countMoved : error)
        }
    }

    /// Whether a step is for the DBSIZE of a spread database at the cluster port, which depends
    /// on the node that counts.
    private func isCount(_ step: RequestStep) -> Bool {
        elsewhere(step) == .refuse && step.operation.action.call != nil
    }

    // MARK: Other nodes

    private func forward(_ step: RequestStep, of request: ClientRequest, to leader: NodeID) {
        let earlier = predecessor(of: step, in: request)
        guard earlier == nil || earlier?.lane?.peer == leader else {
            return retry(step, of: request)
        }
        let frame = forwardedFrame(step, of: request)
        if step.isWrite, step.ticket == nil { step.ticket = ticket(for: step.operation, frame) }
        step.ticket?.frame = frame
        step.ticket?.follow(earlier?.ticket)
        let lane = step.forward(to: leader, after: earlier)
        // The received bytes begin with the proxy's envelope.
        let bytes = request.once == nil || step.ticket != nil ? frame.bytes : frame.bytes(after: [])
        var forward = Forward(lane: lane, bytes: bytes, target: step.target, ticket: step.ticket)
        forward.hasWaited = step.ticket != nil && (hasLateWrite || node.ticks - step.tick > 1)
        host.forward(forward)
    }

    func forwardedFrame(_ step: RequestStep, of request: ClientRequest) -> RequestFrame {
        let frame = step.operation.forwarded(for: request.frame)
        return request.demand.scope == .sessions ? state.reader.scoped(frame) : frame
    }

    /// Returns `nil` if the write cannot have a ticket.
    func ticket(for write: KeyedOperation, _ frame: RequestFrame) -> ForwardTicket? {
        let group = node.group(ofSlot: write.slot)
        let secrets = node.reader.secrets
        let numbers = node.forwardNumbers[group] ?? ForwardNumbers(sender: secrets.mintSeed().low)
        node.forwardNumbers[group] = numbers
        let lane = id &* UInt64(HashSlot.count) &+ UInt64(write.slot)
        return ForwardTicket(for: write.action, frame, lane: lane, numbers, secrets)
    }

    /// Returns what this node's replica executes for a write: one that was forwarded, by another
    /// node or by this one, has its id. Returns `nil` if the write cannot be repeated.
    private func identified(_ step: RequestStep, of request: ClientRequest) -> Action? {
        let action = step.operation.action
        let earlier = predecessor(of: step, in: request)
        if step.ticket == nil, earlier?.state == .here, earlier?.ticket != nil {
            step.ticket = ticket(for: step.operation, forwardedFrame(step, of: request))
        }
        step.ticket?.follow(earlier?.ticket)
        guard let ticket = step.ticket else {
            guard step.target.step == 0, let envelope = request.envelope else { return action }
            return envelope.applied(to: action)
        }
        let envelope = ticket.nextEnvelope()
        guard envelope.hasSeed else { return envelope.applied(to: action) }
        // The reply needs the secrets that the first attempt has derived.
        guard case .keyed(let again)? = try? node.reader.reader(for: envelope).read(ticket.frame)
        else { return nil }
        return envelope.applied(to: again.action)
    }

    /// Takes the result of a step that went to another node.
    package func forwarded(_ target: ReplyTarget, _ result: ForwardResult) {
        guard let request = pipeline.running(target.sequence),
            let step = openStep(target, of: request)
        else { return }
        switch result {
        case .reply(.integer(0)) where step.operation.isPoll:
            retry(step, of: request, hasMissedLeader: true)
        case .reply(let reply):
            let result = StepResult(leaderReply: reply)
            leaderAnswered(step, of: request, with: result)
        case .lost where step.isWrite && step.ticket == nil:
            fail(step, of: request, .unknown(ErrorReply.lostLeader))
        case .lost:
            step.ticket?.state = .inDoubt
            retry(step, of: request, hasMissedLeader: true)
        case .notDone: retry(step, of: request, hasMissedLeader: true)
        case .busy: retry(step, of: request)
        }
    }

    private func leaderAnswered(
        _ step: RequestStep,
        of request: ClientRequest,
        with result: StepResult
    ) {
        guard case .failed(let error) = result else {
            return finish(step, of: request, with: result)
        }
        let isOverdue = node.isOverdue(since: step.tick)
        switch error.failure {
        // If an attempt is too late to follow a MOVED, it has spent its time in queues.
        case .moved: retry(step, of: request, hasMissedLeader: !isOverdue)
        case .noLeader, .recalled, .early:
            retry(step, of: request, hasMissedLeader: error.failure == .noLeader)
        // This node was removed. The request waits until a balancer leaves it: clients retry after
        // a broken connection, but Django takes an error for a logout.
        case .removed: retry(step, of: request, hasMissedLeader: true)
        case .unknown where step.ticket != nil && !isOverdue:
            step.ticket?.state = .inDoubt
            retry(step, of: request, hasMissedLeader: true)
        // Another group has the level already, and this one is about to follow.
        case .oldLevel where step.ticket != nil && !isOverdue && node.level == .latest:
            retry(step, of: request, hasMissedLeader: true)
        case .unknown, .oldLevel, .unnumbered, .unconfirmed, .unavailable, .refused:
            finish(step, of: request, with: result)
        }
    }

    // MARK: Repeats

    /// Postpones a step, or fails it if it is overdue.
    func retry(_ step: RequestStep, of request: ClientRequest, hasMissedLeader: Bool = false) {
        if hasMissedLeader { missedLeaderTick = node.ticks }
        guard !isCount(step) else { return fail(step, of: request, .countMoved) }
        // A write that has certainly not run starts afresh, so that its number does not stay open.
        if step.ticket?.state == .open { step.ticket = nil }
        guard !node.isOverdue(since: step.tick) else {
            let busy = ErrorReply.notDone("OVERLOADED too many requests wait for the leader")
            let isBusy = missedLeaderTick < step.tick
            return fail(step, of: request, isBusy ? busy : .noLeader("could be reached"))
        }
        // This node may have learned of the new leader before the old one refused the step.
        if let asked = step.lane?.peer, !step.operation.isPoll,
            let leader = host.leaders.leader(ofSlot: step.operation.slot), leader != asked
        {
            node.clients.hasNewLeader = true
            host.scheduleTurn()
        }
        if !step.isWaiting { step.state = .postponed }
        postponed.append(step)
    }

    /// Submits the postponed steps again, keeping the order of the writes to each slot.
    func submitPostponed() {
        guard !postponed.isEmpty else { return }
        // They may have been postponed out of order.
        let steps = postponed.sorted { $0.target.sequence < $1.target.sequence }
            .compactMap { step in pipeline.running(step.target.sequence).map { (step, $0) } }
        postponed = []
        // If a later write to the same slot is still on its way, wait: it may be postponed, too,
        // and then all can be submitted in their original order.
        let mustWait = steps.contains { step, request in
            writes(after: step, of: request).contains { $0.step?.isWaiting == false }
        }
        for (step, request) in steps {
            if mustWait {
                retry(step, of: request)
            } else if isOvertaken(step, of: request) {
                let isBusy = missedLeaderTick < step.tick
                let word = isBusy ? "OVERLOADED" : "UNAVAILABLE"
                let error = ErrorReply.notDone("\(word) a later write was executed first")
                fail(step, of: request, error)
            } else {
                submit(step, of: request)
            }
        }
        client?.serveLater()
    }

    /// Returns the later writes whose order with this step matters. Those behind a forwarded one
    /// may belong to other clients, and its group keeps the order by their numbers.
    private func writes(after step: RequestStep, of request: ClientRequest) -> [ClientRequest] {
        presence.hasGivenUp || forwarder.doubts(request.sequence) || request.envelope != nil
            || step.operation.action.isScript
            ? [] : pipeline.writes(after: request)
    }

    /// Whether a later write to the same slot may have taken effect, which this one could undo.
    private func isOvertaken(_ step: RequestStep, of request: ClientRequest) -> Bool {
        writes(after: step, of: request).contains { later in
            guard let other = later.step else { return !later.hasPredecessor }
            // Of two writes that were sent in order, the group refuses the earlier after the later.
            return other.isInDoubt
                && other.ticket?.number ?? .max < step.ticket?.number ?? .max
        }
    }
}

extension ErrorReply {
    fileprivate static let countMoved = ErrorReply(
        "UNAVAILABLE leadership moved while the keys were counted; try again"
    )
}
