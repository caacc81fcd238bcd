// Derives a node's `SpaceLevel` from its free disk space, and decides when to create or remove the
// ballast: a preallocated file that is deleted to gain space. `DiskSpace` does the I/O. The
// thresholds `low` and `reserve` come from `FreeSpaceThresholds`.
//
//     ample       until less than `low` is free
//     low         requests that add data are refused, and other nodes should lead. Below `reserve`
//                 the ballast is removed first: freeing space, by a snapshot or by deleting log
//                 rows, needs space itself
//     exhausted   less than `reserve` is free, and there is no ballast: nothing is stored
//
// The log file never shrinks, but the log can reuse its free pages. Their size is subtracted from
// `low`.
//
// Hysteresis prevents flapping: leaving `exhausted` takes an eighth more free space than `reserve`.
// Returning to `ample` takes a margin above `low` (an eighth, or the size of a snapshot if that is
// more), and the ballast must have been recreated.

import ClusterConfig
import Replica

struct SpaceWatch {
    /// What to do about the ballast.
    enum Step: Hashable {
        case releaseBallast
        case makeBallast
    }

    private(set) var level = SpaceLevel.ample

    /// Updates the level and returns what to do about the ballast. `free` bytes are left on the
    /// disk besides the ballast. If no ballast is configured, `hasBallast` is true. For the other
    /// arguments see `FreeSpaceThresholds.low`.
    mutating func update(
        free: UInt64,
        hasBallast: Bool,
        reusable: UInt64 = 0,
        snapshot: UInt64 = 0,
        _ marks: FreeSpaceThresholds
    ) -> Step? {
        let low = marks.low(reusable: reusable, snapshot: snapshot)
        let recoveryThreshold = Self.saturatingSum(low, max(marks.low / 8, snapshot))
        if free < marks.reserve {
            let canRelease = hasBallast && marks.ballast > 0
            level = canRelease ? .low : .exhausted
            return canRelease ? .releaseBallast : nil
        }
        if level == .exhausted, free < Self.saturatingSum(marks.reserve, marks.reserve / 8) {
            return nil
        }
        guard free >= (level == .ample ? low : recoveryThreshold) else {
            level = .low
            return nil
        }
        guard hasBallast else {
            if level != .ample { level = .low }
            let canCreate = free >= Self.saturatingSum(recoveryThreshold, marks.ballast)
            return canCreate ? .makeBallast : nil
        }
        level = .ample
        return nil
    }

    private static func saturatingSum(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let (sum, didOverflow) = left.addingReportingOverflow(right)
        return didOverflow ? .max : sum
    }
}
