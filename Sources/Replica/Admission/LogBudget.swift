// Limits the memory that a node needs besides its data, its backlog: the logs, which stay in memory
// until snapshots replace them, and the old values that a snapshot pins while it is written.
//
// The backlog may take all spare memory, but up to half of that is held back when a snapshot
// starts, and released as the snapshot is written. So writers that outrun the snapshots are slowed
// evenly to the speed of the disk, instead of stopping until a snapshot ends.
//
//     room, in quarters of the spare memory   consequence
//     below 1                                 snapshots make no pauses
//     below 0                                 leaders let writes wait, except small ones
//     below -1                                followers fall behind; then small writes wait too

/// How much more the backlog may grow now.
package struct LogRoom: Equatable, Sendable {
    package var bytes: Int
    var quarter: Int

    package static var unlimited: LogRoom { LogRoom(bytes: .max, quarter: 0) }

    package init(bytes: Int, quarter: Int) {
        self.bytes = bytes
        self.quarter = quarter
    }

    package var isTight: Bool { bytes < quarter }
    package var isUsedUp: Bool { bytes <= 0 }
    var isOverrun: Bool { bytes < -quarter }
    /// Leaves a margin for the entries of other leaders that this node has not applied yet.
    var stopsSmallWrites: Bool { bytes < -quarter - 2 * Limits.reservedBytesMax }
}

package struct LogBudget: Sendable {
    /// `nil` without a limit on memory.
    private var spareBytes: Int?
    /// In millionths of that, because the spare memory changes with the data.
    private var heldBack = 0
    private var unwritten = 0

    private static let whole = 1_000_000
    /// For the program, its connections and its queues.
    private static let overheadBytes = 128 * 1024 * 1024

    package init() {}

    /// The memory that the manual asks for.
    package static func machineBytes(forLimit limit: Int) -> Int {
        max(2 * limit, 512 * 1024 * 1024)
    }

    /// Takes the node's figures, each tick. `unwritten` is what its snapshots have yet to write.
    package mutating func update(limit: Int, data: Int, backlog: Int, unwritten new: Int) {
        guard limit > 0 else { return self = LogBudget() }
        // The allocator rounds a size up by at most a quarter.
        let spare =
            (Self.machineBytes(forLimit: limit) - Self.overheadBytes) / 5 * 4 - min(data, limit)
        if new == 0 {
            heldBack = Self.whole / 4
        } else if new > unwritten {
            heldBack = max(0, min(Self.whole / 2, (spare - backlog) * 1_000 / (spare / 1_000)))
        } else {
            heldBack = heldBack * new / unwritten
        }
        spareBytes = spare
        unwritten = new
    }

    package func room(backlog: Int) -> LogRoom {
        spareBytes.map {
            LogRoom(bytes: $0 - $0 / 1_000 * heldBack / 1_000 - backlog, quarter: $0 / 4)
        } ?? .unlimited
    }

    /// Returns the index of the group that should take a snapshot: if the logs together have a
    /// quarter of the spare memory, or exceed both `floor` and their share of the states.
    package func largestOverBudget(_ groups: [LogUse], floor: Int, hasRoom: Bool = false) -> Int? {
        let all = groups.reduce(LogUse()) {
            LogUse(log: $0.log + $1.log, state: $0.state + $1.state)
        }
        // A snapshot writes the whole state. A large state is not rewritten to free a small log.
        func isWorthSnapshot(_ use: LogUse) -> Bool {
            use.log >= use.state / (hasRoom ? Limits.roomyCostRatio : Limits.snapshotCostRatio)
        }
        let isUrgent = all.log > (spareBytes ?? .max) / 4
        guard isUrgent || all.log > floor && isWorthSnapshot(all) else { return nil }
        return groups.indices.filter { isUrgent || isWorthSnapshot(groups[$0]) }
            .max { groups[$0].log < groups[$1].log }
    }
}

/// The memory that a group uses for its log and for its state, in bytes.
package struct LogUse: Equatable, Sendable {
    /// The entries since the latest snapshot began.
    package var log = 0
    package var state = 0

    package init(log: Int = 0, state: Int = 0) { (self.log, self.state) = (log, state) }
}
