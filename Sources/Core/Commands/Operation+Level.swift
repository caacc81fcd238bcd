// States the cluster level that a request needs. `ClientState` refuses it while a member's release
// lacks that level, because that member could not parse it as the leader. Otherwise the leader
// decides (`Replica+Level`), since this node may be behind.

package import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension Operation {
    package var level: ClusterLevel {
        switch self {
        case .keyed(let step): step.action.level
        case .local(.backup(.done)): .backupRecords
        case .local: .first
        case .multiGroup(let operation):
            switch operation {
            case .keys(let call), .database(let call): call.level
            case .policy(let command): command.action.level
            case .users(let request): request.action.level
            case .login(let login): login.first.action.level
            case .sessionKeys: .sessionKeys
            case .applications(.change(let change, _)): change.level
            case .applications: .applications
            case .count, .scan, .list, .events, .raiseLevel, .alive: .first
            }
        }
    }
}

extension Action {
    fileprivate var level: ClusterLevel {
        switch self {
        case .readKeys(let call), .write(.call(let call), _): call.level
        // Its leader names the nodes that are in the way.
        case .write(.raiseLevel, _): .first
        case .write(let command, _): command.level
        // These work as far as their leader knows them.
        case .readTransaction, .script, .read, .readSessions, .validate, .readGroup, .backup: .first
        }
    }
}

extension Call {
    /// The first levels have some of the commands of `redisCommands`, as `OldCall`s.
    fileprivate var level: ClusterLevel { command.level == .redisCommands ? .first : command.level }
}

extension KeyedOperation {
    /// Whether a leader's error shows that its release cannot parse what this node has parsed.
    func isTooNew(refusedBy error: ErrorReply) -> Bool {
        guard !error.isUnknownCommand else { return true }
        return switch action {
        case _ where isPinned, .read(_, .events): error.isUnknownSubcommand
        // Only the state machine reads the options of a Redis command.
        case .write(.call, _): false
        case .write, .validate:
            error == .syntax || error.isUnknownSubcommand && action.level > .first
        default: false
        }
    }
}
