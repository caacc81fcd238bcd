// Paces a node's backlog: the logs, which stay in memory until snapshots replace them, and the old
// values that a snapshot pins while it is written. `MemoryGovernor` sets its budget.
//
// The backlog may take the whole budget, but up to half of that is held back when a snapshot
// starts, and released as the snapshot is written. So writers that outrun the snapshots are slowed
// evenly to the speed of the disk, instead of stopping until a snapshot ends.

import Replica

struct LogBudget: Sendable {
    private(set) var bytes = Int.max
    /// The size of the logs at which a snapshot starts, whatever it costs.
    private(set) var urgentBytes = Int.max
    /// In millionths of the budget, because that changes with the data.
    private var heldBack = 0
    private var unwritten = 0

    private static let whole = 1_000_000

    /// `unwritten` is what the node's snapshots have yet to write. A snapshot writes all data, so
    /// it starts late, but while `reserve` of the budget is still free.
    mutating func update(bytes: Int, reserve: Int, backlog: Int, unwritten new: Int) {
        if new == 0 {
            heldBack = Self.whole / 4
        } else if new > unwritten {
            let free = (bytes - backlog) * 1_000 / (bytes / 1_000)
            // Holding back all that is free would stop the writers at once.
            heldBack = max(0, min(Self.whole / 2, free / 3 * 2))
        } else {
            heldBack = heldBack * new / unwritten
        }
        (self.bytes, unwritten) = (bytes, new)
        urgentBytes = min(bytes / 5 * 3, max(bytes / 4, bytes - reserve))
    }

    /// Returns how much more the backlog may grow now.
    func room(backlog: Int) -> Int { bytes - bytes / 1_000 * heldBack / 1_000 - backlog }

    /// Returns the index of the group that should take a snapshot: if the logs together have
    /// `urgentBytes`, or exceed `floor` and are worth the writing of their states.
    func largestOverBudget(_ groups: [LogUse], floor: Int, hasRoom: Bool = false) -> Int? {
        let all = groups.reduce(LogUse()) {
            LogUse(log: $0.log + $1.log, state: $0.state + $1.state)
        }
        let isUrgent = all.log > urgentBytes
        guard isUrgent || all.log > floor && all.isWorthSnapshot(hasRoom: hasRoom) else {
            return nil
        }
        return groups.indices.filter { isUrgent || groups[$0].isWorthSnapshot(hasRoom: hasRoom) }
            .max { groups[$0].log < groups[$1].log }
    }
}
