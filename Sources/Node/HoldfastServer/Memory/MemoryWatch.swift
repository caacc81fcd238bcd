// Warns before a node runs out of memory, and when its disk slows the writers down. The kernel ends
// a process without a message, so the warnings also come while a node loads its data.

import ClusterStatus
import Logging
import NodeBasics
import NodeCore
import RaftCore

struct MemoryWatch: Sendable {
    var physicalBytes = HostLimits().bytes
    private var allowedBytes = Int.max
    var hostBytes: Int { min(physicalBytes, allowedBytes) }
    /// See `allocator_unused_bytes`.
    var unusedBytes = 0
    private(set) var warnings: [MemoryWarning] = []
    /// How long writes have waited for snapshots.
    private(set) var slowedMilliseconds = 0
    /// The recent part of that: it leaks by a tenth of the time that passes.
    private var recentlySlowed = 0
    private var loggedAt: [MemoryWarning: Instant] = [:]

    private static let logIntervalMilliseconds: UInt64 = 600_000

    mutating func count(milliseconds: Int, isSlowed: Bool) {
        let slowed = isSlowed ? milliseconds : 0
        slowedMilliseconds += slowed
        recentlySlowed = min(3_000, max(0, recentlySlowed + slowed - max(1, milliseconds / 10)))
    }

    mutating func check(limit: Int, resident: Int, at now: Instant, _ logger: Logger) {
        // A host reports somewhat less than its nominal size.
        let usable = hostBytes / 10 * 9
        let new = MemoryWarning.allCases.filter { warning in
            switch warning {
            case .limitTooHigh:
                MemoryGovernor.hostBytes(forLimit: limit) / 10 * 8 > hostBytes
            case .nearlyOut: resident > usable
            case .slowed: recentlySlowed >= 1_000
            }
        }
        for warning in new where !warnings.contains(warning) {
            guard loggedAt[warning].map(now.milliseconds) ?? .max >= Self.logIntervalMilliseconds
            else { continue }
            loggedAt[warning] = now
            logger.warning(
                "\(warning.text)",
                metadata: [
                    "resident-mib": "\(resident >> 20)", "machine-mib": "\(hostBytes >> 20)",
                    "limit-mib": "\(limit >> 20)",
                ]
            )
        }
        warnings = new
    }

    mutating func check(limit: Int, _ logger: Logger) {
        allowedBytes = HostLimits().bytesWithinOwnLimits
        check(
            limit: limit,
            resident: ProcessStatistics.residentBytes ?? 0,
            at: MonotonicClock.now(),
            logger
        )
    }
}
