// Connects the dispatchers of a reactor's clients to the groups and the forwarders. A group may
// belong to another reactor (event loop); requests and results then travel through outboxes.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeStorage
import RaftCore
import Replica
import Requests
import Routing
import StateMachine
import Transport

/// The result of a request to a group, on its way to another reactor.
enum GroupReply: Sendable {
    case result(StepResult)
    /// Nothing was done: the request has to leave this node, or to wait.
    case route(Route)
}

extension Reactor: RequestHost {
    var now: Instant { MonotonicClock.now() }
    var timeOfDay: MachineTime { WallClock.now() }
    var leaders: GroupDirectory { node.board.directory }
    var scriptSources: any ScriptSources { node.scripts }

    var isTickNear: Bool {
        let elapsed = now.milliseconds(since: meter.counts.withLockedValue(\.lastTick))
        return elapsed + Limits.listenMilliseconds > node.configuration.timing.tick
    }

    func level(of group: GroupID) -> ClusterLevel {
        node.board.snapshot()[Int(group.rawValue)].level
    }

    func hasMember(below level: ClusterLevel) -> Bool {
        node.board.snapshot()[0].membership.members.contains {
            node.admissions.level(of: $0.id) ?? level < level
        }
    }

    func subscriberCount(of channel: ArraySlice<UInt8>, in application: ApplicationID) -> Int {
        node.subscribers.withLockedValue { $0.audiences(of: channel, in: application) }.reduce(0) {
            $0 + $1.clients.count
        }
    }

    func recordRefusedCommand(by user: [UInt8], from address: String) {
        node.recordDenial(.commandRefused, by: user, from: address)
    }

    func reply(to target: ReplyTarget, with work: @escaping @Sendable () -> RESPValue) {
        Background.run(on: loop, work) { self.send($0, to: target) }
    }

    // MARK: Requests

    func lookUp(_ request: ClientRequest, in id: GroupID, suitsFollower: Bool) -> Bool {
        guard let group = groups[Int(id.rawValue)], group.memberState != .removed,
            group.requests.lookUp(
                request,
                suitsFollower: suitsFollower,
                in: &group.replica,
                into: &group.effects
            )
        else { return false }
        markDirty(group)
        return true
    }

    func submit(_ request: GroupRequest) {
        guard let group = groups[Int(request.group.rawValue)] else {
            return route(request, .absent)
        }
        if group.scripts?.holds(request) != true { submit(request, to: group) }
    }

    /// Submits a request that no script holds back.
    func submit(_ request: GroupRequest, to group: LocalGroup) {
        guard group.memberState != .removed else { return route(request, .absent) }
        switch group.requests.submit(
            request,
            to: &group.replica,
            hasInput: group.isDirty,
            into: &group.effects
        ) {
        case .accepted: markDirty(group)
        case .redirect(let leader): route(request, .follows(leader))
        case .hold: send(Route.hold, to: request.target)
        case .script: scripts(of: group).add(request)
        }
    }

    private func scripts(of group: LocalGroup) -> ScriptRunner {
        let runner = group.scripts ?? ScriptRunner(group, self)
        group.scripts = runner
        return runner
    }

    private func route(_ request: GroupRequest, _ replica: Route.LocalReplica) {
        let route = directory.route(
            to: request.group,
            from: index,
            replica: replica,
            elsewhere: request.elsewhere,
            attempt: request.ticksWaited
        ) { peers.hasAddress(of: $0) }
        guard case .reactor(let owner) = route else { return send(route, to: request.target) }
        outgoing[owner].requests.append(request)
        scheduleTurn()
    }

    func forward(_ forward: Forward) {
        if let forwarder = peers.forwarder(for: forward.lane) { return forwarder.send(forward) }
        view.clients[forward.target.connection]?.forwarded(forward.target, .notDone)
    }

    func withdrawWrites(of clients: Set<UInt64>) {
        for forwarder in peers.writeForwarders { forwarder.withdraw(clients) }
        dropWaitingWrites(of: clients, at: index)
        for other in reactors where other !== self {
            other.loop.execute { [index] in other.dropWaitingWrites(of: clients, at: index) }
        }
    }

    private func dropWaitingWrites(of clients: Set<UInt64>, at reactor: Int) {
        for case let group? in groups {
            group.scripts?.withdraw(clients, at: reactor)
            guard group.replica.hasParkedRequests else { continue }
            group.requests.dropParkedWrites(
                of: clients,
                at: reactor,
                in: &group.replica,
                into: &group.effects
            )
            markDirty(group)
        }
    }

    /// Doubts all unanswered requests if this loop has not run for a while.
    func checkForPause(at now: Instant) {
        guard
            view.clients.checkForPause(atMilliseconds: now.milliseconds(since: .zero), tick: ticks)
        else { return }
        for forwarder in peers.writeForwarders { forwarder.withdrawAll() }
    }

    // MARK: Results

    /// Passes on a few lookups of a group, or one other answer. Returns `false` if it has none.
    func answerNext(of group: LocalGroup, at nodeTime: MachineTime) -> Bool {
        let time = max(nodeTime, group.replica.time)
        var count = 0
        while let lookup = group.requests.nextLookup(
            from: &group.replica,
            now: time,
            clock: MonotonicClock.now
        ) {
            lookup.deliver()
            count += 1
            if count == Limits.servingShare { return true }
        }
        guard
            let (request, verdict) = group.requests.next(
                from: &group.replica,
                now: time,
                clock: MonotonicClock.now
            )
        else { return false }
        switch verdict {
        case .result(let result): send(result, to: request.target)
        case .unknownID(let result, let address):
            node.guesses.record(address, at: now)
            send(result, to: request.target)
        case .redirect(let leader): route(request, .follows(leader))
        case .again: submit(request)
        case .longRead(let time): readLater(request, in: group, now: time)
        case .backup: beginBackup(request.target, group)
        case .script(let answer, let token): scripts(of: group).receive(answer, token, for: request)
        case .failed(let answer): fail(request, with: answer, group)
        }
        return true
    }

    /// Passes on an answer by which the replica does not serve a request.
    func fail(_ request: GroupRequest, with answer: Answer, _ group: LocalGroup) {
        if case .redirect(let leader) = answer { return route(request, .follows(leader)) }
        let name = node.localNode.name
        let full = fullVoter(of: group)?.peer.name ?? name
        send(
            group.requests.failure(answer, of: request, nodeName: name, fullNode: full),
            to: request.target
        )
    }

    func send(_ reply: RESPValue, to target: ReplyTarget) {
        send(StepResult.value(reply), to: target)
    }

    /// Passes a result to the client's dispatcher. Drops it if the client is gone.
    func send(_ result: StepResult, to target: ReplyTarget) {
        guard target.reactor == index else { return post(.result(result), to: target) }
        view.clients[target.connection]?.receive(result, for: target)
    }

    func send(_ route: Route, to target: ReplyTarget) {
        guard target.reactor == index else { return post(.route(route), to: target) }
        view.clients[target.connection]?.follow(route, for: target)
    }

    private func post(_ reply: GroupReply, to target: ReplyTarget) {
        outgoing[target.reactor].replies.append((target, reply))
        scheduleTurn()
    }
}

extension Timing {
    /// Ticks after which a client may have given a request up.
    var patienceTicks: Int { max(2, electionTicks / 2) }
}
