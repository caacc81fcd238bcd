// Sends requests to their groups, and follows the routes of those that another node leads:
//
//     cluster port       replies MOVED; forwards only what has no slot of its own, such as policies
//                        and the keys of a database that is together
//     standalone port    forwards the request to the leader's cluster port, unless this node's
//                        replica can answer it as a follower
//
// A forwarded request that was certainly not executed is postponed and submitted again when a group
// gets a leader and at each tick (period of the Raft timer), until the parking timeout: the time
// that a request may wait for a leader. If the connection to the leader breaks, a read is retried
// in the same way. So is a write that has a ticket (`+Tickets`). Any other write fails, because it
// may have been executed.
//
// A write must not overtake an earlier one of its client and slot, which could then not be
// repeated. So it is postponed if it would go to another place, or wait for a leader.
//
// A request that runs out of time is OVERLOADED if it waited behind other requests, and UNAVAILABLE
// if it waited for a leader: the first word decides where an operator looks for the cause.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import RaftCore
import Routing
import StateMachine

/// The result of a forwarded request.
enum ForwardResult {
    case reply(RESPValue)
    /// The request was certainly not executed.
    case notDone
    /// The request was not executed, because too many requests are queued for the leader.
    case busy
    /// The connection broke after the request was sent.
    case lost
}

extension ClientConnection {
    /// Returns the target of the reply to a request, or to one part of it.
    func target(of sequence: UInt64, part: Int? = nil) -> ReplyTarget {
        ReplyTarget(reactor: reactor.index, connection: id, sequence: sequence, part: part)
    }

    /// Lets the request in front, a local command, continue with a request to a group.
    func run(
        _ step: KeyedOperation,
        then continuation: @escaping (RESPValue) -> RESPValue?
    ) {
        guard let request = pipeline.running(pipeline.front) else { return }
        (request.operation, request.continuation) = (.keyed(step), continuation)
        submit(target(of: pipeline.front))
    }

    /// Sends a running request, or one part of it, to its group.
    func submit(_ target: ReplyTarget) {
        guard let request = pipeline.running(target.sequence), mayConfirm(request, target),
            let part = part(target, of: request), !part.isWrite || mayWrite(target)
        else { return }
        guard let action = try? action(for: part, target, of: request) else {
            return fail(target, .unknown(ErrorReply.lostLeader))
        }
        request.place = .here
        reactor.submit(
            GroupRequest(
                group: reactor.directory.group(ofSlot: part.slot),
                slot: part.slot,
                action: action,
                target: target,
                elsewhere: elsewhere(part, target),
                ticksWaited: reactor.ticks - request.tick,
                predecessor: predecessor(of: part, target)
            )
        )
    }

    /// Returns the place of the write that this one must follow. A client that follows MOVED
    /// orders its own repeats.
    private func predecessor(of part: KeyedOperation, _ target: ReplyTarget) -> Place? {
        port == .standalone || part.isPinned
            ? pipeline.runningWrite(before: target.sequence)?.place : nil
    }

    /// Returns the request for one group that `target` refers to; `nil` if there is none.
    private func part(_ target: ReplyTarget, of request: Received) -> KeyedOperation? {
        if case .keyed(let operation) = request.operation {
            return withRequester(operation, request.frame)
        }
        guard let index = target.part, let parts = join?.parts, index < parts.count
        else { return nil }
        return parts[index]
    }

    /// Whether a part is for the DBSIZE of a spread database, which depends on the node that
    /// counts.
    private func isCount(_ target: ReplyTarget) -> Bool {
        if target.part != nil, case .count? = join?.operation { true } else { false }
    }

    private func elsewhere(_ part: KeyedOperation, _ target: ReplyTarget) -> Route.Elsewhere {
        switch target.part == nil ? nil : join?.operation {
        case .count: .refuse
        // There is no key for a MOVED reply.
        case .policy, .events, .raiseLevel, .users: .forward
        // Its steps have different leaders.
        case .login: .forward
        case .keys, .scan, .list, .database, nil:
            port == .standalone || part.isPinned ? .forward : .redirect
        }
    }

    /// Follows a route that leaves this node.
    func follow(_ route: Route, for target: ReplyTarget) {
        guard let request = pipeline.running(target.sequence) else { return }
        let part = part(target, of: request)
        switch route {
        case .forward(let leader):
            // The write may have waited in the replica.
            guard part?.isWrite != true || mayWrite(target) else { return }
            let before = part.flatMap { predecessor(of: $0, target) } ?? .here
            guard let part, before == .here || before == .forwarded(leader),
                let forwarder = reactor.forwarder(
                    for: .init(
                        peer: leader,
                        isForWrites: part.isWrite,
                        isForScripts: part.action.isScript
                    )
                )
            else { return retry(target) }
            request.place = .forwarded(leader)
            let frame = part.forwarded(for: request.frame)
            forwarder.send(
                frame.bytes,
                for: target,
                ticket: ticket(for: part, frame, target, of: request)
            )
        case .redirect(let leader):
            guard let part, let address = reactor.address(of: leader) else { return retry(target) }
            let host = reactor.node.members.advertised(address, to: channel?.localAddress).host
            fail(target, .moved(slot: part.slot, host: host, port: Int(address.clusterPort)))
        case .hold, .here, .reactor: retry(target)
        case .refuse(nil): fail(target, .removed)
        case .refuse(let leader?):
            fail(
                target,
                part == nil
                    ? ErrorReply("UNAVAILABLE node \(leader.rawValue) leads the group")
                    : Self.countMoved
            )
        }
    }

    private static let countMoved = ErrorReply(
        "UNAVAILABLE leadership moved while the keys were counted; try again"
    )

    private func fail(_ target: ReplyTarget, _ error: ErrorReply) {
        complete(target, with: RESPValue(error))
    }

    /// Handles the result of a forwarded request.
    func forwarded(_ target: ReplyTarget, _ result: ForwardResult) {
        guard let request = pipeline.running(target.sequence) else { return }
        let ticket = request[ticketOf: target]
        switch result {
        case .reply(let value):
            guard let error = value.asError, !isCount(target) else {
                return complete(target, with: value)
            }
            if error.isNotLeader {
                // MOVED names a leader. If the first attempt is already too late to follow it, the
                // request has spent its time in queues.
                retry(
                    target,
                    isBusy: !request.wasPostponed && isOverdue(target) && error.code == "MOVED"
                )
            } else if let ticket, error.effect == .unknown, !isOverdue(target) {
                ticket.wasLost = true
                retry(target)
            } else if ticket != nil {
                // The group is at level 3, but a new leader may not have applied that yet.
                if error.code == "OLDLEVEL" { retry(target) } else { complete(target, with: value) }
            } else if error.isUnknownCommand
                || error.isUnknownSubcommand && part(target, of: request)?.isPinned == true
                || error.code == "ERR" && needsHigherLevel(target, of: request)
            {
                // The leader runs an earlier release.
                fail(target, .oldLevel(needing: .latest))
            } else {
                complete(target, with: value)
            }
        case _ where isCount(target): fail(target, Self.countMoved)
        case .lost where ticket == nil && part(target, of: request)?.isWrite == true:
            fail(target, .unknown(ErrorReply.lostLeader))
        case .lost:
            ticket?.wasLost = true
            retry(target)
        case .notDone: retry(target)
        case .busy: retry(target, isBusy: true)
        }
    }

    /// Whether a write is above its group's level, so that its leader may not know its options.
    private func needsHigherLevel(_ target: ReplyTarget, of request: Received) -> Bool {
        guard let part = part(target, of: request), case .write(let command, _) = part.action else {
            return false
        }
        switch command {
        case .create, .rotate, .revoke, .refresh, .changeSubject, .setPolicy:
            let group = Int(reactor.directory.group(ofSlot: part.slot).rawValue)
            return command.level > reactor.node.board.snapshot()[group].level
        default: return false
        }
    }

    /// Postpones the request to the next tick, when this node may know the new leader. Fails the
    /// request instead if it is older than the parking timeout; `isBusy` selects the error.
    func retry(_ target: ReplyTarget, isBusy: Bool = false) {
        guard let request = pipeline.running(target.sequence) else { return }
        guard !isCount(target) else { return fail(target, Self.countMoved) }
        // A write that has certainly not run starts afresh, so that its number does not stay open.
        if request[ticketOf: target]?.wasLost == false { request[ticketOf: target] = nil }
        guard isOverdue(target) else {
            // This node may have learned of the new leader before the old one refused the request.
            if case .forwarded(let asked) = request.place, let part = part(target, of: request),
                let leader = reactor.node.board.directory.leader(ofSlot: part.slot), leader != asked
            {
                reactor.hasNewLeader = true
                reactor.scheduleTurn()
            }
            (request.wasPostponed, request.place) = (true, .postponed)
            return pipeline.postpone(.init(target: target, isBusy: isBusy))
        }
        let problem =
            isBusy
            ? "OVERLOADED too many requests wait for the leader"
            : "UNAVAILABLE no leader could be reached"
        fail(target, .notDone(problem))
    }

    /// Whether a running request is older than the parking timeout.
    func isOverdue(_ target: ReplyTarget) -> Bool {
        guard let request = pipeline.running(target.sequence) else { return false }
        return reactor.ticks - request.tick > reactor.node.configuration.timing.parkingTicks
    }

    func tick() {
        tickPresence()
        // A request that waits for the list of users must be checked again, too.
        if reactor.loginRule == .unknown || heldFrame != nil { serveLater() }
        if !backlog.isEmpty { countMemory() }
        if isShortOfMemory, pipeline.running(pipeline.front) != nil {
            reactor.largeRequests.extendTurn(of: id, at: reactor.ticks)
        }
        submitPostponed()
    }

    /// Submits postponed requests again, keeping the order of writes to each slot.
    func submitPostponed() {
        // Restore request order: they may have been postponed out of order.
        let postponed = pipeline.takePostponed().sorted { $0.target.sequence < $1.target.sequence }
        guard !postponed.isEmpty else { return }
        let sequences = Set(postponed.map(\.target.sequence))
        // If a later write to the same slot is still running, wait another tick: it may be
        // postponed, too, and then all can be submitted in their original order.
        let mustWait = postponed.contains {
            hasLaterWrite($0.target, excluding: sequences, isRunning: true)
        }
        for request in postponed {
            let target = request.target
            if mustWait {
                retry(target, isBusy: request.isBusy)
            } else if hasLaterWrite(target, excluding: sequences, isRunning: false)
                || isBehindLostWrite(target)
            {
                // A later write may have run. Executing this one now could undo it.
                let word = request.isBusy ? "OVERLOADED" : "UNAVAILABLE"
                fail(target, .notDone("\(word) a later write was executed first"))
            } else {
                submit(target)
            }
        }
        continueServing()
    }

    /// Whether a later write to the same slot is running or, if `isRunning` is false, has finished.
    /// Ignores the sequence numbers in `excluded`.
    private func hasLaterWrite(
        _ target: ReplyTarget,
        excluding excluded: Set<UInt64>,
        isRunning: Bool
    ) -> Bool {
        guard let request = pipeline.running(target.sequence), let part = part(target, of: request),
            part.isWrite
        else { return false }
        return pipeline.hasStartedWrite(after: target.sequence) { sequence, request in
            guard case .keyed(let later) = request.operation else { return false }
            return later.slot == part.slot && !excluded.contains(sequence)
                && (pipeline.running(sequence) != nil) == isRunning
        }
    }
}
