// Connects the dispatchers of a reactor's clients to the groups. A group may belong to another
// reactor; requests and results then travel through outboxes.

package import Commands
package import HoldfastWire
package import RaftCore
package import Replica
package import Requests
package import Routing

extension ReactorCore {
    // MARK: Requests

    package func lookUp(_ request: ClientRequest, in id: GroupID, suitsFollower: Bool) -> Bool {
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

    package func submit(_ request: GroupRequest) {
        guard let group = groups[Int(request.group.rawValue)] else {
            return route(request, .absent)
        }
        if group.scripts?.holds(request) != true { submit(request, to: group) }
    }

    /// Submits a request that no script holds back.
    package func submit(_ request: GroupRequest, to group: LocalGroup) {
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
        case .answered(let reply): send(reply, to: request.target)
        }
    }

    private func scripts(of group: LocalGroup) -> ScriptRunner {
        let scripts = group.scripts ?? ScriptRunner(group, self)
        group.scripts = scripts
        return scripts
    }

    private func route(_ request: GroupRequest, _ replica: Route.LocalReplica) {
        let route = directory.route(
            to: request.group,
            from: index,
            replica: replica,
            elsewhere: request.elsewhere,
            attempt: request.ticksWaited
        ) { host.hasAddress(of: $0) }
        guard case .reactor(let owner) = route else { return send(route, to: request.target) }
        outgoing[owner].requests.append(request)
        scheduleTurn()
    }

    /// Called as a turn begins.
    func withdrawWrites(of clients: Set<UInt64>) {
        host.withdrawForwardedWrites(of: clients)
        dropWaitingWrites(of: clients, at: index)
        for other in outgoing.indices where other != index {
            host.pass(Outbox(withdrawal: (clients, index)), to: other)
        }
    }

    func dropWaitingWrites(of clients: Set<UInt64>, at reactor: Int) {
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

    /// Doubts all unanswered requests if this reactor has not run for a while.
    package func checkForPause(at now: Instant) {
        guard
            view.clients.checkForPause(atMilliseconds: now.milliseconds(since: .zero), tick: ticks)
        else { return }
        host.withdrawForwardedWrites(of: nil)
    }

    // MARK: Results

    /// Passes on a few lookups of a group, or one other answer. Returns `false` if it has none.
    package func answerNext(of group: LocalGroup) -> Bool {
        let time = group.replica.time
        var count = 0
        while let lookup = group.requests.nextLookup(
            from: &group.replica,
            now: time,
            clock: { host.now }
        ) {
            lookup.deliver()
            count += 1
            if count == Limits.lookupsInRow { return true }
        }
        guard
            let (request, verdict) = group.requests.next(
                from: &group.replica,
                now: time,
                clock: { host.now }
            )
        else { return false }
        switch verdict {
        case .result(let result): send(result, to: request.target)
        case .unknownID(let result, let address):
            host.recordUnknownID(from: address)
            send(result, to: request.target)
        case .redirect(let leader): route(request, .follows(leader))
        case .again: submit(request)
        case .longRead(let time): readLater(request, in: group, now: time)
        case .backup:
            if case .backup(let step) = request.action { host.serve(step, request.target, group) }
        case .script(let answer, let token): scripts(of: group).receive(answer, token, for: request)
        case .failed(let answer): fail(request, with: answer, group)
        }
        return true
    }

    /// Passes on an answer by which the replica does not serve a request.
    package func fail(_ request: GroupRequest, with answer: Answer, _ group: LocalGroup) {
        if case .redirect(let leader) = answer { return route(request, .follows(leader)) }
        let name = host.name(of: directory.localNode)
        let full = fullVoter(of: group).map { host.name(of: $0.id) } ?? name
        send(
            group.requests.failure(answer, of: request, nodeName: name, fullNode: full),
            to: request.target
        )
    }

    package func send(_ reply: RESPValue, to target: ReplyTarget) {
        send(StepResult.value(reply), to: target)
    }

    /// Passes a result to the client's dispatcher. Drops it if the client is gone.
    package func send(_ result: StepResult, to target: ReplyTarget) {
        guard target.reactor == index else { return post(.result(result), to: target) }
        view.clients[target.connection]?.receive(result, for: target)
    }

    package func send(_ route: Route, to target: ReplyTarget) {
        guard target.reactor == index else { return post(.route(route), to: target) }
        view.clients[target.connection]?.follow(route, for: target)
    }

    private func post(_ reply: Outbox.Reply, to target: ReplyTarget) {
        outgoing[target.reactor].replies.append((target, reply))
        scheduleTurn()
    }
}
