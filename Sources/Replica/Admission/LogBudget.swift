// Limits the memory of all logs of a node. Each group's `SnapshotPolicy` sees only its own log, so
// twelve logs could each grow to the threshold.

/// The memory that a group uses for its log and for its state, in bytes.
package struct LogUse: Equatable, Sendable {
    /// The entries since the latest snapshot began.
    package var log = 0
    package var state = 0

    package init(log: Int = 0, state: Int = 0) { (self.log, self.state) = (log, state) }

    /// A snapshot writes the whole state. A large state is not rewritten to free a small log.
    var isWorthSnapshot: Bool { log >= state / Limits.snapshotCostRatio }

    /// The memory that the logs may always use. A `memoryBytesMax` of 0 means no limit.
    package static func floor(snapshotBytes: Int, memoryBytesMax: Int) -> Int {
        guard memoryBytesMax > 0 else { return snapshotBytes }
        return min(snapshotBytes, max(Limits.logBytesMin, memoryBytesMax / Limits.logShareDivisor))
    }

    /// Returns the index of the group that should take a snapshot, because the logs together exceed
    /// both `floor` and their share of the states.
    package static func largestOverBudget(_ groups: [LogUse], floor: Int) -> Int? {
        let all = groups.reduce(LogUse()) {
            LogUse(log: $0.log + $1.log, state: $0.state + $1.state)
        }
        guard all.log > floor, all.isWorthSnapshot else { return nil }
        return groups.indices.filter { groups[$0].isWorthSnapshot }
            .max { groups[$0].log < groups[$1].log }
    }
}
