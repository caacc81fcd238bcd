// What a group reports about its memory, and what its node permits it in return. The node's
// `MemoryGovernor` decides; a replica only follows.

package struct GroupPermissions: Equatable, Sendable {
    /// When a follower takes new entries.
    package enum Appends: Sendable {
        case always
        /// Only if the other nodes cannot commit without it.
        case ifNeeded
        case never
    }

    /// How much the backlog may grow. Without room, a leader lets large writes wait.
    package var logBytes = Int.max
    /// The same for a follower, which tells it to its leader; `nil` without a limit.
    package var followerBytes: Int?
    package var allowsSmallWrites = true
    package var appends = Appends.always
    /// How much a follower that is behind takes until its next turn, while snapshots `isFreeing`.
    package var catchUpBytes = Int.max
    /// The largest append that a needed follower takes in spite of `never`. Its leader holds the
    /// large writes back meanwhile.
    package var smallAppendBytes = 0
    /// How much a long command may copy.
    package var copiedBytes = Int.max
    /// Whether snapshots are about to raise that.
    package var isFreeing = false
    /// How much of the log may follow an entry that has to wait for that.
    package var followingBytes = Int.max

    package init() {}
}

/// The memory of a group, or of all groups of a node.
package struct MemoryUse: Equatable, Sendable {
    /// The state, and what the proposed writes have reserved.
    package var data = 0
    /// The log and the values that a snapshot pins, with what the proposed writes reserve.
    package var backlog = 0
    /// The part of the backlog that snapshots can free now.
    package var freeable = 0
    /// The copies of an entry that waits for room.
    package var wanted = 0

    package init() {}
}

/// The memory that a group uses for its log and for its state, in bytes.
package struct LogUse: Equatable, Sendable {
    /// The entries since the latest snapshot began.
    package var log = 0
    package var state = 0

    package init(log: Int = 0, state: Int = 0) { (self.log, self.state) = (log, state) }

    /// A snapshot writes the whole state. A large state is not rewritten to free a small log.
    package func isWorthSnapshot(hasRoom: Bool) -> Bool {
        log >= state / (hasRoom ? Limits.roomyCostRatio : Limits.snapshotCostRatio)
    }
}
