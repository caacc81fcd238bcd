// Decides which commands to refuse when disk space is low. The driver measures the free space.

import SessionMachine

/// The free space on a node's disk. It only affects leaders: a follower stores everything it
/// receives.
package enum SpaceLevel: Hashable, Sendable {
    /// All commands are accepted.
    case ample
    /// Commands that add to the state are refused. Sessions can still be used, renewed and revoked.
    case low
    /// Nothing can be stored, so no client's write is proposed. Reads are still answered.
    case exhausted

    func admits(_ command: Command) -> Bool {
        switch self {
        case .ample: true
        case .low: !command.addsState
        case .exhausted: false
        }
    }
}
