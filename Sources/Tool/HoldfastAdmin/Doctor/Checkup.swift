// The checks of `holdfast doctor`: decides from `ClusterFacts` which promises are weaker than they
// could be. What it cannot explain is a finding too.

import ClusterConfig
import ClusterStatus
package import NodeBasics

package struct Checkup {
    /// As in the alert of docs/monitoring.
    private static let backupSecondsMax: Int64 = 60
    private static let certificateSecondsMin: Int64 = 21 * 86_400

    package private(set) var findings: [Finding] = []
    let facts: ClusterFacts
    private let verdict: ClusterVerdict

    package var notes: [String] { status.notes }
    package var platform: Platform { facts.platform }
    private var status: ClusterStatus { facts.status }
    private var answering: [NodeReport] { status.nodes.filter { $0.isMember && $0.problem == nil } }

    package init(_ facts: ClusterFacts) {
        (self.facts, verdict) = (facts, ClusterVerdict(facts.status))
        guard status.silence == nil else {
            add(
                .unchecked,
                "No node answers this tool (\(status.nodes.first?.condition ?? ""))",
                "If they run, repeat this on a node's machine, or log in",
                .shell(
                    "holdfast doctor --node HOST:7101 --ca ca.pem --user NAME --password-file FILE"
                )
            )
            return
        }
        checkHealth()
        checkRedundancy()
        checkPaths()
        checkSecurity()
        checkMemory()
        checkBackups()
        checkKeys()
        checkRules()
        checkSetup()
        checkSettings()
        checkUnfinishedWork()
        for gap in facts.gaps {
            add(
                .unchecked,
                "Risks may be missing here, because the tool could not read \(gap)",
                "Mend that, and repeat",
                .tool("doctor")
            )
        }
    }

    private mutating func checkHealth() {
        for reason in verdict.reasons {
            let problem = "\(reason.text). \(verdict.text)"
            switch reason.cause {
            case .node(let id):
                // An outdated node has a finding of its own.
                for node in status.nodes where node.id == id && !node.isOutdated {
                    add(problem, of: node)
                }
            case .members:
                let remedy = "See the members, and repeat their last change"
                add(.nodes, problem, remedy, .tool("members list"))
            case .clocks:
                add(
                    .clocks,
                    "\(reason.text). If most clocks are wrong, sessions can end early",
                    "Synchronize the clock of each machine",
                    .shell("timedatectl set-ntp true")
                )
            case .outdated:
                add(
                    .upgrade,
                    reason.text,
                    "Follow docs/operations/upgrade.md, and check",
                    .tool("status")
                )
            // These have checks of their own.
            case .memory, .upgrade: break
            }
        }
        // With `replicas`, group 0 has learners permanently.
        let groups = (status.isPlaced ? 1 : 0)..<status.groupCount
        if groups.compactMap(status.view).contains(where: {
            $0.voterSets != [$0.members]
        }) {
            add(
                .nodes,
                "A change of members is not finished, so a node adds no safety yet",
                "Repeat its 'members' or 'rebalance' command. This shows the state",
                .tool("members list")
            )
        }
    }

    private mutating func add(_ problem: String, of node: NodeReport) {
        let (remedy, step): (String, Finding.Step) =
            if node.problem != nil {
                (
                    "Check its machine and network. End it if it hangs, and start it there",
                    .start
                )
            } else if !node.waitsFor.isEmpty {
                ("A new cluster needs all its nodes once. Start the missing ones", .start)
            } else if node.cloneHost != nil || node.hasCopiedFiles {
                ("Follow docs/operations/copies.md, and check", .tool("status"))
            } else if node.isMemoryFull {
                ("Raise 'limits.max-memory' (docs/operations/full-memory.md), and run", .reload)
            } else if [.low, .full].contains(node.disk) {
                ("Free some space (docs/operations/full-disk.md), and check", .tool("status"))
            } else if !node.storageFaults.isEmpty {
                ("Follow docs/operations/storage-faults.md, and check", .tool("status"))
            } else {
                ("Remove the cause (docs/operations/sick.md), and check", .tool("status"))
            }
        add(.nodes, problem, remedy, step)
    }

    private var fewestVoters: Int {
        (0..<status.groupCount).compactMap { status.view(of: $0)?.voterSets.last?.count }.min() ?? 3
    }

    private mutating func checkRedundancy() {
        guard fewestVoters >= 3 else {
            return add(
                .failures,
                "Fewer than three nodes have each session, so one failure stops the cluster",
                "Start more nodes as docs/operations/members.md says, and add each",
                .shell("holdfast members add --node NAME")
            )
        }
        let configuration = answering.lazy.compactMap { [facts] in facts.configurations[$0.name] }
            .first
        let isPlaced = status.isPlaced || configuration?.hasReplicas == true
        var (byHost, byZone) = (facts.nodes, facts.nodes)
        for (index, node) in facts.nodes.enumerated() {
            byHost[index].zone = "host \(facts.machine(of: node))"
            byZone[index].zone = (node.zone ?? configuration?.zone(of: node.name)).map {
                "zone \($0)"
            }
        }
        for place in [byHost, byZone].flatMap({ status.groupsThatDependOnAZone($0).keys }).sorted()
        {
            add(
                .zones,
                "A majority depends on \(place), so its failure stops the cluster or a part of it",
                isPlaced
                    ? "Run nodes in three zones, and spread the groups"
                    : "Move nodes to other hosts (docs/operations/members.md). Before you stop "
                        + "one, check that the others can spare it",
                .tool(isPlaced ? "rebalance" : "can-stop NODE")
            )
        }
    }

    /// Checks what clients meet on their way, which the nodes' own health does not show.
    private mutating func checkPaths() {
        for (port, nodes) in facts.closedPorts.sorted(by: { $0.key < $1.key }) {
            add(
                .ports,
                "This machine cannot reach the \(port) of \(nodes.joined(separator: ", ")). If its "
                    + "clients cannot either, they have no failover",
                "Open the port in the firewalls, or accept that",
                .tool("doctor --waive ports")
            )
        }
        guard !facts.refusedCommands.isEmpty else { return }
        let counts = facts.refusedCommands.sorted { $0.key < $1.key }.map { "\($0) (\($1) times)" }
        add(
            .commands,
            "Within the last day, clients have sent commands that Holdfast lacks: "
                + "\(counts.joined(separator: ", ")). Jobs may be accepted, and never run",
            "Keep queues and caches on a Redis (docs/guides/one-redis.md), or accept that",
            .tool("doctor --waive commands")
        )
    }

    private mutating func checkSecurity() {
        if let plain = names({ [facts] in facts.configurations[$0.name]?.requiresTLS == false }) {
            add(
                .tls,
                "\(plain): connections need no TLS, so others on the network can read session ids",
                restartAfter: "Go to 'transport: {peers: tls, clients: tls}' as "
                    + "docs/operations/certificates.md says"
            )
        }
        if let clear = names({ $0.sealingKey == "off" }) {
            add(
                .encryption,
                "\(clear): the data is not encrypted, so disks and backups reveal the sessions",
                restartAfter: "Set 'at-rest' as docs/operations/keys.md says"
            )
        }
        if facts.stored?.settings.users.isEmpty == true {
            add(
                .users,
                "There are no users, so each client that a node admits may do everything",
                "Add one for each application. From then on, all clients must log in",
                .tool("users add web --role app")
            )
        }
        if let ending = names({ $0.certificateSeconds ?? .max < Self.certificateSecondsMin }) {
            add(
                .certificates,
                "\(ending): the certificate ends within 21 days, and then no client can connect",
                "Renew the file of 'transport.certificate', and run there",
                .reload
            )
        }
    }

    private mutating func checkMemory() {
        let remedy =
            "Remove 'limits.max-memory', which then is half of the machine's memory, or add memory"
        for warning in MemoryWarning.allCases {
            guard let nodes = names({ $0.memoryWarnings.contains(warning) }) else { continue }
            let risk =
                warning == .limitTooHigh ? ", so the node can be killed before it is full" : ""
            add(.memory, "\(nodes): \(warning.text)\(risk)", remedy, .reload)
        }
        // From 90 % on, as in the alert. A full node has a finding of its own.
        let filling = names {
            $0.memoryBytes >= $0.memoryBytesMax / 10 * 9 && $0.memoryBytes < $0.memoryBytesMax
        }
        if let filling {
            let problem = "\(filling): the memory is over 90 % full; at 100 %, logins fail"
            add(.memory, problem, "Raise 'limits.max-memory', and run", .reload)
        }
        for warning in status.fullShares {
            add(
                .memory,
                "The \(warning)",
                "Raise its limit",
                .tool("apps set NAME --max-memory SIZE")
            )
        }
        let limit = answering.map(\.memoryBytesMax).filter { $0 > 0 }.min() ?? .max
        let shares = facts.stored?.settings.apps.reduce(0) { $0 &+ $1.memoryBytesMax } ?? 0
        if shares >= limit {
            add(
                .memory,
                "The limits of the applications add up to \(ByteSize(bytes: shares)), but a node "
                    + "holds \(ByteSize(bytes: limit)): it can fill up first, and then all logins "
                    + "fail",
                "Raise 'limits.max-memory', or lower their limits",
                .tool("apps set NAME --max-memory SIZE")
            )
        }
    }

    private mutating func checkBackups() {
        let age = answering.map { facts.now - Int64(clamping: $0.backupCurrentAt) }.min() ?? 0
        guard age > Self.backupSecondsMax else { return }
        add(
            .backup,
            "No backup follows the cluster: if the disks are lost, so are the latest logins, "
                + "logouts, users and rules",
            "Set it up as docs/operations/backup.md says, or mend it",
            .backups
        )
    }

    private mutating func checkSetup() {
        let judged = Set(findings.map(\.check))
        let all = facts.warnings.sorted { $0.key < $1.key }.flatMap { node, list in
            list.map { (node, $0) }
        }
        let byMessage = Dictionary(grouping: all, by: \.1.message)
        for (message, warnings) in byMessage.sorted(by: { $0.key < $1.key }) {
            let (check, details) = (warnings[0].1.check, warnings[0].1.details)
            // The checks above say the same, with the next step.
            guard !judged.contains(check) else { continue }
            let values = details.map { "\($0): \($1)" }.sorted().joined(separator: ", ")
            let problem =
                warnings.map(\.0).joined(separator: ", ") + ": \(message)"
                + (values.isEmpty ? "" : " (\(values))")
            if warnings[0].1.activation == .reload {
                add(check, problem, "Mend that, and run there", .reload)
            } else {
                add(check, problem, restartAfter: "Mend that")
            }
        }
        for setting in NodeSettings.risks {
            let nodes = names { [facts] in
                facts.configurations[$0.name].map(setting.isPresent) == true
            }
            guard let nodes else { continue }
            add(setting.check, "\(nodes): \(setting.risk)", restartAfter: setting.remedy)
        }
    }

    private mutating func checkSettings() {
        let all = facts.configurations.mapValues(\.shared).sorted { $0.key < $1.key }
        let remedy = "Give all nodes the same file. A reload may not be enough"
        for key in all.first?.value.keys.sorted() ?? [] {
            guard Set(all.compactMap { $1[key] }).count > 1 else { continue }
            let values = all.map { "\($0): \($1[key] ?? "-")" }.joined(separator: ", ")
            add(
                .settings,
                "The nodes differ in '\(key)' (\(values)), so a failover changes the behavior",
                restartAfter: remedy
            )
        }
        if let refused = names({ !$0.reload.isSuccessful }) {
            add(
                .settings,
                "\(refused): the last reload failed, so the node may not start again",
                "Correct what its log names, and run there",
                .reload
            )
        }
        if let pending = names({ !$0.reload.pending.isEmpty }) {
            add(
                .settings,
                "\(pending): the file has changes that only the next start brings into force",
                restartAfter: "Give all nodes the same file"
            )
        }
    }

    private mutating func checkUnfinishedWork() {
        let isMixed = Set(answering.map { "\($0.version) \($0.levels.supported)" }).count > 1
        // An outdated node has its finding, and must not be upgraded alone.
        if isMixed, status.outdatedNodes.isEmpty {
            let releases = answering.map { "\($0.name): \($0.version)" }.joined(separator: ", ")
            add(
                .upgrade,
                "The nodes run different releases (\(releases)), so new features are refused",
                restartAfter: "Install the newest on each"
            )
        } else if let upgrade = status.pendingUpgrade, upgrade.seconds == nil {
            let state = upgrade.state == .held ? "is held" : "is not finished"
            add(
                .upgrade,
                "The upgrade \(state), so new features and protections are off",
                "If you will not return to the previous release",
                .tool("upgrade finalize")
            )
        }
        for database in Set(answering.flatMap(\.imports)).sorted() {
            let owner = facts.stored?.settings.apps.first { $0.databases.contains(Int64(database)) }
            add(
                .import,
                "The import into database \(database) is not finished, and takes memory "
                    + "for each write",
                "After its last repeat",
                .tool(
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
                .shell("holdfast keys status /etc/holdfast/keys")
            )
        }
    }

    mutating func add(
        _ check: DoctorCheck,
        _ problem: String,
        _ remedy: String,
        _ step: Finding.Step
    ) {
        findings.append(Finding(check: check, problem: problem, remedy: remedy, step: step))
    }

    /// Adds a finding whose remedy needs restarts. None of them may take the majority.
    private mutating func add(_ check: DoctorCheck, _ problem: String, restartAfter remedy: String)
    {
        guard fewestVoters >= 3 else {
            let cost = "With fewer than three nodes, a restart interrupts the service"
            return add(check, problem, "\(remedy). \(cost)", .restart)
        }
        let order =
            verdict.spareNodes > 0
            ? "Restart one node at a time, each on its machine and with its name"
            : "A restart now would take the majority, so first mend the nodes"
        add(check, problem, "\(remedy). \(order)", .guardedRestart)
    }

    /// Returns the names of the nodes with a problem; `nil` if there are none.
    private func names(_ hasProblem: (NodeReport) -> Bool) -> String? {
        let names = answering.filter(hasProblem).map(\.name)
        return names.isEmpty ? nil : names.joined(separator: ", ")
    }
}
