// The status report of a node. The node creates it for INFO, the metrics, `holdfast status` and the
// dashboard. Other nodes and the operator's tool parse it from INFO; fields that an older release
// does not send keep their defaults.

package import ClusterConfig
package import Fitness
import HoldfastWire
import RaftCore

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
    /// The level of group 0, and the highest that the node supports; `nil` from an older release.
    package var levels: (active: Int, supported: Int)?
    package var clusterID = ""
    package var uptimeSeconds: Int64 = 0
    /// The moment of the report, by which rates are computed; `nil` from an older release.
    package var uptimeMilliseconds: UInt64?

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
    /// The keys for data, and those for connections; `nil` without any, or from an older release.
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
    /// Whether the node was asked to stop, and only serves until its balancers have noticed that.
    package var isStopping = false
    /// Whether the node knows of its removal, and so serves no data.
    package var hasLeft = false
    /// After a start, the node admits no clients until it has the latest users.
    package var isAwaitingUsers = false
    /// `nil` from an older release.
    package var reload: Reload?
    /// The backup that the node's data was restored from, if any, as `name=value,name=value`.
    package var restored: String?

    /// When a backup was last completed, in seconds since 1970; 0 if none was recorded.
    package var lastBackup: UInt64 = 0
    /// When a writer of the list of logouts last reported to this process that it has caught up.
    package var lastLogoutList: UInt64 = 0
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
        /// majority. Empty from an older release.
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
}

// MARK: INFO

extension NodeReport {
    package var withoutClientAddresses: NodeReport {
        var report = self
        report.unknownIDs.byAddress = []
        report.denials.byAddress = []
        return report
    }

    /// The lines of the section `Holdfast`.
    package var holdfastLines: [String] {
        var lines = [
            "node:\(id)", "name:\(name)", "groups:\(groups.count)",
            "led:\(groups.count(where: \.isLeader))", "disk:\(disk.rawValue)",
            "groups_repairing:\(repairing)", "sealing_key:\(sealingKey)",
            "sealing_keys_in_use:\(sealingKeysInUse)",
            "disk_free_bytes:\(diskFreeBytes.map(String.init) ?? "")", "sessions:\(sessions)",
            "cluster_id:\(clusterID)", "last_backup_time:\(lastBackup)",
        ]
        if let uptimeMilliseconds { lines.append("uptime_in_milliseconds:\(uptimeMilliseconds)") }
        if let levels { lines += ["level:\(levels.active)", "level_max:\(levels.supported)"] }
        if let atRestKeys { lines.append("at_rest_keys:\(atRestKeys.text)") }
        if let transportKeys { lines.append("transport_keys:\(transportKeys.text)") }
        if let certificateSeconds {
            lines.append("tls_cert_expires_in_seconds:\(certificateSeconds)")
        }
        if !refuses.isEmpty {
            lines.append("refuses_disks_of:\(refuses.map(String.init).joined(separator: ","))")
        }
        if !waitsFor.isEmpty { lines.append("waits_for:\(waitsFor.joined(separator: ","))") }
        if let reload {
            lines += [
                "config_last_reload_successful:\(reload.isSuccessful ? 1 : 0)",
                "config_last_reload_success_time:\(reload.succeededAt)",
                "config_needs_restart:\(reload.pending.joined(separator: ","))",
            ]
        }
        if !usedShares.isEmpty {
            lines.append("app_memory_percent:" + Self.text(usedShares.map { ($0.key, $0.value) }))
        }
        if !memoryWarnings.isEmpty {
            lines.append("memory_warnings:" + Self.text(memoryWarnings.map { ($0.rawValue, 1) }))
        }
        if clockOffsetSeconds != 0 { lines.append("clock_offset_seconds:\(clockOffsetSeconds)") }
        if loggedSecondsAhead > 0 {
            lines.append("logged_time_ahead_seconds:\(loggedSecondsAhead)")
        }
        if loggedSecondsBehind > 0 {
            lines.append("logged_time_behind_seconds:\(loggedSecondsBehind)")
        }
        if clockDisputeSeconds > 0 { lines.append("clock_dispute_seconds:\(clockDisputeSeconds)") }
        lines += healthLines
        if lastLogoutList > 0 { lines.append("last_logout_list_time:\(lastLogoutList)") }
        if !imports.isEmpty {
            lines.append("imports:" + imports.map(String.init).joined(separator: ","))
        }
        if leadsLast { lines.append("leads_last:1") }
        if isStopping { lines.append("stopping:1") }
        if isAwaitingUsers { lines.append("awaiting_users:1") }
        if hasLeft { lines.append("removed:1") }
        if isPlaced { lines.append("placed:1") }
        if let restored { lines.append("restored:\(restored)") }
        lines += unknownIDs.lines("unknown_ids") + denials.lines("denials")
        for (number, group) in groups.enumerated() { lines.append("group\(number):\(group.text)") }
        return lines
    }

    private var healthLines: [String] {
        var lines = ailment.map { ["unfit:\($0.name)"] } ?? []
        if isOnProbation { lines.append("on_probation:1") }
        if !badLinks.isEmpty { lines.append("bad_links:\(badLinks.joined(separator: ","))") }
        if !storageFaults.isEmpty {
            lines.append("storage_faults:" + storageFaults.map(\.rawValue).joined(separator: ","))
        }
        return lines
    }

    /// The lines of the section `Latency`.
    package var latencyLines: [String] {
        [
            "reads_usec:\(reads.text)", "writes_usec:\(writes.text)", "syncs_usec:\(syncs.text)",
            "turns_usec:\(turns.text)",
            "peers_usec:" + Self.text(roundTrips.map { ("\($0.key)", $0.value) }),
            "errors:" + Self.text(errors.map { ($0.key, $0.value) }),
            "events:" + Self.text(events.map { ($0.key, $0.value) }),
        ]
    }

    private static func text(_ counts: [(String, UInt64)]) -> String {
        counts.sorted { $0.0 < $1.0 }.map { "\($0.0)=\($0.1)" }.joined(separator: ",")
    }

    package init(of node: NodeConfiguration, _ info: InfoReply) {
        func list(_ name: String) -> [String] {
            (info[name] ?? "").utf8.split(separator: UInt8(ascii: ",")).map {
                String(decoding: $0, as: UTF8.self)
            }
        }
        name = node.name
        id = node.number
        reportedID = info["node"].flatMap { UInt64($0) }
        address = "\(node.host):\(node.clusterPort)"
        version = info["holdfast_version"] ?? ""
        if info["level"] != nil { levels = (info.number("level"), info.number("level_max")) }
        clusterID = info["cluster_id"] ?? ""
        uptimeSeconds = Int64(info.number("uptime_in_seconds"))
        uptimeMilliseconds = info["uptime_in_milliseconds"].flatMap { UInt64($0) }
        readClocks(info)
        clients.connected = info.number("connected_clients")
        clients.max = info.number("maxclients")
        clients.accepted = info.number("total_connections_received")
        clients.refused = info.number("rejected_connections")
        memoryBytes = info.number("used_memory")
        datasetBytes = info.number("used_memory_dataset")
        residentBytes = info["used_memory_rss"].flatMap { Int($0) }
        memoryBytesMax = info.number("maxmemory")
        let warnings = Self.counts(info["memory_warnings"])
        memoryWarnings = MemoryWarning.allCases.filter { warnings[$0.rawValue] != nil }
        usedShares = Self.counts(info["app_memory_percent"])
        disk = DiskCondition(rawValue: info["disk"] ?? DiskCondition.ok.rawValue) ?? .unknown
        diskFreeBytes = info["disk_free_bytes"].flatMap { UInt64($0) }
        repairing = info.number("groups_repairing")
        sealingKey = info["sealing_key"] ?? ""
        sealingKeysInUse = info["sealing_keys_in_use"] ?? ""
        atRestKeys = HeldKeys(text: info["at_rest_keys"])
        transportKeys = HeldKeys(text: info["transport_keys"])
        certificateSeconds = info["tls_cert_expires_in_seconds"].flatMap { Int64($0) }
        refuses = list("refuses_disks_of").compactMap { UInt64($0) }
        waitsFor = list("waits_for")
        ailment = Ailment.allCases.first { $0.name == info["unfit"] }
        (badLinks, isOnProbation) = (list("bad_links"), info["on_probation"] == "1")
        storageFaults = list("storage_faults").compactMap(StorageFault.init)
        leadsLast = info["leads_last"] == "1"
        isStopping = info["stopping"] == "1"
        isAwaitingUsers = info["awaiting_users"] == "1"
        hasLeft = info["removed"] == "1"
        isPlaced = info["placed"] == "1"
        isTogether = info["database_0"] == "together"
        restored = info["restored"]
        lastBackup = info["last_backup_time"].flatMap { UInt64($0) } ?? 0
        lastLogoutList = UInt64(clamping: info.number("last_logout_list_time"))
        reload = info["config_last_reload_success_time"].flatMap { UInt64($0) }.map(Reload.init)
        reload?.isSuccessful = info["config_last_reload_successful"] == "1"
        reload?.pending = list("config_needs_restart")
        imports = list("imports").compactMap { Int($0) }
        unknownIDs = RefusedAttempts("unknown_ids", info)
        denials = RefusedAttempts("denials", info)
        reads = Histogram(info["reads_usec"] ?? "")
        writes = Histogram(info["writes_usec"] ?? "")
        syncs = Histogram(info["syncs_usec"] ?? "")
        turns = Histogram(info["turns_usec"] ?? "")
        for (peer, time) in Self.counts(info["peers_usec"]) {
            if let id = UInt64(peer) { roundTrips[id] = time }
        }
        // An older release also reports the first words of scripts' errors.
        for (word, count) in Self.counts(info["errors"]) {
            errors[ErrorLabel.of(word), default: 0] &+= count
        }
        events = Self.counts(info["events"])
        groups = info.groups.map { Group($0) }
    }

    private mutating func readClocks(_ info: InfoReply) {
        clockOffsetSeconds = info["clock_offset_seconds"].flatMap { Int($0) } ?? 0
        loggedSecondsAhead = info.number("logged_time_ahead_seconds")
        loggedSecondsBehind = info.number("logged_time_behind_seconds")
        clockDisputeSeconds = info.number("clock_dispute_seconds")
    }

    private static func counts(_ text: String?) -> [String: UInt64] {
        let fields = InfoReply.fields((text ?? "")[...])
        return Dictionary(
            uniqueKeysWithValues: fields.compactMap { name, value in
                UInt64(value).map { (String(name), $0) }
            }
        )
    }
}

extension NodeReport.RefusedAttempts {
    fileprivate func lines(_ name: String) -> [String] {
        let sources = byAddress.map { "\($0.address)=\($0.count)" }.joined(separator: ",")
        return ["\(name):\(total)", "\(name)_by_address:\(sources)"]
    }

    fileprivate init(_ name: String, _ info: InfoReply) {
        total = info.number(name)
        byAddress = InfoReply.fields((info["\(name)_by_address"] ?? "")[...])
            .compactMap { address, count in Int(count).map { (String(address), $0) } }
            // Most attempts first; ties are sorted by address.
            .sorted { ($1.count, $0.address) < ($0.count, $1.address) }
    }
}

extension NodeReport.Group {
    fileprivate var text: String {
        let members = members.map { "\($0)" }.joined(separator: "/")
        let matches = matches.map { "\($0.id)=\($0.match)" }.joined(separator: "/")
        let voters = voterSets.map { $0.map { "\($0)" }.joined(separator: "/") }
        return "role=\(role),term=\(term),leader=\(leader),commit=\(commit),applied=\(applied)"
            + ",last=\(last),last-term=\(lastTerm),members=\(members)"
            + ",sessions=\(sessions),values=\(values)"
            + (voters.isEmpty ? "" : ",voters=\(voters.joined(separator: "+"))")
            + (matches.isEmpty ? "" : ",match=\(matches)")
    }

    fileprivate init(_ fields: [Substring: Substring]) {
        func number(_ name: Substring) -> UInt64 { fields[name].flatMap { UInt64($0) } ?? 0 }
        role = String(fields["role"] ?? "?")
        term = number("term")
        leader = number("leader")
        commit = number("commit")
        applied = number("applied")
        last = number("last")
        lastTerm = number("last-term")
        members = (fields["members"] ?? "").split(separator: "/").compactMap { UInt64($0) }
        voterSets = (fields["voters"] ?? "").split(separator: "+").map { set in
            set.split(separator: "/").compactMap { UInt64($0) }
        }
        sessions = Int(clamping: number("sessions"))
        values = Int(clamping: number("values"))
        for match in (fields["match"] ?? "").split(separator: "/") {
            let numbers = match.split(separator: "=").compactMap { UInt64($0) }
            if numbers.count == 2 { matches.append((numbers[0], numbers[1])) }
        }
    }
}
