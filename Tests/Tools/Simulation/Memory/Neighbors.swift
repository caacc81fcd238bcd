// The other groups of a nearly full node, for the simulations whose own data is small. Their logs
// outgrow the budget every two seconds, and the server's `MemoryGovernor` draws the consequences:
// large writes wait, then followers fall behind, and then small writes wait too.

import NIOConcurrencyHelpers
import NodeCore
import RaftCore
import Replica

struct Neighbors {
    private var use = MemoryUse()

    /// Called before each tick. Without `isFull` the node has no limit.
    mutating func update(_ core: ReactorCore, at now: UInt64, on node: NodeID, isFull: Bool) {
        let milliseconds = Int(now / Time.millisecond + 600 * node.rawValue) % 2_000
        var new = MemoryUse()
        new.data = isFull ? 960 << 20 : 0
        new.freeable = isFull ? (650 << 20) * milliseconds / 2_000 : 0
        new.backlog = new.freeable
        core.shared.memory.withLockedValue { $0.count(new, insteadOf: use) }
        core.limitMemory(to: isFull ? 1 << 30 : 0)
        use = new
    }
}
