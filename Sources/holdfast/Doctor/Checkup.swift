// The checks of `holdfast doctor`: decides from `ClusterFacts` which promises are weaker than they
// could be.

import ArgumentParser
import ClusterConfig
import ClusterStatus
import Sealing

struct Finding {
    /// Scripts waive these names, so they stay.
    enum Check: String, CaseIterable, ExpressibleByArgument {
        case nodes, clocks, failures, zones, tls, encryption, users, certificates, memory, backup
        case logouts, sessions, rules, settings, upgrade, `import`, keys, unchecked
    }

    let check: Check
    /// What is wrong, and what can happen.
    let problem: String
    let remedy: String
    let command: String
}

struct Checkup {
    // As in the alerts of docs/monitoring.
    private static let backupSecondsMax: Int64 = 3 * 3_600
    private static let listSecondsMax: Int64 = 600
    private static let certificateSecondsMin: Int64 = 21 * 86_400

    private static let reload = "systemctl reload holdfast"
    private static let restart = "systemctl restart holdfast"
    /// The beginnings of the settings that machines may well choose differently.
    private static let localSettings = [
        "nodes[", "reactors", "log-level", "disk.", "at-rest.keys-", "transport.certificate",
        "transport.private-key", "transport.names",
    ]

    private(set) var findings: [Finding] = []
    private let facts: ClusterFacts
    private let options: String

    private var status: ClusterStatus { facts.status }
    private var answering: [NodeReport] { status.nodes.filter { $0.isMember && $0.problem == nil } }

    /// `options` ends each suggested command of this tool.
    init(_ facts: ClusterFacts, options: String) {
        (self.facts, self.options) = (facts, options)
        guard status.silence == nil else {
            add(
                .unchecked,
                "No node answers this tool (\(status.nodes.first?.condition ?? ""))",
                "If they run, repeat this on a node's machine, or log in",
                "holdfast doctor --node HOST:7101 --ca ca.pem --user NAME --password-file FILE"
            )
            return
        }
        checkHealth()
        checkRedundancy()
        checkSecurity()
        checkMemory()
        checkBackups()
        checkRules()
        checkSettings()
        checkUnfinishedWork()
        for gap in facts.gaps {
            add(
                .unchecked,
                "Risks may be missing here, because the tool could not read \(gap)",
                "Mend that, and repeat",
                tool("doctor")
            )
        }
    }

    private mutating func checkHealth() {
        let verdict = ClusterVerdict(status)
        let faults = verdict.reasons.filter { !status.warnings.contains($0) }
        for fault in faults {
            let (remedy, command) = remedy(
                for: status.nodes.first { fault.hasPrefix("\($0.name): ") }
            )
            add(.nodes, "\(fault). \(verdict.text)", remedy, command)
        }
        // With `replicas`, group 0 has learners permanently.
        let groups = (status.isPlaced ? 1 : 0)..<status.groupCount
        if groups.compactMap(status.view).contains(where: {
            !$0.voterSets.isEmpty && $0.voterSets != [$0.members]
        }) {
            add(
                .nodes,
                "A change of members is not finished, so a node adds no safety yet",
                "Repeat its 'members' or 'rebalance' command. This shows the state",
                tool("members list")
            )
        }
        for warning in status.clockWarnings {
            add(
                .clocks,
                "\(warning). If most clocks are wrong, sessions can end early",
                "Synchronize the clock of each machine",
                "timedatectl set-ntp true"
            )
        }
    }

    private func remedy(for node: NodeReport?) -> (String, command: String) {
        guard let node else {
            return ("See the members, and repeat their last change", tool("members list"))
        }
        if node.problem != nil {
            return ("Check its machine and network, and start it there", "systemctl start holdfast")
        }
        if node.isMemoryFull {
            return (
                "Raise 'limits.max-memory' (docs/operations/full-memory.md), and run", Self.reload
            )
        }
        if [.low, .full].contains(node.disk) {
            return ("Free some space (docs/operations/full-disk.md), and check", tool("status"))
        }
        if !node.storageFaults.isEmpty {
            return ("Follow docs/operations/storage-faults.md, and check", tool("status"))
        }
        return ("Remove the cause (docs/operations/sick.md), and run there", Self.restart)
    }

    private mutating func checkRedundancy() {
        let voters = (0..<status.groupCount).compactMap {
            status.view(of: $0)?.voterSets.last?.count
        }
        guard voters.min() ?? 3 >= 3 else {
            return add(
                .failures,
                "Fewer than three nodes have each session, so one failure stops the cluster",
                "Start more nodes as docs/operations/grow.md says, and add each",
                "holdfast members add --node NAME"
            )
        }
        let configuration = answering.lazy.compactMap { [facts] in facts.configurations[$0.name] }
            .first
        let isPlaced = status.isPlaced || configuration?.text("replicas") ?? "-" != "-"
        var (byHost, byZone) = (facts.nodes, facts.nodes)
        for (index, node) in facts.nodes.enumerated() {
            byHost[index].zone = "host \(node.host)"
            let zone = node.zone ?? configuration?.text("nodes[\(node.name)].zone") ?? "-"
            byZone[index].zone = zone == "-" ? nil : "zone \(zone)"
        }
        for place in [byHost, byZone].flatMap({ status.groupsThatDependOnAZone($0).keys }).sorted()
        {
            add(
                .zones,
                "A majority depends on \(place), so its failure stops the cluster or a part of it",
                isPlaced
                    ? "Run nodes in three zones, and spread the groups"
                    : "Move a node elsewhere (docs/operations/replace.md)",
                isPlaced ? tool("rebalance") : "holdfast members replace --node OLD --by NEW"
            )
        }
    }

    private mutating func checkSecurity() {
        let plain = names { node in
            guard let settings = facts.configurations[node.name] else { return false }
            // Unset, `clients` allows plain connections only on loopback.
            return settings.text("transport.peers") != "tls"
                || !["tls", "-"].contains(settings.text("transport.clients"))
        }
        if let plain {
            add(
                .tls,
                "\(plain): connections need no TLS, so others on the network can read session ids",
                "Go to 'transport: {peers: tls, clients: tls}' as docs/operations/certificates.md "
                    + "says, with restarts of one node at a time",
                Self.restart
            )
        }
        if let clear = names({ $0.sealingKey == "off" }) {
            add(
                .encryption,
                "\(clear): the data is not encrypted, so disks and backups reveal the sessions",
                "Set 'at-rest' as docs/operations/keys.md says, and restart one node at a time",
                Self.restart
            )
        }
        if facts.stored?.settings.users.isEmpty == true {
            add(
                .users,
                "There are no users, so each client that a node admits may do everything",
                "Add one for each application. From then on, all clients must log in",
                tool("users add web --role app")
            )
        }
        if let ending = names({ $0.certificateSeconds ?? .max < Self.certificateSecondsMin }) {
            add(
                .certificates,
                "\(ending): the certificate ends within 21 days, and then no client can connect",
                "Renew the file of 'transport.certificate', and run there",
                Self.reload
            )
        }
    }

    private mutating func checkMemory() {
        let remedy =
            "Set 'limits.max-memory' to half of the machine's memory, or add memory. Then run there"
        if let unlimited = names({ $0.memoryBytesMax == 0 }) {
            add(
                .memory,
                "\(unlimited): memory has no limit, so a flood of logins kills the node",
                remedy,
                Self.reload
            )
        }
        for warning in MemoryWarning.allCases where warning != .noLimit {
            guard let nodes = names({ $0.memoryWarnings.contains(warning) }) else { continue }
            let risk =
                warning == .limitTooHigh ? ", so the node can be killed before it is full" : ""
            add(.memory, "\(nodes): \(warning.text)\(risk)", remedy, Self.reload)
        }
        for warning in status.fullShares {
            add(
                .memory,
                "The \(warning)",
                "Raise its limit",
                tool("apps set NAME --max-memory SIZE")
            )
        }
    }

    private mutating func checkBackups() {
        let ages = [\NodeReport.lastBackup, \.lastLogoutList].map { time in
            answering.map { facts.now - Int64(clamping: $0[keyPath: time]) }.min() ?? 0
        }
        let remedy = "Prepare a machine as docs/operations/backup-service.md says, and run there"
        if ages[0] > Self.backupSecondsMax {
            add(
                .backup,
                "No backup is newer than three hours: if the disks are lost, so are sessions, "
                    + "users and rules",
                remedy,
                "systemctl enable --now holdfast-backup.timer && systemctl start holdfast-backup"
            )
        }
        if ages[1] > Self.listSecondsMax {
            add(
                .logouts,
                "No list of logouts is current, so a restore must end all sessions, or "
                    + "revives ended ones",
                remedy,
                "systemctl enable --now holdfast-logouts.service"
            )
        }
    }

    private mutating func checkRules() {
        for keys in facts.withoutRule.sorted(by: {
            ($0.database, $0.prefix) < ($1.database, $1.prefix)
        }).prefix(20) {
            let preset = SessionKeyPreset(argument: keys.preset)
            let choice =
                preset?.prefix == keys.prefix ? "--preset \(keys.preset)" : keys.prefix.shellWord
            add(
                .sessions,
                "Database \(keys.database) has keys like the sessions of "
                    + "\(keys.preset), and no rule: "
                    + "a slow request or a restore can undo a logout",
                (preset?.note.map { "First \($0). " } ?? "")
                    + "If only sessions have that prefix, add the rule",
                tool("session-keys add \(choice) --database \(keys.database)")
            )
        }
        guard let stored = facts.stored else { return }
        for rule in stored.settings.rules {
            guard let warning = stored.warnings[rule.title] else { continue }
            add(
                .rules,
                "The \(rule.title) \(warning). Logouts may not be final",
                "Log in and out once, and see both counted; if not, see "
                    + "docs/guides/session-keys.md",
                tool("session-keys list")
            )
        }
        for title in stored.partial.sorted() {
            add(
                .settings,
                "Only some groups have the \(title), so it misses some sessions",
                "Repeat the command that was interrupted, or",
                tool("apply FILE")
            )
        }
    }

    private mutating func checkSettings() {
        let all = facts.configurations.sorted { $0.key < $1.key }
        let remedy = "Give all nodes the same file. If a reload is not enough, restart each in turn"
        for key in all.first?.value.names ?? []
        where !Self.localSettings.contains(where: key.hasPrefix) {
            guard Set(all.compactMap { $1.text(key) }).count > 1 else { continue }
            let values = all.map { "\($0): \($1.text(key) ?? "-")" }.joined(separator: ", ")
            add(
                .settings,
                "The nodes differ in '\(key)' (\(values)), so a failover changes the behavior",
                remedy,
                Self.restart
            )
        }
        if let refused = names({ $0.reload?.isSuccessful == false }) {
            add(
                .settings,
                "\(refused): the last reload failed, so the node may not start again",
                "Correct what its log names, and run there",
                Self.reload
            )
        }
        if let pending = names({ $0.reload?.pending.isEmpty == false }) {
            add(
                .settings,
                "\(pending): the file has changes that only the next start brings into force",
                remedy,
                Self.restart
            )
        }
    }

    private mutating func checkUnfinishedWork() {
        if Set(answering.map { "\($0.version) \($0.levels?.supported ?? 0)" }).count > 1 {
            let releases = answering.map { "\($0.name): \($0.version)" }.joined(separator: ", ")
            add(
                .upgrade,
                "The nodes run different releases (\(releases)), so new features are refused",
                "Install the newest on each, and restart one at a time",
                Self.restart
            )
        } else if status.unfinishedUpgrade != nil {
            add(
                .upgrade,
                "The upgrade is not finished, so new features and protections are off",
                "If you will not return to the previous release",
                tool("upgrade finalize")
            )
        }
        for database in Set(answering.flatMap(\.imports)).sorted() {
            let owner = facts.stored?.settings.apps.first { $0.databases.contains(Int64(database)) }
            add(
                .import,
                "The import into database \(database) is not finished, and takes memory "
                    + "for each write",
                "After its last repeat",
                tool(
                    "import --finish --database \(database)"
                        + (owner.map { " --app \($0.name)" } ?? "")
                )
            )
        }
        let rings = [answering.compactMap(\.atRestKeys), answering.compactMap(\.transportKeys)]
        if rings.contains(where: { Set($0.flatMap(\.all)).count > 1 }) {
            add(
                .keys,
                "A change of keys is not finished, so an old key still opens the cluster",
                "Follow the steps that this prints, with your keys file",
                "holdfast keys status /etc/holdfast/keys"
            )
        }
    }

    private mutating func add(
        _ check: Finding.Check,
        _ problem: String,
        _ remedy: String,
        _ command: String
    ) {
        findings.append(Finding(check: check, problem: problem, remedy: remedy, command: command))
    }

    private func tool(_ words: String) -> String { "holdfast \(words)\(options)" }

    /// Returns the names of the nodes with a problem; `nil` if there are none.
    private func names(_ hasProblem: (NodeReport) -> Bool) -> String? {
        let names = answering.filter(hasProblem).map(\.name)
        return names.isEmpty ? nil : names.joined(separator: ", ")
    }
}
