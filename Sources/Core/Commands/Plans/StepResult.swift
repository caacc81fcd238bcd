// The result of one attempt of a step. This node's replicas produce it directly. Other nodes reply
// in RESP, as all releases do, and only `init(leaderReply:)` knows what their errors mean.

package import Bytes
package import HoldfastWire
import Keyspace
package import StateMachine

package enum StepResult: Equatable, Sendable {
    /// Why a group has not decided a step. Except for `unknown`, this attempt has done nothing.
    package enum Failure: Equatable, Sendable {
        /// The node that was asked knows another leader.
        case moved
        case noLeader
        /// The write was still waiting at its leader when its connection was recalled.
        case recalled
        /// The write has reached the log without its predecessor.
        case early
        /// The node that was asked, or the node that asked, is no member anymore.
        case removed
        /// Any other cause for which another node might do better.
        case unavailable
        /// The group's level, or its leader's release, is too low.
        case oldLevel(needed: ClusterLevel)
        /// A limit, or a missing permission.
        case refused
        /// A write may have been executed, or may still be.
        case unknown
    }

    /// What the group has decided; it may be an error.
    case value(RESPValue)
    /// The presented token is an old one. The group acts on that only if the request is repeated.
    case needsConfirmation
    case failed(Failure, ErrorReply)

    /// What the client gets if no further attempt is made.
    package var reply: RESPValue {
        switch self {
        case .value(let value): value
        case .needsConfirmation: RESPValue(.unconfirmed)
        case .failed(_, let error): RESPValue(error)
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
            case .unconfirmed: .needsConfirmation
            case .forgotten: .failed(.unknown, error)
            case .early: .failed(.early, error)
            case .overtaken, .tooManySenders: .failed(.unavailable, error)
            case .keysChanged: .failed(.refused, error)
            default: .value(reply)
            }
    }

    package static func oldLevel(needing level: ClusterLevel) -> StepResult {
        .failed(.oldLevel(needed: level), .oldLevel(needing: level))
    }

    /// Reads another node's reply to `step`.
    package init(leaderReply reply: RESPValue, to step: KeyedOperation) {
        self = reply.asError.map { Self.meaning(of: $0, for: step) } ?? .value(reply)
    }

    private static func meaning(of error: ErrorReply, for step: KeyedOperation) -> StepResult {
        if let level = error.neededLevel { return oldLevel(needing: level) }
        return switch error.code {
        case _ where error == .unconfirmed: .needsConfirmation
        case _ where error == .recalled: .failed(.recalled, error)
        case _ where error == .early: .failed(.early, error)
        case _ where error == .removedNode: .failed(.removed, error)
        case "MOVED": .failed(.moved, error)
        case "UNAVAILABLE" where error.isNotLeader: .failed(.noLeader, error)
        case "UNAVAILABLE": .failed(error.effect == .unknown ? .unknown : .unavailable, error)
        case "ERR" where step.isTooNew(refusedBy: error): oldLevel(needing: .latest)
        case "ERR", "WRONGTYPE", "CONFLICT", "LIMIT": .value(RESPValue(error))
        // Others, such as OOM and EXECABORT, may come from the leader instead of the state machine.
        default: .failed(.refused, error)
        }
    }
}
