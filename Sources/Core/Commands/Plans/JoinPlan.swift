// Runs the parts of a `Join` side by side.

package import HoldfastWire

package final class JoinPlan: Plan {
    /// `nil` once another thread has it.
    private var join: Join?
    private var startedCount = 0

    package init(_ join: Join) { self.join = join }

    package var memoryBytes: Int { join?.memoryBytes ?? 0 }

    package func start() -> PlanMove { nextMove() }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        // Changed in place: a copy of the join would copy all replies for each part.
        join?.record(reply, ofPart: number)
        return nextMove()
    }

    private func nextMove() -> PlanMove {
        guard join?.isComplete == true, let done = join.take() else {
            let new = Array(join?.parts[startedCount...] ?? [])
            startedCount += new.count
            return .fork(new)
        }
        return done.isLong ? .replyLater { done.reply ?? .null } : .reply(done.reply ?? .null)
    }
}
