// Runs a turn of the server's core: passes its inputs, runs its phases, and executes the effects.
// Each action is a `Step`, and the process may be paused before any step: for example after reading
// the clock, before a lookup, or between the lookup and the reply.

import Bytes
import HoldfastWire
import Keyspace
import NodeCore
import PeerWire
import RaftCore
import Replica
import StateMachine

extension Simulator {
    // MARK: Inputs

    func deliver(_ input: NodeInput, to number: Int, _ epoch: UInt64) {
        guard let process = process(number, epoch) else { return }
        process.inbox.append(input)
        scheduleTurn(nodes[number - 1], process)
    }

    func scheduleTurn(_ node: SimNode, _ process: Process) {
        guard !process.isTurnScheduled, process.position >= process.steps.count else { return }
        process.isTurnScheduled = true
        let delay = node.schedulingRandom.between(2 * Time.microsecond...60 * Time.microsecond)
        queue.schedule(.turn(node.number, epoch: node.epoch), at: now + delay)
    }

    func scheduleTick(_ node: SimNode, _ process: Process) {
        let jitter = node.schedulingRandom.between(0...options.clocks.tickDelayMax)
        let wait = node.clock.trueTime(of: options.tick) + jitter
        queue.schedule(.tick(node.number, epoch: node.epoch), at: now + wait)
    }

    /// Handles the tick timer, which may fire late, especially after a pause. Missed ticks are
    /// skipped.
    func tick(_ number: Int, _ epoch: UInt64) {
        guard let process = process(number, epoch) else { return }
        let node = nodes[number - 1]
        if node.isPaused(at: now) {
            queue.schedule(.tick(number, epoch: epoch), at: node.pausedUntil + 1)
            return
        }
        process.inbox.append(.tick)
        scheduleTick(node, process)
        scheduleTurn(node, process)
    }

    // MARK: Turns

    func beginTurn(_ node: SimNode, _ process: Process) {
        process.isTurnScheduled = false
        guard process.position >= process.steps.count else { return }
        if node.isPaused(at: now) {
            node.hasDeferredSteps = true
            return
        }
        process.clearSteps()
        for input in process.inbox { process.steps.append(.input(input)) }
        process.inbox.removeAll(keepingCapacity: true)
        process.steps.append(.beginTurn)
        process.raftBeforeTurn = process.replica.raft
        process.spaceBefore = process.replica.space
        limitMemory(of: process)
        counts[.turns] += 1
        runSteps(node, process)
    }

    /// Executes steps until there are none left, or the process stalls or crashes.
    func runSteps(_ node: SimNode, _ process: Process) {
        while process.position < process.steps.count {
            guard failure == nil, node.process === process else { return }
            if node.isPaused(at: now) {
                node.hasDeferredSteps = true
                return
            }
            let step = process.steps[process.position]
            if let stall = drawStall(before: step, node) {
                process.isStalled = true
                counts[.stalls] += 1
                logTrace("\(node.number) stalls")
                // `stalledAt` keeps this step from stalling again when the process resumes.
                queue.schedule(.unstall(node.number, epoch: node.epoch), at: now + stall)
                process.stalledAt = process.position
                return
            }
            process.position += 1
            perform(step, node, process)
        }
        guard node.process === process, failure == nil else { return }
        if !process.inbox.isEmpty { scheduleTurn(node, process) }
    }

    /// Returns a random time for which the process stalls before `step`; `nil` for no stall.
    private func drawStall(before step: Step, _ node: SimNode) -> UInt64? {
        guard phase == .safety, let process = node.process,
            process.stalledAt != process.position
        else { return nil }
        let oneIn: UInt64
        switch step {
        case .answer(_, .readable), .answer(_, .validated), .reply: oneIn = options.stalls.readOneIn
        default: oneIn = options.stalls.oneIn
        }
        guard oneIn > 0, node.stallRandom.oneIn(oneIn) else { return nil }
        return node.stallRandom.logUniform(options.stalls.length)
    }

    private func perform(_ step: Step, _ node: SimNode, _ process: Process) {
        switch step {
        case .input(let input): feed(input, node, process)
        case .beginTurn:
            _ = process.core.run(.begin)
            process.steps.append(.endTurn)
        case .endTurn: endTurn(node, process)
        case .persist(let batch): persist(batch, node, process)
        case .send(let message): send(message, node, process)
        case .flush: flush(node, process)
        case .answer(let token, let answer): execute(answer, token, node, process)
        case .reply(let request, let reply, let validUntil):
            sendReadReply(request, reply, validUntil, node, process)
        case .changed(let token, let answer): handleChangeAnswer(token, answer, node)
        case .cut(let cut): write(cut, node, process)
        case .fetch(let fetch): read(fetch, node, process)
        case .storeChunk(let chunk): storeChunk(chunk, node, process)
        }
    }

    private func feed(_ input: NodeInput, _ node: SimNode, _ process: Process) {
        let (core, group) = (process.core, process.group)
        switch input {
        case .tick, .frame, .persisted, .lostContact, .peerDied: break
        default: core.markDirty(group)
        }
        switch input {
        case .tick:
            shortenMemory(of: process)
            core.tick(space: node.diskFaults.space(at: now))
            // As if the node had so many groups that this one may keep no history.
            group.replica.keptHistory[nil] = HistoryBytes()
        case .frame(.message(_, let message), _):
            core.receive(message, for: group.id, at: process.now)
        case .frame(.heartbeats(let heartbeats), _):
            for (_, message) in heartbeats { core.receive(message, for: group.id, at: process.now) }
        case .frame: break
        case .request(let request):
            if options.sabotage == .readsWithoutQuorum,
                let reply = request.work.unconfirmedReply(from: process.replica.machine)
            {
                return sendReply(.done(reply), to: request)
            }
            var token = process.newToken()
            token.client = UInt32(request.client)
            process.requests[token] = request
            process.requests[token]?.submittedAt = now
            let step = request.request(at: process.replica.machine)
            // Every third attempt is as at the cluster port. A corrupted follower would mislead its
            // clients until the digests are compared.
            if request.attempt % 3 == 0 || node.isCorrupt {
                process.replica.submit(step, token, into: &group.effects)
            } else {
                process.replica.submitAtFollower(step, token, into: &group.effects)
                if process.replica.readsAtFollower { aimAtFollowerRead(node, process) }
            }
        case .persisted(let mark): core.persisted(mark, in: group)
        case .snapshotStored(let mark): process.replica.snapshotStored(mark)
        case .snapshotAbandoned: process.replica.snapshotAbandoned()
        case .snapshotReceived(let mark, let machine): load(machine, at: mark, node, process)
        case .snapshotLoaded(let mark, let machine):
            if !process.replica.hasState { process.replica.snapshotReceived(mark, machine) }
        case .chunkStored(let position, let end):
            process.replica.chunkStored(position, through: end)
        case .snapshotDamaged(let position): process.replica.snapshotDamaged(position)
        case .fetched(let fetch, let chunk): process.replica.fetched(fetch, chunk)
        case .lostContact(let peer): core.lostContact(with: peer)
        case .peerDied(let peer): core.replaceLeader(peer)
        case .transfer(let target): process.replica.transferLeadership(to: target)
        case .change(let change, let token):
            // A paused node may read the request after the safety phase. Ignore it then: the change
            // could leave the healed nodes without a majority.
            guard phase == .safety else { break }
            process.replica.changeMembership(change, token)
        case .raiseLevel(let level):
            process.replica.submit(
                .write(.audited(.raiseLevel(level), by: Requester(user: [], address: []))),
                process.newToken(),
                into: &group.effects
            )
        case .excluded(let position): dropIfAllowed(excludedAt: position, node, process)
        case .continueWork: break
        }
    }

    /// Runs the rest of a turn, checks the invariants, and queues a step for each effect.
    private func endTurn(_ node: SimNode, _ process: Process) {
        let isWhole = process.group.isDirty
        var next: TurnPhase? = .requests
        while let phase = next { next = process.core.run(phase) }
        if process.replica.isLeader { process.ledAt = now }
        if !isWhole { checkShortTurn(node, process) }
        if isWhole, process.replica.isLeader { checkStamp(process.replica.time, of: node) }
        if process.replica.machine.level > process.knownPeers.level {
            counts[.levelsRaised] += 1
            process.knownPeers.level = process.replica.machine.level
        }
        if let reason = process.effects.stop {
            return handleSelfStop(node, reason)
        }
        checkTurn(node, process)
        guard failure == nil else { return }
        var effects = exchange(&process.effects, with: ReplicaEffects())
        effects.send = exchange(&process.posted, with: [])
        process.clearSteps()
        // Both orders are legal: even seeds start the disk write before sending, odd seeds after.
        if let batch = effects.persist, options.seed % 2 == 0 {
            process.steps.append(.persist(batch))
        }
        for message in effects.send { process.steps.append(.send(message)) }
        if !effects.send.isEmpty { process.steps.append(.flush) }
        if let batch = effects.persist, options.seed % 2 == 1 {
            process.steps.append(.persist(batch))
        }
        process.isFollowerReading = effects.leaderTime != nil
        for (token, answer) in effects.answers { process.steps.append(.answer(token, answer)) }
        for (token, answer) in effects.changes { process.steps.append(.changed(token, answer)) }
        for fetch in effects.fetch { process.steps.append(.fetch(fetch)) }
        for chunk in effects.chunks { process.steps.append(.storeChunk(chunk)) }
        for cut in effects.snapshotsToWrite { process.steps.append(.cut(cut)) }
        if let loss = effects.loss, !node.isWipedWithOldID {
            // Simulated disks detect every loss at startup, so a later report is a bug.
            return fail("\(node.number) reports the loss of entry \(loss.acknowledged.rawValue)")
        }
        if effects.isUnfinished { process.inbox.append(.continueWork) }
        if let leadership = effects.leadership { report(leadership, node) }
        if let membership = effects.membership { report(membership, node) }
        if effects.leadership?.role == .leader {
            // Stop a corrupted node that becomes leader: its replies would fail the history check.
            if node.isCorrupt { return handleSelfStop(node, .diverged(Self.group, .zero)) }
            aimAtLeader(node)
        }
        if effects.membership != nil, process.replica.isLeader { aimAtMembers(node) }
    }

    /// The next tick would make up for skipped work, so only a trial on a copy can show it.
    private func checkShortTurn(_ node: SimNode, _ process: Process) {
        counts[.shortTurns] += 1
        var (raft, skipped) = (process.replica.raft, Effects())
        raft.flush(into: &skipped)
        guard skipped.send.isEmpty, skipped.persist == nil, skipped.applyThrough == nil,
            skipped.readable.isEmpty, skipped.unreadable.isEmpty, skipped.fetch.isEmpty,
            skipped.leadership == nil, skipped.membership == nil
        else { return fail("\(node.number) skips work in a short turn") }
    }

    private func report(_ leadership: Leadership, _ node: SimNode) {
        let leader = leadership.leader.map { "\($0.rawValue)" } ?? "nobody"
        logTrace(
            "\(node.number) \(leadership.role) in term \(leadership.term.rawValue), "
                + "led by \(leader)"
        )
        switch leadership.role {
        case .leader: counts[.leaders] += 1
        case .candidate: counts[.elections] += 1
        case .follower, .preCandidate: break
        }
    }

    private func report(_ membership: Membership, _ node: SimNode) {
        counts[.membershipsApplied] += 1
        if node.hasDropped, !node.shadow.isRepairing, membership.isVoter(node.id) {
            node.hasDropped = false
            counts[.returns] += 1
        }
        if membership.isJoint { counts[.jointPhases] += 1 }
        logTrace("\(node.number) members: \(membership.text)")
    }

    // MARK: Answers

    private func execute(
        _ answer: Answer,
        _ token: RequestToken,
        _ node: SimNode,
        _ process: Process
    ) {
        guard var request = process.requests.removeValue(forKey: token) else { return }
        let mayHaveTouched = request.work.isValidate && process.ledAt ?? 0 >= request.submittedAt
        switch answer {
        case .applied(.refused(.forgotten)), .applied(.refused(.overtaken)):
            sendReply(.unknown, to: request)
        case .applied(.refused(.keysChanged)):
            counts[.scriptConflicts] += 1
            sendReply(.overloaded, to: request)
        case .applied(.refused(.quotaReached)): sendReply(.outOfSpace, to: request)
        case .refused(let error) where error.code == "UNAVAILABLE": fail(error.text)
        case .applied(let outcome):
            guard let reply = request.work.reply(to: request.work.plain(outcome)) else {
                return fail("\(request.work) had the outcome \(outcome)")
            }
            sendReply(.done(reply), to: request)
        case .readable(let validUntil):
            let reply = request.work.reply(from: process.replica.machine)
            checkReadAndQueueReply(reply, to: request, validUntil, node, process)
        case .validated(let validation, let validUntil):
            request.unloggedUse = validation.unloggedUse
            let reply = request.work.reply(to: validation)
            checkReadAndQueueReply(reply, to: request, validUntil, node, process)
        // A leader that steps down does not wait for the fate of a validation's touch.
        case .redirect where mayHaveTouched, .noLeader where mayHaveTouched:
            sendReply(.unknown, to: request)
        case .redirect(let leader): sendReply(.redirect(leader), to: request)
        case .noLeader: sendReply(.noLeader, to: request)
        case .overloaded, .refused: sendReply(.overloaded, to: request)
        case .noSpace, .noMemory: sendReply(.outOfSpace, to: request)
        case .levelTooLow, .levelUnsupported:
            fail("\(request.work) is refused for the group's level")
        case .unknown: sendReply(.unknown, to: request)
        }
    }

    private func checkReadAndQueueReply(
        _ reply: WorkReply?,
        to request: ClientRequest,
        _ validUntil: Instant?,
        _ node: SimNode,
        _ process: Process
    ) {
        let isAtFollower = process.isFollowerReading
        counts[isAtFollower ? .followerReads : validUntil == nil ? .quorumReads : .leaseReads] += 1
        let applied = process.replica.applied
        if validUntil == nil, !isAtFollower, !node.isWipedWithOldID,
            let violation = checker.checkQuorumRead(
                in: process.termOfReads,
                submittedAt: request.submittedAt
            )
        {
            return fail("\(node.number): \(violation)")
        }
        if options.checksReads, applied < request.committedAtArrival {
            return fail(
                "\(node.number) reads after entry \(applied.rawValue), but "
                    + "\(request.committedAtArrival.rawValue) was committed before it was asked"
            )
        }
        guard let reply else { return fail("\(request.work) was answered as a read") }
        // The reply is a separate step, so that the process can be paused after the lookup.
        let step = Step.reply(request, .done(reply), validUntil: validUntil)
        process.steps.insert(step, at: process.position)
    }

    /// Sends the reply to a read, or resubmits the read if the lease has expired since the lookup.
    private func sendReadReply(
        _ request: ClientRequest,
        _ reply: NodeReply,
        _ validUntil: Instant?,
        _ node: SimNode,
        _ process: Process
    ) {
        if let validUntil, node.clock.instant(at: now) >= validUntil {
            counts[.lapsedLeases] += 1
            process.inbox.append(.request(request))
            return
        }
        if let time = request.unloggedUse, case .validate(let proof) = request.work.request {
            counts[.notedUses] += 1
            process.replica.noteUse(of: proof.handle, at: time)
        }
        sendReply(reply, to: request)
    }
}
