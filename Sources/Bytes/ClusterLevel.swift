// The cluster level: one number for the formats that a cluster writes and the rules that it
// applies. It is part of each group's state, and a log entry raises it once all members support it.
// Until then the cluster can return to the previous release.
//
//     1   the first release, commit dde46be
//     2   commit e5f5478: adds the level to the state and to snapshots; adds users; exempts the
//         policy `default` from the limit on policies
//     3   a user can have two passwords; one log tag for all Redis commands (`Call`); refresh
//         tokens, keys for retries, guests; rotations have no limit, and their secrets are erased
//     4   `Price.budget` limits transactions; a leader can limit the memory that a command adds;
//         session keys, lists, DPoP and bound cookies, places, known devices, erasure, applications

/// A cluster's level.
package struct ClusterLevel: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let first = ClusterLevel(rawValue: 1)
    package static let second = ClusterLevel(rawValue: 2)
    package static let third = ClusterLevel(rawValue: 3)
    package static let fourth = ClusterLevel(rawValue: 4)
    /// The highest level that this build supports. It supports all lower ones too.
    package static let latest = fourth

    package static func < (left: ClusterLevel, right: ClusterLevel) -> Bool {
        left.rawValue < right.rawValue
    }
}

extension ClusterLevel: CustomStringConvertible {
    package var description: String { "\(rawValue)" }
}

// What a level permits. The codecs of formats compare the numbers instead.
extension ClusterLevel {
    /// Whether the log records administrative changes with their requesters, and refused attempts.
    package var hasAuditEvents: Bool { self >= .second }
    /// Whether the log takes any Redis command, transactions and scripts.
    package var hasRedisCommands: Bool { self >= .third }
    /// Whether a forwarded write can be repeated without taking effect twice.
    package var hasReceipts: Bool { self >= .third }
    package var hasFollowerReads: Bool { self >= .third }
    /// Whether groups can be placed on chosen nodes.
    package var hasPlacement: Bool { self >= .third }
}
