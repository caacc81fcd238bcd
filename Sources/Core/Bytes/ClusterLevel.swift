// The cluster level: one number for the formats that a cluster writes and the rules that it
// applies. It is part of each group's state, and a log entry raises it once all members support it.
// Until then the cluster can return to the previous release.
//
// Levels below the floor are replayed, but never served. Only the state machine knows their rules
// (`Keyspace/ReplayRules.swift`).

package struct ClusterLevel: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The level of an empty group. A higher one would give replicas of two releases other digests.
    package static let first = ClusterLevel(rawValue: 1)
    /// The lowest level at which a group serves: that of the previous release.
    package static let floor = ClusterLevel(rawValue: 6)
    /// The highest level that this build supports.
    package static let latest = ClusterLevel(rawValue: 7)

    package static func < (left: ClusterLevel, right: ClusterLevel) -> Bool {
        left.rawValue < right.rawValue
    }
}

extension ClusterLevel: CustomStringConvertible {
    package var description: String { "\(rawValue)" }
}
