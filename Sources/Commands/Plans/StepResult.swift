// The result of one attempt of a step. This node's replicas produce it directly. Other nodes reply
// in RESP, as all releases do, and only `init(leaderReply:)` knows what their errors mean.

package import Bytes
package import HoldfastWire
import Keyspace
package import StateMachine

package enum StepResult: Equatable, Sendable {
    /// Why a group has not decided a step. Except for `unknown`, this attempt has done nothing.
    package enum Failure: Sendable {
        /// The node that was asked knows another leader.
        case moved
        case noLeader
        /// The write was still waiting at its leader when its connection was recalled.
        case recalled
        /// Any other cause for which another node might do better.
        case unavailable
        /// The group's level, or its leader's release, is too low.
        case oldLevel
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
            case .overtaken: .failed(.unavailable, error)
            case .keysChanged: .failed(.refused, error)
            default: .value(reply)
            }
    }

    /// Reads another node's reply to `step`. `level` is that of the step's group.
    package init(leaderReply reply: RESPValue, to step: KeyedOperation, level: () -> ClusterLevel) {
        guard let error = reply.asError else {
            self = .value(reply)
            return
        }
        self =
            switch error.code {
            case _ where error == .unconfirmed: .needsConfirmation
            case _ where error == .recalled: .failed(.recalled, error)
            case _ where error == .finalOldLevel: .failed(.oldLevel, .oldLevel(needing: .fourth))
            case "MOVED": .failed(.moved, error)
            case "UNAVAILABLE" where error.isNotLeader:
                .failed(.noLeader, error)
            case "UNAVAILABLE": .failed(error.effect == .unknown ? .unknown : .unavailable, error)
            case "OLDLEVEL": .failed(.oldLevel, error)
            case "ERR"
            where error.isUnknownCommand || error.isUnknownSubcommand && step.isPinned
                || step.hasOptions(above: level(), refusedBy: error):
                .failed(.oldLevel, .oldLevel(needing: .latest))
            case "ERR", "WRONGTYPE", "CONFLICT", "LIMIT": .value(reply)
            // Others, such as OOM and EXECABORT, may come from the leader instead of the state
            // machine.
            default: .failed(.refused, error)
            }
    }
}

extension KeyedOperation {
    /// Whether this is a request whose options a leader at `level` may not know.
    fileprivate func hasOptions(above level: ClusterLevel, refusedBy error: ErrorReply) -> Bool {
        if case .validate(let proof, _) = action { return proof.place != nil && error == .syntax }
        if case .read(_, .events) = action { return error.isUnknownSubcommand }
        guard case .write(let command, _) = action else { return false }
        return switch command {
        case .create, .rotate, .revoke, .refresh, .bind, .forget, .changeSubject, .setPolicy,
            .audited:
            // Some options are not in the log. This node has found their syntax correct.
            command.level > level || error == .syntax
        default: false
        }
    }
}

extension ErrorReply {
    /// For a forwarded write whose connection is closing. All releases repeat it after this error.
    package static let recalled = noLeader("on a closing connection")
    /// For a node that may run 0.2.0, which repeats a write after OLDLEVEL, and then reports an
    /// outage. It passes this error on.
    package static let finalOldLevel = ErrorReply("ERR " + oldLevel(needing: .fourth).text)
}
