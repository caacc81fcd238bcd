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

    /// Returns about the steps of the first waiting write, and its price in this state if that was
    /// needed for them. Adds the work of finding them to `weight`.
    mutating func estimate(_ command: Command, _ weight: inout Int) -> (steps: Int, price: Price?) {
        if let transaction = command.transaction {
            let pricing = transaction.pricingWeight
            weight += pricing
            if let quote = proposals.quote.take() { return (quote.steps, quote.writes) }
            guard Forecast.price(of: transaction, in: nil).steps > Limits.unpacedStepsMax else {
                return (pricing * Steps.record, nil)
            }
            let quote = Forecast.price(of: transaction, in: machine.keyspace)
            return (quote.steps, quote.writes)
        }
        let worst = StateMachine.worstPrice(of: command).steps
        guard worst > Limits.unpacedStepsMax else { return (0, nil) }
        let pricing = machine.pricingWeight(of: command)
        weight += pricing
        guard pricing <= Limits.pricedWeightPerTurn else { return (worst, nil) }
        let price = machine.price(of: command)
        return (price.steps, price)
    }
}
