// Routes requests to their groups, and turns the answers of a group's replica into replies. The
// client's connection may belong to another reactor (event loop); the reply then travels there
// through an outbox.
//
// A leader may answer a read without a quorum while its lease lasts. The process can be paused at
// any point, so the lease is checked after the state was read. If the lease has ended by then, the
// reply is discarded and the read is submitted again.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import RaftCore
import Replica
import Routing
import StateMachine

extension Reactor {
    // MARK: Requests

    /// Passes a request to its group, here or on the reactor that owns it.
    func submit(_ request: GroupRequest) {
        guard let local = groups[Int(request.group.rawValue)], local.scripts.holdsWrites,
            request.action.isWrite
        else { return dispatch(request) }
        local.heldWrites.append(request)
    }

    /// Does the same for a request that no script holds back.
    func dispatch(_ request: GroupRequest) {
        let local = groups[Int(request.group.rawValue)]
        var replica = Route.LocalReplica.absent
        if let local, local.memberState != .removed {
            replica = .decides
            // Redirect without waiting for the group's turn, unless that could overtake an earlier
            // request. A part of a multi-group request takes the normal path, so that its result
            // does not arrive while the other parts are being submitted.
            if let leader = local.redirectTarget, !local.isDirty, answers.isEmpty,
                request.target.part == nil,
                !(request.suitsFollower && local.replica.inspect { $0.readsAtFollower })
            {
                replica = .follows(leader)
            }
        }
        switch (route(request, replica), local) {
        case (.here, let local?) where couldOvertake(request, local):
            send(.route(.hold), to: request.target)
        case (.here, let local?):
            switch request.action {
            case .write(let command, _): submit(.write(command), for: request, to: local)
            case .validate(let validate, _): submit(.validate(validate), for: request, to: local)
            case .script(let program, let envelope)
            where local.replica.isLeader && local.replica.machine.level >= .third:
                queueScript(request, program, envelope, in: local)
            // A script too waits for a leader, and for its state, as a read does.
            case .readKeys, .readTransaction, .script, .read, .backup:
                submit(.read, for: request, to: local)
            }
        case (.reactor(let owner), _):
            outgoing[owner].requests.append(request)
            scheduleTurn()
        case (let route, _): send(.route(route), to: request.target)
        }
    }

    func submit(_ step: Request, for request: GroupRequest, to group: LocalGroup) {
        // The time already spent counts against the wait for a leader, up to that timeout.
        let waited = min(request.ticksWaited, node.configuration.timing.parkingTicks)
        let token = requests.insert(request)
        if request.suitsFollower {
            group.replica.submitAtFollower(step, token, waited: waited, into: &group.effects)
        } else {
            group.replica.submit(step, token, waited: waited, into: &group.effects)
        }
        markDirty(group)
    }

    /// A write that waits in the replica cannot be taken back if its predecessor has to be
    /// repeated.
    private func couldOvertake(_ request: GroupRequest, _ group: LocalGroup) -> Bool {
        guard let predecessor = request.predecessor else { return false }
        return group.replica.inspect { $0.parksRequests || $0.isLeader && predecessor != .here }
    }

    private func route(_ request: GroupRequest, _ replica: Route.LocalReplica) -> Route {
        directory.route(
            to: request.group,
            from: index,
            replica: replica,
            elsewhere: request.elsewhere,
            attempt: request.ticksWaited,
            hasAddress: { members.keys.contains($0) || address(of: $0) != nil }
        )
    }

    // MARK: Answers

    /// Replies to `request` with the replica's answer. If the answer's lease expires first, adds
    /// the request to `group.lateReads` instead.
    func reply(
        with answer: Answer,
        to request: GroupRequest,
        _ group: LocalGroup,
        _ now: MachineTime
    ) {
        if let run = request.script, handle(answer, to: run, group) { return }
        var value = RESPValue.null
        var lease: Instant?
        switch (answer, request.action) {
        case (.redirect(let leader), _):
            return send(.route(route(request, .follows(leader))), to: request.target)
        case (.applied(let outcome), .write(_, let reply)):
            // Count an unknown id as a possible guess. The end user's address is not known here.
            if case .sessionNotFound = outcome { node.guesses.record([], at: MonotonicClock.now()) }
            value = reply(outcome)
        case (.readable, .backup):
            // The lease is not checked again: a backup needs only the writes that were acknowledged
            // before its request, and this leader has applied those.
            return beginBackup(request.target, group)
        case (.readable(let validUntil), .readKeys), (.readable(let validUntil), .readTransaction):
            var isLong = false
            group.replica.withMachine {
                isLong = request.action.isLong(in: $0.keyspace)
                if !isLong { value = request.action.read($0.keyspace, now: now) }
            }
            if isLong, !hasEnded(validUntil) { return readLater(request, in: group, now: now) }
            lease = validUntil
        case (.readable, .script(let program, let envelope)):
            return queueScript(request, program, envelope, in: group)
        case (.readable(let validUntil), .read(let read, _)):
            group.replica.withMachine { value = read($0) }
            lease = validUntil
        case (.validated(let validation, let validUntil), .validate(let validate, let reply)):
            guard !hasEnded(validUntil) else { return group.lateReads.append(request) }
            // Count an unknown id as a possible guess. SESSION GET has no address to count by.
            if case .unknown = validation.status {
                node.guesses.record(validate.client.ip, at: MonotonicClock.now())
            }
            value = reply(validation, now)
        case (.noLeader, _) where hasTimedOutInQueues(request, group):
            value = RESPValue(error(for: .overloaded, request, group))
        default: value = RESPValue(error(for: answer, request, group))
        }
        guard !hasEnded(lease) else { return group.lateReads.append(request) }
        send(value, to: request.target)
    }

    /// Called after the lookup: a lease that is valid now was also valid during the lookup.
    func hasEnded(_ lease: Instant?) -> Bool {
        lease.map { MonotonicClock.now() >= $0 } ?? false
    }

    /// Whether a request used up its time behind other requests, while its group had a leader. Such
    /// a request fails at the shortest gap, such as a leadership transfer, which is not the cause.
    private func hasTimedOutInQueues(_ request: GroupRequest, _ group: LocalGroup) -> Bool {
        let limit = node.configuration.timing.parkingTicks
        guard request.ticksWaited >= limit, let lastLed = group.lastLedTick else { return false }
        return ticks - lastLed < limit / 2
    }

    /// The texts for `noLeader` and `unknown` name only the usual cause; `Answer` lists the others.
    private func error(for answer: Answer, _ request: GroupRequest, _ group: LocalGroup)
        -> ErrorReply
    {
        switch answer {
        case .redirect, .applied, .readable, .validated:
            preconditionFailure("the answer to another kind of request")
        case .noLeader: .noLeader("for slot \(request.slot)")
        case .overloaded: .notDone("OVERLOADED too many requests wait", advice: ", try later")
        case .noSpace: .notDone("OOM the disk of node \(node.localNode.name) has no space for this")
        case .noMemory:
            .notDone(
                "OOM the memory of node \((fullVoter(of: group)?.peer ?? node.localNode).name) "
                    + "is full (limits.max-memory)",
                advice: ". End sessions, or raise the limit on every node"
            )
        case .levelTooLow(let needed): .oldLevel(needing: needed)
        case .levelUnsupported(let nodes):
            ErrorReply(
                "OLDNODES these nodes are not connected, or do not understand the level: "
                    + nodes.map { "\($0.rawValue)" }.joined(separator: ", ")
                    + ". Upgrade or start them, or remove them from the cluster"
            )
        case .unknown: .unknown("no quorum answered in time")
        }
    }

    /// Resubmits the reads whose lease expired before the reply was complete.
    func resubmitLateReads(of group: LocalGroup) {
        guard !group.lateReads.isEmpty else { return }
        let reads = group.lateReads
        group.lateReads.removeAll()
        for request in reads { submit(request) }
    }

    // MARK: Delivery

    func send(_ reply: RESPValue, to target: ReplyTarget) { send(.reply(reply), to: target) }

    /// Passes a reply or a route to the client's connection, through the outbox if another reactor
    /// owns it. Drops it if the client is gone.
    func send(_ reply: GroupReply, to target: ReplyTarget) {
        guard target.reactor == index else {
            outgoing[target.reactor].replies.append((target, reply))
            return scheduleTurn()
        }
        switch reply {
        case .reply(let value): connections[target.connection]?.complete(target, with: value)
        case .route(let route): connections[target.connection]?.follow(route, for: target)
        }
    }
}

extension ErrorReply {
    static let removed = notDone(
        "UNAVAILABLE this node was removed from the cluster, connect to another one"
    )
}
