// What a reactor keeps for each of its groups.

package import RaftCore
package import Replica
package import Requests
import StateMachine

/// A group's replica, with its effects that are still to be executed.
package final class LocalGroup {
    package let id: GroupID
    package var replica: Replica
    package var effects = ReplicaEffects()
    package let requests: GroupRequests
    /// Whether the replica has received input since its last turn.
    package internal(set) var isDirty = false
    package var memberState = MemberState.unknown
    /// `nil` until the first script.
    var scripts: ScriptRunner?
    /// The position at which a leader has reported a membership without this node, since the last
    /// tick.
    package var excludedAt: LogPosition?
    /// Whether the files of a dropped replica are being removed. The empty one gets no input yet.
    package var isDropping = false
    /// The group's part in `MemoryGovernor.use`.
    package internal(set) var counted = MemoryUse()
    /// Its parts in `SharedState.applicationBytes`.
    var countedByApplication = [Int](repeating: 0, count: ApplicationID.count)
    /// What its other members store of each application outside it, as of their last notices.
    var storedByMembers: [NodeID: [Int]] = [:]
    /// For how many ticks the replica has had no leader, or no disk space for its entries.
    var ticksWithoutUpdates = 0
    /// Whether the memory of another node that holds the group was full at the last tick.
    var hasFullVoter = false

    /// This node's membership state, according to the group's log.
    ///
    ///     unknown -> member -> leaving -> removed
    ///
    /// It returns to `member` from any state when a membership that contains the node is in force
    /// again.
    package enum MemberState: Hashable {
        /// The node has not been a member since it started.
        case unknown
        case member
        /// The newest membership does not contain the node, but may still be undone.
        case leaving
        /// The removal is final and was logged.
        case removed
    }

    init(_ replica: Replica, _ view: NodeView) {
        id = replica.group
        requests = GroupRequests(view)
        self.replica = replica
    }
}
