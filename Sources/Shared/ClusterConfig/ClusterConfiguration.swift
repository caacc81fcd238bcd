// The configuration of a whole cluster, read from one YAML file. Every node reads the same file and
// finds itself in it by name, so settings that must be equal on all nodes are written only once.

package import RaftCore
package import Sealing

/// A cluster, its nodes and their settings.
package struct ClusterConfiguration: Hashable, Sendable {
    /// Distinguishes this cluster from all others; stored in every data directory and sent in every
    /// peer frame.
    package var cluster: ClusterID
    /// The id from which the certificate authorities are derived: that of this cluster, or of the
    /// one whose authorities a restored cluster keeps.
    package var authority: ClusterID
    /// Number of shard groups, over which all nodes distribute the 16,384 slots. It must never
    /// change once data exists.
    package var groupCount: Int
    /// On how many nodes each group should be; `nil` for all. It applies to a new cluster, and to
    /// `holdfast rebalance`.
    package var replicas: Int?
    /// Sorted by id.
    package var nodes: [NodeConfiguration]
    package var timing: Timing
    package var limits: ServerLimits
    package var reads: Reads
    package var snapshot: SnapshotSettings
    package var space: FreeSpaceThresholds
    package var atRest: AtRest
    /// `nil` if the file has no such section; connections are then unencrypted.
    package var transport: Transport?
    package var gateway: Gateway
    /// The number of event loops per node; `nil` for one per core, up to a limit.
    package var reactors: Int?
    package var logLevel = LogLevel.info
    /// The name of the master at the Sentinel ports; the default is that of Redis' examples.
    package var sentinelName = "mymaster"
    /// The setting `database-0`; `nil` if the file does not have it.
    package var isTogetherWanted: Bool?
    /// Whether a new cluster keeps all keys of database 0 in one group.
    package var startsTogether: Bool { isTogetherWanted ?? true }
    package var scripts = ScriptRule.on
    /// The commands that the nodes remove from their logs at startup, the oldest first.
    package var skippedCommands: [SkippedCommand] = []
    /// Whether the node runs with `--insecure`. The file has no such setting.
    package var isInsecure = false

    /// The nodes that are members of a new cluster from its start.
    package var founders: [NodeConfiguration] { nodes.filter { !$0.joins } }

    package func node(named name: String) -> NodeConfiguration? {
        nodes.first { $0.name == name }
    }

    package func node(_ id: NodeID) -> NodeConfiguration? {
        nodes.first { $0.id == id }
    }
}

package struct NodeConfiguration: Hashable, Sendable {
    package var name: String
    package var id: NodeID
    package var number: UInt64 { id.rawValue }
    /// The host name or address that clients and peers connect to.
    package var host: String
    /// The host name or address to listen on; `nil` to use `host`.
    package var listen: String?
    /// The RESP port for cluster clients; replies `MOVED` for keys that another node leads.
    package var clusterPort: Int
    /// The RESP port that serves every key, by forwarding requests to the leader.
    package var standalonePort: Int
    /// The port for Raft traffic between nodes.
    package var peerPort: Int
    /// The HTTP port for health, metrics and the dashboard; `nil` for none.
    package var httpPort: Int?
    /// The port that answers as a Redis Sentinel; `nil` for none.
    package var sentinelPort: Int?
    package var dataDirectory: String?
    /// Names the nodes that may fail together. A group has at most one replica among them.
    package var zone: String?
    /// Whether the node leads a group only if no other voter is fit for it.
    package var leadsLast = false
    /// Whether the node, on a new directory, waits to be added to a running cluster.
    package var joins = false

    /// Whether only its own machine can reach the node.
    package var isOnLoopback: Bool { [host, listen ?? host].allSatisfy(HostName.isLoopback) }

    package init(
        name: String,
        id: NodeID,
        host: String,
        listen: String? = nil,
        clusterPort: Int,
        standalonePort: Int,
        peerPort: Int,
        httpPort: Int? = nil,
        dataDirectory: String? = nil
    ) {
        self.name = name
        self.id = id
        self.host = host
        self.listen = listen
        self.clusterPort = clusterPort
        self.standalonePort = standalonePort
        self.peerPort = peerPort
        self.httpPort = httpPort
        self.dataDirectory = dataDirectory
    }
}

extension [NodeConfiguration] {
    /// The names, for a message.
    package var names: String { map(\.name).joined(separator: ", ") }
}

/// Which Lua scripts clients may run.
package enum ScriptRule: Hashable, Sendable {
    case on, off
    /// Those with these SHA-1 sums, in lower case.
    case listed(Set<String>)
}

/// The lowest level of the messages that a node logs.
package enum LogLevel: String, CaseIterable, Sendable {
    case trace, debug, info, notice, warning, error, critical
}

/// Timeouts and intervals of the cluster, in milliseconds.
package struct Timing: Hashable, Sendable {
    /// The resolution of all timeouts: they are counted in ticks.
    package var tick = 50
    /// The interval between a leader's heartbeats.
    package var heartbeat = 100
    /// The shortest time without a message from the leader before a follower campaigns. The actual
    /// timeout is random, up to twice as long.
    package var election = 500
    /// How long a request waits before it fails if its group has no leader or the leader is busy.
    package var parking = 5_000
    /// How long a proposed write waits before its outcome is reported as unknown.
    package var commit = 10_000
    /// How long a node that shuts down reports that it is not ready, and still serves.
    package var drain = 0
    /// How long a node that shuts down waits for other nodes to take over its groups.
    package var handover = 3_000
    /// How long a leader waits for its disk before it gives up leadership.
    package var diskStall = 3_000
    /// How long a node waits for its disk before it stops.
    package var diskStop = 30_000

    package var heartbeatTicks: Int { max(1, heartbeat / tick) }
    package var electionTicks: Int { max(heartbeatTicks + 1, election / tick) }
    package var parkingTicks: Int { max(1, parking / tick) }
    package var commitTicks: Int { max(1, commit / tick) }
    package var diskStallTicks: Int { max(1, diskStall / tick) }
    package var diskStopTicks: Int { max(diskStallTicks + 1, diskStop / tick) }
    /// How long a node withholds its vote from other candidates after a message from the leader, in
    /// nanoseconds: the shortest time after which a follower campaigns. It is the same with and
    /// without leases, so that a cluster can switch read modes node by node.
    package var votesWithheldFor: UInt64 { UInt64(electionTicks * tick) * 1_000_000 }
}

/// How leaders ensure that reads are current.
package enum Reads: Hashable, Sendable {
    /// By a round of messages to a quorum, shared by all reads that wait for one.
    case quorum
    /// By a lease: a quorum withholds its votes from others for some time. Valid while each node's
    /// clock deviates from true time by at most this many permille.
    case lease(maxClockDriftPermille: Int)
}

/// When a snapshot replaces a group's log.
package struct SnapshotSettings: Hashable, Sendable {
    /// The number of entries applied since the last snapshot that triggers the next one. A group
    /// with a large state uses a higher threshold, both here and for `bytes`.
    package var entries = 100_000
    /// The total size of those entries that triggers the next snapshot.
    package var bytes = 64 * 1024 * 1024
    /// The maximum number of entries before the snapshot that stay in the log, so that a node that
    /// was offline briefly needs no snapshot. `RaftCore.Limits.trailingBytesMax` limits their size.
    package var trailing = 4_096
    /// The milliseconds after which each group gets a snapshot anyway, so that erased data leaves
    /// the disk. With the time for the work, that takes less than a day.
    package var interval = 12 * 3_600_000
}

/// How the files of a node are encrypted.
package struct AtRest: Hashable, Sendable {
    /// The source of the keys. `nil` only if the data is not encrypted and never was.
    package var source: KeySource?
    /// Whether new data is encrypted. If not, the keys still decrypt data written earlier.
    package var seals: Bool

    package init(source: KeySource?, seals: Bool) {
        self.source = source
        self.seals = seals
    }

    package func readKeys() throws(KeySourceError) -> SealingKeys {
        guard let source else { return .none }
        return SealingKeys(try source.read(), seals: seals)
    }
}

/// Limits that a node imposes on its clients.
package struct ServerLimits: Hashable, Sendable {
    package var valueBytesMax = 1024 * 1024
    /// Maximum client connections across both RESP ports.
    package var clientsMax = 10_000
    package var httpConnectionsMax = 16_384
    /// Maximum unanswered requests per connection. At this limit the node stops reading from the
    /// connection.
    package var requestsPerClientMax = 1_024
    /// Maximum bytes that a node's sessions and values may use. Beyond this, commands that add data
    /// are refused; 0 for half of the memory that the process may use.
    package var memoryBytesMax = 0
    /// Milliseconds by which a key may outlive an EXPIRE, so that most need no write; 0 for none.
    package var expireSlack = 0
}

/// How much of a disk must be free, in bytes.
package struct FreeSpaceThresholds: Hashable, Sendable {
    /// Below this much free space, commands that add data are refused.
    package var low: UInt64
    /// The minimum free space for any write; less than `low`. It must cover one write to the log,
    /// including SQLite's pages and a checkpoint, and everything written between free-space checks.
    package var reserve: UInt64
    /// Size of the ballast file, which reserves space to free when the disk is full; 0 for none.
    package var ballast: UInt64

    /// Returns `low` adjusted to a node: reduced by the `reusable` bytes inside its log file, but
    /// at least `reserve`, and at least the size of a `snapshot` that it may have to write.
    package func low(reusable: UInt64, snapshot: UInt64) -> UInt64 {
        max(low - min(low, reusable), reserve, snapshot)
    }
}
