// Serves linearizable reads and session validations once their barrier (a ReadIndex request, see
// `ReadBarriers`) is confirmed and the state machine has applied its index.

import Keyspace
import RaftCore
package import StateMachine

extension Replica {
    /// Lets `body` read the state machine in place. It is `mutating` only for exclusive access:
    /// without that, the compiler retains each table of the machine for every read.
    @inline(never)
    package mutating func withMachine(_ body: (borrowing StateMachine) -> Void) { body(machine) }

    /// Does the same for the replica, which would otherwise be copied out of its owner.
    @inline(never)
    package mutating func inspect<Value>(_ body: (borrowing Replica) -> Value) -> Value {
        body(self)
    }

    /// Serves all reads that are ready. `now` is the time of day.
    mutating func serveReads(at now: MachineTime, _ effects: inout ReplicaEffects) {
        while let (reads, barrier) = barriers.takeServable(applied: applied) {
            let validUntil = barrier.validUntil
            if let validUntil, validUntil <= clock {
                // The lease ended while the read waited for the state machine: it needs a new
                // barrier.
                for waiting in reads { handle(waiting, &effects) }
                continue
            }
            prefetchSessions(of: reads)
            for waiting in reads { serve(waiting, until: validUntil, at: now, &effects) }
        }
    }

    /// Accepts a validation for which a quorum has already confirmed a barrier, and which has
    /// something to log.
    package mutating func submitAfterBarrier(
        _ request: Request,
        _ token: RequestToken,
        waited: Int,
        into effects: inout ReplicaEffects
    ) {
        let waiting = WaitingRequest(request: request, token: token, arrivedAtTick: ticks - waited)
        guard raft.isLeader, !raft.isTransferring else { return handle(waiting, &effects) }
        serve(waiting, until: nil, at: time, &effects)
    }

    private mutating func prefetchSessions(of reads: [WaitingRequest]) {
        guard reads.count >= StateMachine.prefetchCountMin else { return }
        let handles = reads.compactMap { waiting in
            if case .validate(let proof) = waiting.request { proof.handle } else { nil }
        }
        withMachine { $0.prefetch(sessions: handles) }
    }

    /// Allows the client to read the state machine, or answers a session validation. A validation
    /// may have to log something first: a use of the session, a misuse of its id, or the current
    /// time. Then it waits for the next entry.
    private mutating func serve(
        _ waiting: WaitingRequest,
        until validUntil: Instant?,
        at now: MachineTime,
        _ effects: inout ReplicaEffects
    ) {
        guard case .validate(let proof) = waiting.request else {
            return effects.answer(waiting.token, .readable(validUntil: validUntil))
        }
        let validation = machine.validate(proof, now: now)
        switch validation.followUp {
        case .answer:
            effects.answer(waiting.token, .validated(validation, validUntil: validUntil))
        case .logTouch, .logFirstUse, .logTime, .logMisuse, .logVisit:
            if let refusal = proposalRefusal {
                // If logging would only emit an event, skip it: the session's next use emits the
                // event instead.
                let answer: Answer =
                    validation.mustBeLogged
                    ? refusal : .validated(validation, validUntil: validUntil)
                return effects.answer(waiting.token, answer)
            }
            // The use or the expiration must be logged before the answer is sent: the next leader
            // must know about it.
            proposals.enqueue(validation.followUp, of: proof, waiting.token)
        }
    }
}
