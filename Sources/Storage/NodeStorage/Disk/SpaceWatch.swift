// Derives a node's `SpaceLevel` from its free disk space, and decides when to create or remove the
// ballast: a preallocated file that is deleted to gain space. `DiskSpace` does the I/O.
//
// There are two thresholds of free space, `low` and the smaller `reserve`:
//
//     level       entered when                          effect
//     ample       see below                             none
//     low         free < low                            requests that add data are refused, and
//                                                       other nodes should lead
//     exhausted   free < reserve, and no ballast left   nothing is stored
//
// Below `reserve` the ballast is removed first, because freeing space, by a snapshot or by deleting
// log rows, needs space itself.
//
// Hysteresis prevents flapping:
//
// - Leaving `exhausted` takes an eighth more free space than `reserve`.
// - Returning to `ample` takes a margin above `low`: an eighth of the configured `low`, or the size
//   of a snapshot if that is more. The ballast must also exist again.

import ClusterConfig
import Replica

struct SpaceWatch {
    /// What to do about the ballast.
    enum Step: Hashable {
        case releaseBallast
        case makeBallast
    }

    private(set) var level = SpaceLevel.ample

    /// Updates the level and returns what to do about the ballast. All sizes are in bytes.
    ///
    /// - `free`: the space left on the disk, not counting the ballast.
    /// - `hasBallast`: whether the ballast exists; `true` if none is configured.
    /// - `reusable`: the free pages in the log file, which the log can reuse. They lower `low`.
    /// - `snapshot`: the size of the largest snapshot that may be written. `low` is at least this.
    mutating func update(
        free: UInt64,
        hasBallast: Bool,
        reusable: UInt64 = 0,
        snapshot: UInt64 = 0,
        _ thresholds: FreeSpaceThresholds
    ) -> Step? {
        let low = thresholds.low(reusable: reusable, snapshot: snapshot)
        let recoveryThreshold = Self.saturatingSum(low, max(thresholds.low / 8, snapshot))
        if free < thresholds.reserve {
            let canRelease = hasBallast && thresholds.ballast > 0
            level = canRelease ? .low : .exhausted
            return canRelease ? .releaseBallast : nil
        }
        if level == .exhausted,
            free < Self.saturatingSum(thresholds.reserve, thresholds.reserve / 8)
        {
            return nil
        }
        guard free >= (level == .ample ? low : recoveryThreshold) else {
            level = .low
            return nil
        }
        guard hasBallast else {
            if level != .ample { level = .low }
            // Create the ballast only if the space that remains is still ample.
            let canCreate = free >= Self.saturatingSum(recoveryThreshold, thresholds.ballast)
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
