// Bounds the work that a leader has logged and not yet applied. A short command can take a second
// to apply, and nothing takes it back once it is logged: all later reads and writes wait for it.

import Keyspace
import RaftCore
import StateMachine

extension Replica {
    /// The steps of the writes that this leader has proposed and not yet applied.
    var unappliedSteps: Int {
        proposals.steps(in: raft.term) + (currentEntry?.waiters.steps ?? 0)
    }

    /// Whether the first waiting write has waited so long that it must be logged or refused.
    var isFirstWriteOverdue: Bool { proposals.hasWaiting(since: ticks - backlogTicks) }

    /// Returns about the steps of the first waiting write; 0 if it is short in any state. Adds the
    /// work of finding that to `weight`.
    func steps(of command: Command, _ weight: inout Int) -> Int {
        if let quote = proposals.quote { return quote.writes.steps + quote.reads.steps }
        if command.transaction != nil {
            return machine.charge(for: command, limit: Limits.unpacedStepsMax)
        }
        let worst = StateMachine.worstPrice(of: command).steps
        guard worst > Limits.unpacedStepsMax else { return 0 }
        let pricing = machine.pricingWeight(of: command)
        weight += pricing
        return pricing > Limits.pricedWeightPerPass ? worst : machine.price(of: command).steps
    }
}
