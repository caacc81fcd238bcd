// Decides which commands to refuse when disk space is low. The driver measures the free space.

import StateMachine

/// The free space on a node's disk. Only a leader refuses commands because of it: a follower
/// accepts all entries. A node whose space is `exhausted` also does not campaign.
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
