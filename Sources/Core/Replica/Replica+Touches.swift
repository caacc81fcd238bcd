// Spares a due touch the round of a barrier: its commit proves that this node still leads.

import Keyspace
import RaftCore
package import StateMachine

extension Replica {
    /// Whether a validation is better submitted as such than as a read. This only chooses the path.
    package func seemsDue(_ proof: ValidateSession) -> Bool {
        machine.isTouchDue(for: proof, now: time)
    }

    /// Whether the state has every acknowledged write. Otherwise a request that one of them refuses
    /// could count as a use.
    @inline(never) var canTouchWithoutBarrier: Bool {
        raft.hasCommittedInTerm && applied == raft.commit && proposalRefusal == nil
    }

    /// Queues each of the `dueTouches` for the entry of time `now`, or else for a barrier.
    mutating func queueDueTouches(at now: MachineTime) {
        for waiting in exchange(&dueTouches, with: []) {
            if canTouchWithoutBarrier, case .validate(let proof) = waiting.request,
                machine.validate(proof, now: now).followUp == .logTouch
            {
                proposals.enqueue(.logTouch, of: proof, waiting.token)
            } else {
                barriers.enqueue(waiting)
            }
        }
    }
}
