// The status report of a node. The node creates it for INFO, the metrics, `holdfast status` and the
// dashboard. Other nodes and the operator's tool parse it from INFO (`NodeReport+Info`).

package import Fitness

package struct NodeReport: Sendable {
    package var name = ""
    package var id: UInt64 = 0
    /// The id by which the node calls itself; `id` is the one that it was asked by.
    var reportedID: UInt64?
    /// Host and cluster port.
    package var address = ""
    /// The reason why the node did not answer; `nil` if it did.
    package var problem: ProbeError?
    /// `false` if the node was removed, or not added yet. Only `ClusterStatus` can know that.
    package var isMember = true
    package var version = ""
    /// The level of group 0, and the highest that the node supports.
    package var levels = (active: 0, supported: 0)
    /// The lowest level of the node's groups, while that differs from the level of group 0.
    package var lowestLevel: Int?
    /// The time until the node consents to a higher level; `nil` if no rise is pending.
    package var upgradeInSeconds: Int?
    /// Whether the operator keeps the level from rising by itself.
    package var isUpgradeHeld = false
    /// The ids of the peers that this node refuses, because their release or level is too old.
    package var outdatedPeers: [UInt64] = []
    package var clusterID = ""
    package var uptimeSeconds: Int64 = 0
    /// The moment of the report, by which rates are computed.
    package var uptimeMilliseconds: UInt64 = 0

    /// How far the host's clock, and the time in any log, is ahead of the clocks of most hosts.
    package var clockOffsetSeconds = 0
    package var loggedSecondsAhead = 0
    /// How far the time of any group that the node leads is behind those clocks.
    package var loggedSecondsBehind = 0
    /// How far the hosts' clocks are apart, if no majority agrees.
    package var clockDisputeSeconds = 0

    package var ailment: Ailment?
    /// Whether the ailment shows no longer.
    package var isOnProbation = false
    /// The names of the peers to which the node has a bad link.
    package var badLinks: [String] = []
    /// Whether the node leads only if it must, for one of these reasons or by its configuration.
    package var leadsLast = false
    package var clients = Clients()
    /// Memory used by sessions and values.
    package var memoryBytes = 0
    /// The part of `memoryBytes` that is the content of records.
    package var datasetBytes = 0
    /// The memory of the whole process that is in RAM; `nil` if unknown.
    package var residentBytes: Int?
    /// The limit of `memoryBytes`; 0 for no limit.
    package var memoryBytesMax = 0
    package var memoryWarnings: [MemoryWarning] = []
    /// The percentage of its limit that each application with a limit uses, by name.
    package var usedShares: [String: UInt64] = [:]
    package var disk = DiskCondition.ok
    package var diskFreeBytes: UInt64?
    package var storageFaults: [StorageFault] = []
    /// The number of groups in which the node has lost part of its log and is repairing it from
    /// other nodes. It does not vote in them.
    package var repairing = 0
    /// The id of the key that encrypts the node's files, or `off`.
    package var sealingKey = ""
    /// The ids of all keys that the node's files need, separated by commas, with `clear` for
    /// unencrypted files; `unknown` if some files cannot be read.
    package var sealingKeysInUse = ""
    /// The keys for data, and those for connections; `nil` without any.
    package var atRestKeys: HeldKeys?
    package var transportKeys: HeldKeys?
    /// Seconds until the node's certificate expires.
    package var certificateSeconds: Int64?
    /// The names of the nodes that a new node waits for before it bootstraps its cluster.
    package var waitsFor: [String] = []
    /// The ids of the peers that this node refuses, because they came back with another disk.
    package var refuses: [UInt64] = []
    /// The names of the nodes that refuse this one. Only `ClusterStatus` can know them.
    package var refusedBy: [String] = []
    /// The hosts of the clones that this node refuses, by the id that they use.
    package var clones: [UInt64: String] = [:]
    /// The host of a clone of this node. Only `ClusterStatus` can know it.
    package var cloneHost: String?
    /// Whether the node runs on copied or older files, which are not repaired yet.
    package var hasCopiedFiles = false
    /// Whether its release or level is too old for the others. Only `ClusterStatus` can know that.
    package var isOutdated = false
    /// Whether the node was asked to stop, and only serves until its balancers have noticed that.
    package var isStopping = false
    /// Whether the node knows of its removal, and so serves no data.
    package var hasLeft = false
    /// After a start, the node admits no clients until it has the latest users.
    package var isAwaitingUsers = false
    package var reload = Reload(succeededAt: 0)
    /// The backup that the node's data was restored from, if any, as `name=value,name=value`.
    package var restored: String?

    /// When a backup was last completed, in seconds since 1970; 0 if none was recorded.
    package var lastBackup: UInt64 = 0
    /// When `holdfast backup --follow` last reported to this process that it is current.
    package var backupCurrentAt: UInt64 = 0
    /// The databases with an import that has not ended.
    package var imports: [Int] = []

    /// Attempts with session ids that do not exist.
    package var unknownIDs = RefusedAttempts()
    /// Wrong passwords, and commands without permission.
    package var denials = RefusedAttempts()

    /// Latencies of the requests of this node's clients, including those that it forwarded.
    package var reads = Histogram()
    package var writes = Histogram()
    /// Durations of completed log writes.
    package var syncs = Histogram()
    /// Durations of event loop turns.
    package var turns = Histogram()
    /// Round-trip times to peers, by id, in microseconds.
    package var roundTrips: [UInt64: UInt64] = [:]
    /// Counts of error replies, by their `ErrorLabel`.
    package var errors: [String: UInt64] = [:]
    /// Counts of session events, by kind. Every node counts those of the whole cluster.
    package var events: [String: UInt64] = [:]

    /// Whether groups are on chosen nodes, instead of on all.
    package var isPlaced = false
    /// Whether database 0 is together; only in a report that was parsed from INFO.
    package var isTogether = false
    package var groups: [Group] = []

    package struct Clients: Sendable {
        package var connected = 0
        package var max = 0
        package var accepted = 0
        package var refused = 0
        /// The memory of their requests and unsent replies.
        package var memoryBytes = 0
        /// The number that were closed because of that memory.
        package var evicted = 0

        package init() {}
    }

    /// The result of reading the configuration, keys and certificates: at SIGHUP, or at startup.
    package struct Reload: Sendable {
        package var isSuccessful = true
        /// The last success, in seconds since 1970.
        package var succeededAt: UInt64
        /// The keys of the settings that have changed in the file, but are not in force.
        package var pending: [String] = []

        package init(succeededAt: UInt64) { self.succeededAt = succeededAt }
    }

    package struct RefusedAttempts: Sendable {
        package var total = 0
        /// The addresses with the most attempts in the last minute.
        package var byAddress: [(address: String, count: Int)] = []

        package init() {}
    }

    package struct Group: Sendable {
        /// The node's Raft role, such as `leader`; `absent` if the group is on other nodes.
        package var role = "?"
        package var term: UInt64 = 0
        /// 0 if the node knows no leader.
        package var leader: UInt64 = 0
        package var commit: UInt64 = 0
        package var applied: UInt64 = 0
        /// The index of the last entry in the node's log.
        package var last: UInt64 = 0
        package var lastTerm: UInt64 = 0
        /// Ids of the members, including learners.
        package var members: [UInt64] = []
        /// The ids of the voters: one set, or two during a change of members, each of which needs a
        /// majority.
        package var voterSets: [[UInt64]] = []
        /// On the leader: the last durable entry of each member.
        package var matches: [(id: UInt64, match: UInt64)] = []
        package var sessions = 0
        package var values = 0

        package init() {}

        package var isLeader: Bool { role == "leader" }
        package var isAbsent: Bool { role == "absent" }
    }

    package init() {}

    /// Sessions in the groups that the node leads.
    package var sessions: Int { groups.filter(\.isLeader).reduce(0) { $0 &+ $1.sessions } }
    package var values: Int { groups.filter(\.isLeader).reduce(0) { $0 &+ $1.values } }

    package var withoutClientAddresses: NodeReport {
        var report = self
        report.unknownIDs.byAddress = []
        report.denials.byAddress = []
        return report
    }
}
