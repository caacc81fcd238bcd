// The result of one attempt of a step, at this node's replica or at another node.

package import HoldfastWire
package import StateMachine

package enum StepResult: Equatable, Sendable {
    /// What the group has decided; it may be an error.
    case value(RESPValue)
    /// The group has not decided the step. The error's `failure` is the reason.
    case failed(ErrorReply)

    /// What the client gets if no further attempt is made.
    package var reply: RESPValue {
        switch self {
        case .value(let value): value
        case .failed(let error): RESPValue(error)
        }
    }

    /// Creates the result of a write that this node has applied.
    package init(_ outcome: Outcome, reply: RESPValue) {
        guard case .refused(let refusal) = outcome, let error = reply.asError else {
            self = .value(reply)
            return
        }
        self =
            switch refusal {
            case .unconfirmed: .failed(.unconfirmed)
            case .early: .failed(.early)
            case .tooManySenders: .failed(.unnumbered)
            case .keysChanged: .failed(error)
            default: .value(reply)
            }
    }

    /// Reads another node's reply.
    package init(leaderReply reply: RESPValue) {
        guard let (error, isDecided) = reply.asError?.withoutCode else {
            self = .value(reply)
            return
        }
        self = isDecided ? .value(RESPValue(error)) : .failed(error)
    }
}
