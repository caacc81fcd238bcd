// Drives the simulated clients: sends their requests over a lossy network, handles replies,
// redirects and timeouts, and records each attempt in the `History` for the linearizability check.

import Bytes
import Checkers
import RaftCore
import Replica
import StateMachine

extension Simulator {
    /// The index of the probe: a scripted client that tests for progress once faults have stopped.
    private var probe: Int { clients.count - 1 }

    // MARK: Requests

    /// Retries the client's pending operation, or starts its next one.
    func wake(_ number: Int) {
        if clients[number].current == nil {
            if phase >= .whole, number != probe { return }
            if phase == .safety, now < aimed.clientsIdleUntil {
                // Stagger the clients, so that they do not all resume at once.
                let wait = clients[number].random.between(options.clients.thinkTime)
                return queue.schedule(.wake(client: number), at: aimed.clientsIdleUntil + wait)
            }
            guard let work = nextWork(number) else { return }
            let id = forwardID(for: work, of: number)
            clients[number].current = Client.PendingOperation(work: work, forwardID: id)
        }
        sendAttempt(number)
    }

    private func forwardID(for work: Work, of number: Int) -> ForwardID? {
        // A phone's attempts differ from each other.
        if case .phone = work { return nil }
        guard number % 2 == 1, number != probe, case .write(let command) = work.request,
            command.takesForwardID
        else { return nil }
        let attempt = clients[number].attempt
        return ForwardID(sender: UInt64(number), number: attempt, oldest: attempt, lane: 0)
    }

    private func nextWork(_ number: Int) -> Work? {
        guard clients[number].script != nil else {
            return workload.next(for: number, &clients[number].random)
        }
        guard clients[number].script?.isEmpty == false else { return nil }
        return clients[number].script?.removeFirst()
    }

    private func sendAttempt(_ number: Int) {
        guard var current = clients[number].current else { return }
        clients[number].attempt += 1
        counts[.attempts] += 1
        workload.phones.prepare(&current.work)
        if !current.wasLost { current.called = now }
        current.isInFlight = true
        clients[number].current = current
        let target = target(of: number)
        let request = ClientRequest(
            client: number,
            attempt: clients[number].attempt,
            work: current.work,
            forwardID: current.forwardID
        )
        if !losesClientMessage(number) {
            let delay = clients[number].random.between(options.clients.latency)
            queue.schedule(.request(target, request), at: now + delay)
        }
        queue.schedule(
            .timeout(client: number, attempt: request.attempt),
            at: now + timeout(of: number)
        )
    }

    /// Returns the timeout of a client's attempt. Ordinary clients may give up early and retry, but
    /// the probe waits for the slowest possible reply.
    private func timeout(of number: Int) -> UInt64 {
        let randomTimeout = clients[number].random.between(options.clients.timeout)
        guard number == probe else { return randomTimeout }
        // A request first waits for a leader (parked), then for its result (pending).
        let longest = options.tuning.parkingTicks + options.tuning.pendingTicks
        return max(randomTimeout, UInt64(longest) * options.tick + Time.second)
    }

    private func target(of number: Int) -> Int {
        let ignoresHint = clients[number].random.chance(
            permille: options.clients.randomTargetPermille
        )
        // As at a standalone port, half of the clients first try any node for a read.
        if let current = clients[number].current, current.redirectCount == 0, number % 4 < 2,
            number != probe, current.work.isRead || current.work.isValidate
        {
            return anyNode(for: number)
        }
        if clients[number].leaderHint == 0 || ignoresHint { return anyNode(for: number) }
        return clients[number].leaderHint
    }

    private func anyNode(for number: Int) -> Int {
        if number == probe, phase == .core {
            // Avoid removed nodes, which may know no node to redirect to.
            let members = phases.core.filter { checker.membership[NodeID(UInt64($0))] != nil }
            return clients[number].random.pick(members.isEmpty ? phases.core : members)
        }
        return 1 + clients[number].random.below(nodes.count)
    }

    private func losesClientMessage(_ number: Int) -> Bool {
        guard phase == .safety else { return false }
        return clients[number].random.chance(permille: options.clients.lossPermille)
    }

    /// Delivers a request to a node.
    func receive(_ request: ClientRequest, at node: SimNode) {
        guard node.status == .up, let process = node.process else {
            return sendReply(.unreachable, to: request)
        }
        var request = request
        request.committedAtArrival = checker.committed
        process.inbox.append(.request(request))
        scheduleTurn(node, process)
    }

    func sendReply(_ reply: NodeReply, to request: ClientRequest) {
        guard !losesClientMessage(request.client) else { return }
        let delay = clients[request.client].random.between(options.clients.latency)
        queue.schedule(
            .reply(client: request.client, attempt: request.attempt, reply),
            at: now + delay
        )
    }

    // MARK: Replies

    func handleReply(_ number: Int, _ attempt: UInt64, _ reply: NodeReply) {
        guard clients[number].attempt == attempt, let current = clients[number].current,
            current.isInFlight
        else { return }
        clients[number].current?.isInFlight = false
        switch reply {
        case .done(let reply): handleSuccess(number, current, reply)
        case .redirect(let leader):
            counts[.redirects] += 1
            clients[number].leaderHint = Int(leader.rawValue)
            clients[number].current?.redirectCount += 1
            let wait =
                current.redirectCount < 4
                ? 0
                : clients[number].random.between(
                    20 * Time.millisecond...200 * Time.millisecond
                )
            queue.schedule(.wake(client: number), at: now + wait)
        case .noLeader:
            counts[.noLeader] += 1
            retryOnAnotherNode(number, current)
        case .overloaded:
            counts[.overloaded] += 1
            retryOnAnotherNode(number, current)
        case .outOfSpace:
            counts[.outOfSpace] += 1
            retryOnAnotherNode(number, current)
        case .unreachable: retryOnAnotherNode(number, current)
        case .unknown, .broken:
            counts[.unknown] += 1
            handleLoss(number, current)
        }
    }

    private func handleLoss(_ number: Int, _ current: Client.PendingOperation) {
        if current.forwardID == nil {
            recordUnknownOutcome(number, current)
        } else {
            clients[number].current?.wasLost = true
        }
        retryOnAnotherNode(number, current)
    }

    private func recordUnknownOutcome(_ number: Int, _ current: Client.PendingOperation) {
        logTrace("client \(number): \(current.work) of \(current.called) -> ?")
        history.recordUnknownOutcome(current.work, client: number, called: current.called)
        workload.recordUnknownOutcome(current.work)
    }

    func handleTimeout(_ number: Int, _ attempt: UInt64) {
        guard clients[number].attempt == attempt, let current = clients[number].current,
            current.isInFlight
        else { return }
        counts[.unknown] += 1
        clients[number].current?.isInFlight = false
        handleLoss(number, current)
    }

    /// Schedules a retry on a random node, or gives up after `triesMax` tries. The probe never
    /// gives up.
    private func retryOnAnotherNode(_ number: Int, _ current: Client.PendingOperation) {
        clients[number].leaderHint = 0
        clients[number].current?.tries += 1
        let isProbe = number == probe
        if !isProbe, current.tries + 1 >= options.clients.triesMax {
            if clients[number].current?.wasLost == true { recordUnknownOutcome(number, current) }
            return endOperation(number)
        }
        if case .session(_, .create) = current.work { counts[.retriedCreates] += 1 }
        let wait = clients[number].random.between(5 * Time.millisecond...150 * Time.millisecond)
        queue.schedule(.wake(client: number), at: now + wait)
    }

    private func handleSuccess(
        _ number: Int,
        _ current: Client.PendingOperation,
        _ reply: WorkReply
    ) {
        counts[.answered] += 1
        if current.wasLost { counts[.answeredAfterLoss] += 1 }
        count(current.work)
        logTrace("client \(number): \(current.work) -> \(reply)")
        let isValidReply = history.recordReply(
            current.work,
            reply,
            client: number,
            called: current.called,
            at: now
        )
        if !isValidReply { return fail("\(current.work) was answered \(reply)") }
        if case (.phone(let work), .phone(let reply)) = (current.work, reply) {
            workload.phones.learn(reply, to: work)
        }
        endOperation(number)
        if number == probe { handleProbeReply() }
    }

    private func endOperation(_ number: Int) {
        operations += 1
        counts[.operations] += 1
        clients[number].current = nil
        let wait = number == probe ? 0 : clients[number].random.between(options.clients.thinkTime)
        queue.schedule(.wake(client: number), at: now + wait)
    }

    private func count(_ work: Work) {
        switch work {
        case .key(_, .get, _): counts[.keyReads] += 1
        case .key: counts[.keyWrites] += 1
        case .phone: counts[.phoneCalls] += 1
        case .session(_, .create): counts[.created] += 1
        case .session(_, .validate), .session(_, .list): counts[.validated] += 1
        case .session(_, .renew): counts[.renewed] += 1
        case .session(_, .rotate): counts[.rotated] += 1
        case .session(_, .set), .session(_, .take): counts[.fieldWrites] += 1
        case .session(_, .revoke), .session(_, .revokeAll), .session(_, .endPolicy):
            counts[.revoked] += 1
        }
    }
}
