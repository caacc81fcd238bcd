// The limits on stored data, as one group sees them. The node's limit and an application's share
// become the same value, so that the same rules serve both.

import StateMachine

/// The node's limit. The driver updates it before each turn.
package struct MemoryLimit: Equatable, Sendable {
    /// 0 if only another voter has a limit.
    package var bytes: Int
    /// What the other groups use or have reserved.
    package var usedByOthers: Int
    /// Whether the memory of another voter is full, so that nothing may be added.
    package var isReachedElsewhere: Bool
    package var permissions = GroupPermissions()

    package init(bytes: Int, usedByOthers: Int = 0, isReachedElsewhere: Bool = false) {
        self.isReachedElsewhere = isReachedElsewhere
        self.bytes = bytes
        self.usedByOthers = usedByOthers
    }
}

struct Allowance: Sendable {
    /// `nil` for the node's limit.
    let scope: ApplicationScope?
    let limit: Int
    /// What this group stores.
    let own: Int
    /// Negative beyond the limit.
    let room: Int

    init(_ node: MemoryLimit, in machine: borrowing StateMachine) {
        scope = nil
        limit = node.bytes
        own = machine.memoryBytes
        room = min(limit - node.usedByOthers - own, node.isReachedElsewhere ? 0 : .max)
    }

    init(_ quota: Quota, in machine: borrowing StateMachine) {
        scope = quota.scope
        limit = quota.bytes
        own = machine.memoryBytes(of: quota.scope)
        room = limit - quota.usedByOthers - own
    }

    /// Whether history must give way. That takes commits, so it begins before the room is gone,
    /// and below the 90 % at which operators are warned.
    var isShort: Bool { limit > 0 && room < headroom }
    var headroom: Int { limit / 8 }
    var isNearlyFull: Bool { room <= headroom / 2 }
}
