// A plan takes a request through several steps, each for one group. It only turns replies into next
// steps: where a step runs, and when it is repeated, is the `Dispatcher`'s job. A request of one
// step whose reply is the client's needs no plan.

package import HoldfastWire

/// What a plan wants next. Its steps are numbered from 0, in the order in which it returns them.
package enum PlanMove {
    /// One step, while no other is open.
    case run(KeyedOperation)
    /// Further steps that run side by side; none, to wait for the open ones.
    case fork([KeyedOperation])
    case reply(RESPValue)
    /// An error that is counted under `label`, and not by its first word.
    case fail(RESPValue, label: String)
    /// A reply that takes too long to make on an event loop.
    case replyLater(@Sendable () -> RESPValue)
}

package protocol Plan: AnyObject {
    func start() -> PlanMove
    func next(after reply: RESPValue, toStep number: Int) -> PlanMove
    /// About the memory of the steps and their replies, if that can be much.
    var memoryBytes: Int { get }
}

extension Plan {
    package var memoryBytes: Int { 0 }

    /// Runs all steps, one after the other, and returns the reply.
    package func run(with execute: (KeyedOperation) -> RESPValue) -> RESPValue {
        var steps: [KeyedOperation] = []
        var move = start()
        var number = 0
        while true {
            switch move {
            case .run(let step): steps.append(step)
            case .fork(let more): steps += more
            case .reply(let reply), .fail(let reply, _): return reply
            case .replyLater(let make): return make()
            }
            move = next(after: execute(steps[number]), toStep: number)
            number += 1
        }
    }
}

/// One step, whose reply is turned into the client's.
package final class MappedStep: Plan {
    private let step: KeyedOperation
    private let transform: (RESPValue) -> RESPValue

    package init(_ step: KeyedOperation, _ transform: @escaping (RESPValue) -> RESPValue = { $0 }) {
        self.step = step
        self.transform = transform
    }

    package func start() -> PlanMove { .run(step) }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        .reply(transform(reply))
    }
}

extension ErrorReply {
    static let unexpectedReply = ErrorReply(
        "ERR a node with another version sent an unexpected reply; upgrade all nodes"
    )
}
