// Defines the hello, with which a node identifies itself at the start of a connection to a peer.
// Frame.swift has its layout.

package import Bytes
package import RaftCore

/// The identity of a data directory: 64 random bits, drawn when it is created. A node that returns
/// with another incarnation has lost its votes and log entries.
package struct Incarnation: RawRepresentable, Hashable, Sendable {
    package let rawValue: UInt64

    /// Returns `nil` for 0, which encodes "none".
    package init?(rawValue: UInt64) {
        guard rawValue != 0 else { return nil }
        self.rawValue = rawValue
    }
}

package struct Hello: Hashable, Sendable {
    package var cluster: ClusterID
    package var node: NodeID
    /// The number of Raft groups. Both sides must distribute the hash slots over the same number.
    package var groupCount: UInt16
    /// The highest cluster level (generation of stored formats and rules) that the sender supports.
    package var level: ClusterLevel
    /// The identity of the sender's data directory.
    package var incarnation: Incarnation
    /// Whether the sender's data started empty, came from a backup, or is still to be received.
    package var origin: DataOrigin
    /// A random number of the sender's process; `nil` in version 6.
    package var process: UInt64?

    package init(
        cluster: ClusterID,
        node: NodeID,
        groupCount: UInt16,
        level: ClusterLevel = .latest,
        incarnation: Incarnation,
        origin: DataOrigin = .bootstrapped,
        process: UInt64? = nil
    ) {
        self.cluster = cluster
        self.node = node
        self.groupCount = groupCount
        self.level = level
        self.incarnation = incarnation
        (self.origin, self.process) = (origin, process)
    }
}
