// Limits of the client that cannot be configured, with their reasons.

enum Limits {
    /// Maximum number of redirections that a call follows without a pause. One is usual, two during
    /// a leader change; more means that nodes disagree and need time to converge.
    static let redirectionsMax = 5
    /// Maximum number of nodes in the slot map. Far above the size of any real cluster.
    static let nodesMax = 1_024
    /// Maximum number of ranges in a CLUSTER SLOTS reply: one per slot.
    static let rangesMax = 16_384
    /// Initial pause between attempts. Nodes learn of a new leader within a few milliseconds.
    static let backoffFirst: Duration = .milliseconds(10)
    /// Maximum pause between attempts: an election takes about a second, and a call should resume
    /// soon afterwards.
    static let backoffMax: Duration = .milliseconds(250)
    /// Minimum pause after a server replies that it is overloaded.
    static let backoffOverloaded: Duration = .milliseconds(50)
    /// Maximum delay before reconnecting to an unreachable node.
    static let reconnectMax: Duration = .seconds(1)
    /// Initial delay before reconnecting; it doubles with each failure.
    static let reconnectFirst: Duration = .milliseconds(50)
    /// Idle time after which a connection sends HELLO again before the next request. Firewalls drop
    /// connections that are idle for a minute or more; a busy client never reaches this limit.
    static let idleMax: Duration = .seconds(10)
    /// How long the client tries to release a lock or to leave its wait queue. Most elections are
    /// shorter. If the release fails, the lock expires with its lease.
    static let lockReleaseTimeout: Duration = .seconds(3)
    /// Timeout for connecting to one node and getting its CLUSTER SLOTS reply.
    static let mapTimeout: Duration = .milliseconds(700)
    /// Minimum interval between slot map fetches, so that a burst of redirections causes one fetch.
    static let mapIntervalMin: Duration = .milliseconds(50)
    /// Delay before the next fetch if no node returned a slot map.
    static let mapRetryInterval: Duration = .milliseconds(250)
    /// Maximum of any deadline, session timeout or expiry: a hundred years.
    static let deadlineMax: Duration = .seconds(100 * 366 * 86_400)
}
