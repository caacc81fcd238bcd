// Lists the fields of a node's report in INFO. Scripts and other releases read them, so their names
// and forms stay.

package import ClusterConfig
import Fitness

extension NodeReport {
    private typealias Field = InfoField<NodeReport>

    package enum Section: CaseIterable, Sendable {
        case server, clients, memory, stats, holdfast, latency
    }

    private static let fields: [Section: [Field]] = [
        .server: [
            Field("holdfast_version", \.version), Field("uptime_in_seconds", \.uptimeSeconds),
        ],
        .clients: [
            Field("connected_clients", \.clients.connected), Field("maxclients", \.clients.max),
        ],
        .memory: [
            Field("used_memory", \.memoryBytes), Field("maxmemory", \.memoryBytesMax),
            Field("used_memory_dataset", \.datasetBytes), Field("used_memory_rss", \.residentBytes),
            Field("mem_clients_normal", \.clients.memoryBytes),
        ],
        .stats: [
            Field("total_connections_received", \.clients.accepted),
            Field("rejected_connections", \.clients.refused),
            Field("evicted_clients", \.clients.evicted),
        ],
        .holdfast: [
            Field("disk", \.disk), Field("groups_repairing", \.repairing),
            Field("sealing_key", \.sealingKey), Field("sealing_keys_in_use", \.sealingKeysInUse),
            Field("disk_free_bytes", \.diskFreeBytes), Field("cluster_id", \.clusterID),
            Field("last_backup_time", \.lastBackup),
            Field("uptime_in_milliseconds", \.uptimeMilliseconds),
            Field("level", \.levels.active), Field("level_max", \.levels.supported),
            Field("config_last_reload_successful", \.reload.isSuccessful),
            Field("config_last_reload_success_time", \.reload.succeededAt),
            Field("config_needs_restart", \.reload.pending),
            Field("unknown_ids", \.unknownIDs.total),
            Field("unknown_ids_by_address", \.unknownIDs.sources),
            Field("denials", \.denials.total), Field("denials_by_address", \.denials.sources),
        ],
        .latency: [
            Field("reads_usec", \.reads), Field("writes_usec", \.writes),
            Field("syncs_usec", \.syncs), Field("turns_usec", \.turns),
            Field("peers_usec", \.roundTrips), Field("errors", \.errors), Field("events", \.events),
        ],
    ]

    /// Further fields of the section `Holdfast`, which are left out while they have their default.
    private static let occasionalFields = [
        Field("level_lowest", \.lowestLevel),
        Field("level_rises_in_seconds", \.upgradeInSeconds), Field("level_held", \.isUpgradeHeld),
        Field("outdated_peers", \.outdatedPeers), Field("at_rest_keys", \.atRestKeys),
        Field("transport_keys", \.transportKeys),
        Field("tls_cert_expires_in_seconds", \.certificateSeconds),
        Field("refuses_disks_of", \.refuses), Field("waits_for", \.waitsFor),
        Field("clones", \.clones), Field("copied_files", \.hasCopiedFiles),
        Field("app_memory_percent", \.usedShares), Field("memory_warnings", \.memoryWarnings),
        Field("clock_offset_seconds", \.clockOffsetSeconds),
        Field("logged_time_ahead_seconds", \.loggedSecondsAhead),
        Field("logged_time_behind_seconds", \.loggedSecondsBehind),
        Field("clock_dispute_seconds", \.clockDisputeSeconds), Field("unfit", \.ailment),
        Field("on_probation", \.isOnProbation), Field("bad_links", \.badLinks),
        Field("storage_faults", \.storageFaults), Field("backup_current_time", \.backupCurrentAt),
        Field("imports", \.imports), Field("leads_last", \.leadsLast),
        Field("stopping", \.isStopping), Field("awaiting_users", \.isAwaitingUsers),
        Field("removed", \.hasLeft), Field("placed", \.isPlaced), Field("restored", \.restored),
    ]

    package func lines(of section: Section) -> [String] {
        let line = { (field: Field) in "\(field.name):\(field.text(self))" }
        let lines = Self.fields[section, default: []].map(line)
        guard section == .holdfast else { return lines }
        let unset = NodeReport()
        let summary = [
            "node:\(id)", "name:\(name)", "groups:\(groups.count)",
            "led:\(groups.count(where: \.isLeader))", "sessions:\(sessions)",
        ]
        let occasional = Self.occasionalFields.filter { $0.text(self) != $0.text(unset) }.map(line)
        return summary + lines + occasional + groups.enumerated().map { "group\($0):\($1.text)" }
    }

    package init(of node: NodeConfiguration, _ info: InfoReply) {
        (name, id, address) = (node.name, node.number, "\(node.host):\(node.clusterPort)")
        reportedID = info["node"].flatMap { UInt64($0) }
        isTogether = info["database_0"] == "together"
        groups = info.groups.map(Group.init)
        for field in Self.fields.values.joined() + Self.occasionalFields {
            if let text = info[field.name] { field.read(&self, text[...]) }
        }
    }
}

extension NodeReport.Group {
    private typealias Field = InfoField<Self>

    private static let fields = [
        Field("role", \.role), Field("term", \.term), Field("leader", \.leader),
        Field("commit", \.commit), Field("applied", \.applied), Field("last", \.last),
        Field("last-term", \.lastTerm), Field("members", \.membersText),
        Field("sessions", \.sessions), Field("values", \.values), Field("voters", \.votersText),
        Field("match", \.matchesText),
    ]

    fileprivate var text: String {
        Self.fields.filter { $0.name == "members" || !$0.text(self).isEmpty }
            .map { "\($0.name)=\($0.text(self))" }.infoText
    }

    fileprivate init(_ texts: [Substring: Substring]) {
        for field in Self.fields {
            if let text = texts[field.name[...]] { field.read(&self, text) }
        }
    }

    /// `1/2/3`
    private var membersText: String {
        get { members.joined(by: "/") }
        set { members = Array(newValue[...], separator: "/") }
    }

    /// `1/2/3+1/2/4`
    private var votersText: String {
        get { voterSets.map { $0.joined(by: "/") }.joined(by: "+") }
        set { voterSets = newValue.split(separator: "+").map { Array($0, separator: "/") } }
    }

    /// `1=9/2=7`
    private var matchesText: String {
        get { matches.map { "\($0.id)=\($0.match)" }.joined(by: "/") }
        set {
            matches = newValue.split(separator: "/").map { [UInt64]($0, separator: "=") }
                .filter { $0.count == 2 }.map { ($0[0], $0[1]) }
        }
    }
}

extension NodeReport.RefusedAttempts {
    fileprivate var sources: [String] {
        get { byAddress.map { "\($0.address)=\($0.count)" } }
        set {
            // Most attempts first; ties are sorted by address.
            byAddress = [String: Int](infoText: newValue.infoText[...]).map { ($0, $1) }
                .sorted { ($1.count, $0.address) < ($0.count, $1.address) }
        }
    }
}

extension Ailment: InfoValue {
    var infoText: String { name }

    init?(infoText: Substring) {
        guard let known = Self.allCases.first(where: { $0.name == infoText }) else { return nil }
        self = known
    }
}

extension MemoryWarning: InfoValue {
    var infoText: String { rawValue + "=1" }
    init?(infoText: Substring) { self.init(rawValue: String(infoText.prefix { $0 != "=" })) }
}

extension DiskCondition: InfoValue {
    init(infoText: Substring) { self = Self(rawValue: String(infoText)) ?? .unknown }
}

extension StorageFault: InfoValue {}
