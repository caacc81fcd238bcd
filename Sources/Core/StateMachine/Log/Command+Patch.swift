// Converts between a save and its `Patch`, within the wrappers of the command.

import HoldfastWire
import Keyspace

extension Command {
    package var isPatch: Bool {
        switch self {
        case .forwarded(let command, _), .limited(let command, _): command.isPatch
        case .patch: true
        default: false
        }
    }

    /// Returns `new` in the wrappers of this command.
    package func rewrapping(_ new: Command) -> Command {
        switch self {
        case .forwarded(let command, let id): .forwarded(command.rewrapping(new), id)
        case .limited(let command, let limit): .limited(command.rewrapping(new), limit)
        default: new
        }
    }
}

extension StateMachine {
    /// Returns the save that a command encodes; `nil` unless it is a patch that has its base.
    package func restored(_ command: Command) -> Command? {
        guard case .patch(let patch) = command.unwrapped else { return nil }
        return patch.restored(in: keyspace).map { command.rewrapping(.call($0)) }
    }
}

extension ErrorReply {
    /// Only `skip-commands` can cause it.
    static let missingBase = notDone("ERR an earlier write of this key was skipped")
}
