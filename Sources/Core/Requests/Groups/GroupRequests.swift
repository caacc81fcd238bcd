// Passes the steps of all clients to one replica, and turns its answers into results.
//
// The reads of one turn share a token, so the replica sees only the first. A read looks up its
// value when its result is taken. That is safe: all entries applied since it was allowed are
// committed, so the value can only be newer.
//
// A leader may answer a read without a quorum while its lease lasts. The process can be paused at
// any point, so the lease is checked after the state was read. If it has ended, the read runs
// again.

import Bytes
package import Commands
package import HoldfastWire
package import Keyspace
import NIOCore
package import RaftCore
package import Replica
import StateMachine

package final class GroupRequests {
    /// What becomes of a request.
    package enum Verdict {
        case result(StepResult)
        /// The same, for a session id that does not exist; with the end user's address, if known.
        case unknownID(StepResult, from: ArraySlice<UInt8>)
        case redirect(NodeID)
        /// It must be submitted again: its lease has ended, or its lookup has something to log.
        case again
        /// The state may be read, by this time, but that takes too long for an event loop.
        case longRead(MachineTime)
        /// A snapshot of the applied state has all writes that were acknowledged before the
        /// request.
        case backup
        /// The answer to a script's wait for the leader, or to one of its runs.
        case script(Answer, RequestToken)
        /// The replica has refused it, or lost track of it; see `failure`.
        case failed(Answer)
    }

    package enum Submission {
        /// The replica needs a turn.
        case accepted
        case redirect(NodeID)
        /// The write must wait for an earlier one, at its dispatcher.
        case hold
        /// The script may run now.
        case script
        case answered(RESPValue)
    }

    private struct Pending {
        var token: RequestToken
        var answer: Answer
        /// Set if a follower answers a read.
        var leaderTime: MachineTime?
    }

    /// The last of the reads that share a token, and what they have in common.
    private struct Chain {
        var last: RequestToken
        var suitsFollower: Bool
        var ticksWaited: Int
    }

    /// A verdict, and the time of a use that it leaves to a batch.
    private typealias Ruling = (verdict: Verdict, unloggedUse: MachineTime?)

    private let node: NodeView
    private(set) var table = RequestTable()
    private let lookups = LookupQueue()
    private var answers = CircularBuffer<Pending>()
    /// The answer whose chain is being served, with the token of its next request.
    private var current: Pending?
    private var chain: Chain?
    /// The leader to which the replica redirects all requests, as of its last turn; `nil` if the
    /// replica must see each request.
    package var redirectTarget: NodeID?
    /// The last tick at which the group had a leader that took requests; `nil` before the first.
    package internal(set) var lastLedTick: Int?

    package init(_ node: NodeView) { self.node = node }

    package var hasAnswers: Bool { current != nil || !answers.isEmpty || lookups.current != nil }

    // MARK: Requests

    /// `hasInput` means that the replica has had an input since its last turn.
    package func submit(
        _ request: GroupRequest,
        to replica: inout Replica,
        hasInput: Bool,
        into effects: inout ReplicaEffects
    ) -> Submission {
        if case .confirm(let read) = request.action {
            let guess = replica.inspect { read($0.machine, $0.time) }
            if guess != .ok { return .answered(guess) }
        }
        // Redirect without waiting for the group's turn, unless that could overtake an earlier
        // request.
        if let leader = redirectTarget, !hasInput, !hasAnswers,
            !(request.suitsFollower && replica.readsAtFollower)
        {
            return .redirect(leader)
        }
        // A write that waits in the replica cannot be taken back if its predecessor is repeated.
        if let predecessor = request.predecessor,
            replica.parksRequests || replica.isLeader && predecessor != .here
        {
            return .hold
        }
        switch request.action {
        case .write(let command, _):
            submit(.write(command), for: request, to: &replica, into: &effects)
        case .validate(let validate, _):
            submit(.validate(validate), for: request, to: &replica, into: &effects)
        case .script:
            if replica.isLeader, replica.machine.level >= .floor { return .script }
            // A script waits for a leader, and for its state, as a read does.
            submit(.read, for: request, to: &replica, into: &effects)
        case .readKeys, .readTransaction, .read, .readSessions, .confirm, .readGroup, .backup:
            read(request, at: &replica, into: &effects)
        }
        return .accepted
    }

    /// Lets a lookup wait for the next barrier; the replica then needs a turn. Returns `false` if
    /// the replica is not likely to answer it without logging something.
    package func lookUp(
        _ request: ClientRequest,
        suitsFollower: Bool,
        in replica: inout Replica,
        into effects: inout ReplicaEffects
    ) -> Bool {
        let isFollower = redirectTarget != nil
        let isServed = replica.inspect { replica in
            guard !isFollower || suitsFollower && replica.readsAtFollower else { return false }
            guard case .session(let session) = request.lookup?.target else { return true }
            return isFollower
                ? !replica.seemsToNeedLeader(for: session.proof) : !replica.seemsDue(session.proof)
        }
        guard isServed, let token = lookups.add(request, suitsFollower: suitsFollower) else {
            return isServed
        }
        if suitsFollower {
            replica.submitAtFollower(.read, token, into: &effects)
        } else {
            replica.submit(.read, token, into: &effects)
        }
        return true
    }

    private func read(
        _ request: GroupRequest,
        at replica: inout Replica,
        into effects: inout ReplicaEffects
    ) {
        let suitsFollower = request.suitsFollower
        let token =
            if let chain, chain.suitsFollower == suitsFollower,
                chain.ticksWaited == request.ticksWaited
            {
                table.insert(request, after: chain.last)
            } else {
                submit(.read, for: request, to: &replica, into: &effects)
            }
        chain = Chain(last: token, suitsFollower: suitsFollower, ticksWaited: request.ticksWaited)
    }

    @discardableResult
    package func submit(
        _ input: Request,
        for request: GroupRequest,
        to replica: inout Replica,
        into effects: inout ReplicaEffects
    ) -> RequestToken {
        // The time already spent counts against the wait for a leader, up to that timeout.
        let waited = min(request.ticksWaited, node.parkingTicks)
        var token = table.insert(request)
        token.client = UInt32(
            truncatingIfNeeded: request.target.connection &* 67 &+ UInt64(request.target.reactor)
        )
        if request.hasPassedBarrier {
            replica.submitAfterBarrier(input, token, waited: waited, into: &effects)
        } else if request.suitsFollower {
            replica.submitAtFollower(input, token, waited: waited, into: &effects)
        } else {
            replica.submit(input, token, waited: waited, into: &effects)
        }
        return token
    }

    /// Refuses the writes of a reactor's clients that wait for a leader.
    package func dropParkedWrites(
        of clients: Set<UInt64>,
        at reactor: Int,
        in replica: inout Replica,
        into effects: inout ReplicaEffects
    ) {
        replica.dropParked(into: &effects) { token in
            table[token]?.isWrite(of: clients, at: reactor) == true
        }
    }

    // MARK: Answers

    /// Takes the answers of a turn. Call this after each `Replica.endTurn`, before the next
    /// request: a later read must not share a barrier that has started.
    package func endTurn(of replica: inout Replica, _ effects: inout ReplicaEffects) {
        chain = nil
        lookups.closeBatches()
        redirectTarget = effects.redirect
        if redirectTarget != nil || replica.isLeader { lastLedTick = node.ticks }
        for (token, answer) in effects.answers {
            if let batch = lookups.receive(answer, for: token, leaderTime: effects.leaderTime) {
                if batch.requests.count >= StateMachine.prefetchCountMin {
                    replica.withMachine { batch.prefetch(in: $0) }
                }
                continue
            }
            if case .readable = answer { prefetch(from: token, in: &replica) }
            answers.append(Pending(token: token, answer: answer, leaderTime: effects.leaderTime))
        }
    }

    /// Loads the values for a chain of reads into the processor's cache.
    private func prefetch(from first: RequestToken, in replica: inout Replica) {
        guard table.count >= StateMachine.prefetchCountMin, table.token(after: first) != nil else {
            return
        }
        var keys: [DatabaseKey] = []
        var next: RequestToken? = first
        while let token = next {
            if case .readKeys(let call)? = table[token]?.action, let key = call.key {
                keys.append(key)
            }
            next = table.token(after: token)
        }
        replica.withMachine { $0.prefetch(values: keys) }
    }

    /// Removes the next lookup that has its answer. Unless it has simply found its value, it
    /// becomes a step with that answer, which `next` returns instead.
    package func nextLookup(from replica: inout Replica, now: MachineTime, clock: () -> Instant)
        -> FinishedLookup?
    {
        while let batch = lookups.current {
            guard let request = lookups.take(from: batch), let lookup = request.lookup,
                let dispatcher = node.clients[request.client], let client = dispatcher.client
            else { continue }
            if case .readable(let lease) = batch.answer,
                let finding = replica.find(lookup, of: request, now: batch.leaderTime ?? now),
                lease.map({ clock() < $0 }) != false
            {
                if case .session(let session) = finding, let time = session.unloggedUse {
                    replica.noteUse(of: session.proof.handle, at: time)
                }
                return FinishedLookup(client: client, request: request, finding: finding)
            }
            var step = dispatcher.convert(lookup, of: request)
            if case .noLeader = batch.answer { step.hasMissedLeader = true }
            if case .readable(nil) = batch.answer { step.hasPassedBarrier = true }
            answers.append(
                Pending(
                    token: table.insert(step),
                    answer: batch.answer,
                    leaderTime: batch.leaderTime
                )
            )
            return nil
        }
        return nil
    }

    /// Removes the next step that has its answer. `now` is the group's time, and `clock` reads
    /// the clock of leases.
    package func next(from replica: inout Replica, now: MachineTime, clock: () -> Instant) -> (
        request: GroupRequest, verdict: Verdict
    )? {
        while let pending = current ?? answers.popFirst() {
            if let next = table.token(after: pending.token) {
                if current == nil { current = pending }
                current?.token = next
            } else {
                current = nil
            }
            guard let request = table.take(pending.token) else { continue }
            let (ruling, lease) = rule(on: request, pending, &replica, pending.leaderTime ?? now)
            // A lease that is valid now was also valid during the lookup.
            if let lease, clock() >= lease { return (request, .again) }
            if let time = ruling.unloggedUse, case .validate(let proof, _) = request.action {
                replica.noteUse(of: proof.handle, at: time)
            }
            return (request, ruling.verdict)
        }
        return nil
    }

    private func rule(
        on request: GroupRequest,
        _ pending: Pending,
        _ replica: inout Replica,
        _ now: MachineTime
    ) -> (Ruling, lease: Instant?) {
        switch (pending.answer, request.action) {
        case (_, .script): return ((.script(pending.answer, pending.token), nil), nil)
        case (.readable(let lease), .readGroup(let read)):
            let members = replica.raft.membership.members.map(\.id.rawValue)
            return ((.result(.value(read(replica.machine, members))), nil), lease)
        case (.readable(let lease), _):
            var ruling: Ruling = (.backup, nil)
            replica.withMachine { ruling = read(request.action, in: $0, now: now) }
            return (ruling, lease)
        case (.applied(let outcome), .write(_, let reply)):
            let offset = replica.inspect { $0.machine.dateOffset }
            let result = StepResult(
                outcome,
                reply: reply(offset == .zero ? outcome : outcome.dated(by: offset))
            )
            if case .sessionNotFound = outcome { return ((.unknownID(result, from: []), nil), nil) }
            return ((.result(result), nil), nil)
        case (.validated(let validation, let lease), .validate(let proof, let reply)):
            let offset = replica.inspect { $0.machine.dateOffset }
            return (rule(on: validation, of: proof, reply(validation, now, offset)), lease)
        case (.redirect(let leader), _): return ((.redirect(leader), nil), nil)
        default: return ((.failed(pending.answer), nil), nil)
        }
    }

    private func rule(on validation: Validation, of proof: ValidateSession, _ reply: RESPValue)
        -> Ruling
    {
        if validation.isUnconfirmed { return (.result(.failed(.unconfirmed)), nil) }
        if case .unknown = validation.status {
            return (.unknownID(.value(reply), from: proof.client.ip), nil)
        }
        return (.result(.value(reply)), validation.unloggedUse)
    }

    private func read(_ action: Action, in machine: StateMachine, now: MachineTime) -> Ruling {
        let steps = action.steps(in: machine)
        guard steps <= Steps.readInTurn else { return (.longRead(now), nil) }
        node.steps &+= steps
        switch action {
        case .backup: return (.backup, nil)
        case .read(let read, _): return (.result(.value(read(machine))), nil)
        case .readSessions(let read), .confirm(let read):
            return (.result(.value(read(machine, now))), nil)
        case .validate(let proof, let reply):
            let validation = machine.validate(proof, now: now)
            guard validation.followUp == .answer else { return (.again, nil) }
            return rule(on: validation, of: proof, reply(validation, now, machine.dateOffset))
        default: return (.result(.value(action.read(machine.keyspace, now: now))), nil)
        }
    }

    /// Returns the result for `Verdict.failed`. `nodeName` is this node's, and `fullNode` that of
    /// the one whose memory is full. The texts name only the usual causes; `Answer` lists the
    /// others.
    package func failure(
        _ answer: Answer,
        of request: GroupRequest,
        nodeName: String,
        fullNode: String
    ) -> StepResult {
        switch answer {
        case .redirect, .applied, .readable, .validated:
            preconditionFailure("the answer to another kind of request")
        case .noLeader where !hasTimedOutInQueues(request):
            .failed(.noLeader("for slot \(request.slot)"))
        case .noLeader, .overloaded:
            .failed(.notDone("OVERLOADED too many requests wait", advice: ", try later"))
        case .refused(let error): .failed(error)
        case .noSpace:
            .failed(.notDone("OOM the disk of node \(nodeName) has no space for this"))
        case .noMemory:
            .failed(
                .notDone(
                    "OOM the memory of node \(fullNode) is full (limits.max-memory)",
                    advice: ". INFO memory shows what fills it; raise the limit on every node"
                )
            )
        case .levelTooLow(let needed): .failed(.oldLevel(needing: needed))
        case .levelUnsupported(let nodes):
            .failed(
                ErrorReply(
                    "OLDNODES these nodes are not connected, or do not understand the level: "
                        + nodes.map { "\($0.rawValue)" }.joined(separator: ", ")
                        + ". Upgrade or start them, or remove them from the cluster"
                )
            )
        case .unknown: .failed(.unknown("no quorum answered in time"))
        }
    }

    /// Whether a request used up its time behind other requests, while its group had a leader. Such
    /// a request fails at the shortest gap, such as a leadership transfer, which is not the cause.
    private func hasTimedOutInQueues(_ request: GroupRequest) -> Bool {
        guard !request.hasMissedLeader, request.ticksWaited >= node.parkingTicks, let lastLedTick
        else { return false }
        return node.ticks - lastLedTick < node.parkingTicks / 2
    }
}

extension Replica {
    /// `mutating` for the same reason as `withMachine`.
    @inline(never)
    fileprivate mutating func find(_ lookup: Lookup, of request: ClientRequest, now: MachineTime)
        -> Lookup.Finding?
    {
        lookup.find(request.frame, keyHash: request.keyHash, in: machine, now: now)
    }
}
