// Decides what the free space of a disk means for a node. Pure: it gets numbers, and returns the
// space level and what to do about the ballast.
//
//     ample       until less than `low` is free
//     low         requests that add data are refused, and other nodes should lead. Below `reserve`
//                 the ballast is removed first: what frees space, a snapshot or the removal of
//                 rows, needs space itself
//     exhausted   less than `reserve` is free, and there is no ballast: nothing is stored
//
// The log file never shrinks, but the log can reuse its free pages. They reduce the free space that
// the disk needs.
//
// Hysteresis prevents flapping: returning to a better level takes an eighth more free space than
// the threshold, or enough extra to write a snapshot. `ample` also requires that the ballast has
// been recreated.

import ClusterConfig
import Replica

struct SpaceWatch {
    /// What to do about the ballast.
    enum Step: Hashable {
        case giveUpBallast
        case makeBallast
    }

    private(set) var level = SpaceLevel.ample

    /// Updates the level and returns what to do about the ballast. `free` bytes are left on the
    /// disk besides the ballast. If no ballast is configured, `hasBallast` is true. For the other
    /// arguments see `SpaceMarks.low`.
    mutating func update(
        free: UInt64,
        hasBallast: Bool,
        reusable: UInt64 = 0,
        snapshot: UInt64 = 0,
        _ marks: SpaceMarks
    ) -> Step? {
        let low = marks.low(reusable: reusable, snapshot: snapshot)
        let enough = Self.sum(low, max(marks.low / 8, snapshot))
        if free < marks.reserve {
            let canGiveUp = hasBallast && marks.ballast > 0
            level = canGiveUp ? .low : .exhausted
            return canGiveUp ? .giveUpBallast : nil
        }
        if level == .exhausted, free < Self.sum(marks.reserve, marks.reserve / 8) { return nil }
        guard free >= (level == .ample ? low : enough) else {
            level = .low
            return nil
        }
        guard hasBallast else {
            if level != .ample { level = .low }
            let mayMake = free >= Self.sum(enough, marks.ballast)
            return mayMake ? .makeBallast : nil
        }
        level = .ample
        return nil
    }

    private static func sum(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let (sum, isOver) = left.addingReportingOverflow(right)
        return isOver ? .max : sum
    }
}
