// Tests each rule of `holdfast doctor`, on the facts of three nodes that have nothing else to find.

import ArgumentParser
import ClusterConfig
import ClusterStatus
import HoldfastWire
import NodeBasics
import Testing

@testable import HoldfastAdmin

@Suite("The findings of the doctor")
struct CheckupTests {
    private static let now: Int64 = 1_800_000_000

    private func configuration(_ lines: String = "") throws -> ClusterConfiguration {
        let nodes = (1...3).map {
            "{name: n\($0), id: \($0), host: h\($0), cluster-port: 1, standalone-port: 2, "
                + "peer-port: 3}"
        }
        let yaml = """
            cluster-id: 7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a003
            at-rest: {keys-file: keys}
            transport: {peers: tls, clients: tls}
            nodes: [\(nodes.joined(separator: ", "))]
            \(lines)
            """
        return try ClusterConfiguration(yaml: yaml, file: "c.yaml")
    }

    /// `info` replaces lines of each node's INFO.
    private func facts(
        info: String = "",
        settings: String = "",
        down: Set<UInt64> = [],
        voters: String = "1/2/3"
    )
        throws -> ClusterFacts
    {
        let configuration = try configuration(settings)
        let reports = configuration.nodes.map { node in
            let role = node.number == 1 ? "leader" : "follower"
            let usual = """
                group0:role=\(role),term=1,leader=1,members=1/2/3,voters=\(voters) maxmemory:1000 \
                backup_current_time:\(Self.now)
                """
            let lines = (usual + " " + info).split(separator: " ")
            let byName = Dictionary(lines.map { ($0.prefix { $0 != ":" }, $0) }) { $1 }
            let isDown = down.contains(node.number)
            var report = NodeReport(
                of: node,
                InfoReply(isDown ? "" : byName.values.joined(separator: "\r\n"))
            )
            if isDown { report.problem = ProbeError("not reachable") }
            return report
        }
        var facts = ClusterFacts(
            now: Self.now,
            status: ClusterStatus(nodes: reports, groupCount: 1),
            nodes: configuration.nodes
        )
        for node in configuration.nodes where !down.contains(node.number) {
            facts.configurations[node.name] = NodeSettings(
                texts: configuration.shownSettings(for: node.name)
            )
        }
        facts.stored = StoredSettings(usage: try #require(AppListing.empty))
        facts.stored?.settings.users = [UserSetting(name: "web", role: "app")]
        return facts
    }

    private func findings(_ facts: ClusterFacts) -> [Finding] {
        Checkup(facts).findings
    }

    private func checks(_ facts: ClusterFacts) -> String {
        Set(findings(facts).map(\.check.rawValue)).sorted().joined(separator: " ")
    }

    @Test(
        "the nodes' reports",
        arguments: [
            ("", ""), ("disk:low", "nodes"), ("storage_faults:lost-log disk:failing", "nodes"),
            ("clock_offset_seconds:20", "clocks"), ("sealing_key:off", "encryption"),
            ("tls_cert_expires_in_seconds:86400", "certificates"),
            ("memory_warnings:limit-too-high=1", "memory"), ("app_memory_percent:a=95", "memory"),
            ("used_memory:899", ""), ("used_memory:900", "memory"), ("used_memory:1000", "nodes"),
            ("backup_current_time:0", "backup"), ("backup_current_time:1799999900", "backup"),
            ("config_last_reload_successful:0", "settings"), ("level:5 level_max:6", "upgrade"),
            ("imports:2", "import"), ("level:6 level_max:7 level_rises_in_seconds:5", ""),
            ("level:6 level_max:7 level_held:1", "upgrade"), ("outdated_peers:9", "upgrade"),
        ]
    )
    func reports(info: String, expected: String) throws {
        #expect(checks(try facts(info: info)) == expected)
    }

    @Test(
        "the settings that weaken a promise",
        arguments: [
            ("reads: lease", "reads"), ("gateway: {introspection-cache: 30s}", ""),
            ("gateway: {introspection-cache: 600s}", "gateway"), ("disk: {ballast: 0}", "settings"),
            ("timing: {election: 3s}", "settings"), ("timing: {election: 2s}", ""),
            ("timing: {election: 5s, parking: 20s, commit: 30s, disk-stall: 10s}", "settings"),
        ]
    )
    func settings(lines: String, expected: String) throws {
        #expect(checks(try facts(settings: lines)) == expected)
    }

    @Test("every other setting has a check of its own, or is harmless")
    func allSettings() throws {
        let checked = """
            at-rest.encryption at-rest.keys-file gateway.bound-cookies gateway.cookie \
            gateway.cookie-attributes gateway.public-url gateway.rotate gateway.trusted-proxies \
            limits.clients limits.max-memory replicas transport transport.certificate \
            transport.clients transport.keys-file transport.peers transport.private-key
            """
        let harmless = """
            at-rest.keys-command authority-id database-0 disk.low disk.reserve gateway.oauth \
            gateway.place-header gateway.wait groups limits.expire-slack limits.http-connections \
            limits.requests-per-client limits.value-bytes listed-scripts log-level reactors \
            scripts sentinel-name skip-commands snapshot.bytes snapshot.entries snapshot.interval \
            snapshot.trailing \
            timing.commit timing.disk-stall timing.disk-stop timing.drain timing.handover \
            timing.heartbeat timing.tick transport.names
            """
        let judged =
            (checked + " " + harmless).split(separator: " ").map(String.init)
            + NodeSettings.risks.map(\.key)
        let all = try configuration().shownSettings(for: "n1").keys.filter {
            !$0.hasPrefix("nodes[")
        }
        #expect(Set(all).symmetricDifference(judged) == [])
    }

    @Test("the members, and what the cluster stores")
    func stored() throws {
        func checks(after change: (inout ClusterFacts) -> Void) throws -> String {
            var facts = try facts()
            change(&facts)
            return self.checks(facts)
        }
        let rule = RuleSetting(
            prefix: "a",
            preset: nil,
            database: 0,
            remember: try? Seconds("5")
        )
        #expect(self.checks(try facts(voters: "1")) == "failures nodes")
        #expect(self.checks(try facts(down: [1, 2, 3])) == "unchecked")
        #expect(try checks { $0.stored?.settings.users = [] } == "users")
        #expect(
            try checks { $0.stored?.settings.apps = [AppSetting(name: "a", memoryBytesMax: 999)] }
                == ""
        )
        #expect(
            try checks { $0.stored?.settings.apps = [AppSetting(name: "a", memoryBytesMax: 1_001)] }
                == "memory"
        )
        #expect(try checks { $0.stored?.settings.rules = [rule] } == "rules")
        // Without the option, the rule would keep its time.
        var forgetful = try facts()
        forgetful.stored?.settings.rules = [rule]
        let remedy = findings(forgetful).first?.step.command(on: .systemd, options: "")
        #expect(remedy?.hasSuffix(" --remember 1d") == true)
        #expect(try checks { $0.stored?.partial = ["policy 'a'"] } == "settings")
        #expect(try checks { $0.configurations["n2"]?.texts["scripts"] = "off" } == "settings")
        #expect(try checks { $0.configurations["n2"]?.texts["reactors"] = "8" } == "")
        #expect(
            try checks { $0.configurations["n2"]?.texts["transport.peers"] = "both" }
                == "settings tls"
        )
        #expect(
            try checks {
                for node in ["n1", "n2"] {
                    $0.configurations["n1"]?.texts["nodes[\(node)].zone"] = "a"
                }
            }
                == "zones"
        )
        #expect(try checks { $0.add(ReplyFields(.null), of: "n1") }.contains("unchecked"))
    }

    @Test("each warning of the nodes is one finding, also one that this release does not know")
    func warnings() throws {
        var facts = try facts(info: "sealing_key:off")
        func report(_ warnings: [(message: String, details: [String])]) -> ReplyFields {
            let setup = warnings.map { message, details -> RESPValue in
                .map([
                    .init("message", .text(message)),
                    .init("details", .array(details.map { .text($0) })),
                ])
            }
            return ReplyFields(.map([.init("setup", .array(setup))]))
        }
        let settings = facts.configurations
        facts.add(report([("new", [])]), of: "n2")
        facts.add(
            report([
                ("new", ["check", "later", "file", "a"]), ("swap is on", ["check", "swap"]),
                ("off", ["check", "encryption"]),
            ]),
            of: "n1"
        )
        facts.configurations = settings
        #expect(findings(facts).map(\.check) == [.encryption, .setup, .swap])
        #expect(findings(facts)[1].problem == "n1, n2: new (file: a)")
    }

    @Test("keys without a rule get a command that adds it")
    func keys() throws {
        var facts = try facts()
        facts.uncovered = [
            .init(
                database: 1,
                prefix: "2::",
                preset: SessionKeyPreset(argument: "rails"),
                count: 30
            ),
            .init(database: 0, prefix: "a b:", count: 20),
            .init(database: 0, prefix: "", count: 10),
        ]
        #expect(
            findings(facts).map { $0.step.command(on: .systemd, options: " -o") } == [
                "holdfast session-keys add --preset rails --database 1 -o",
                "holdfast session-keys add 'a b:' --database 0 -o",
                "holdfast doctor --waive sessions -o",
            ]
        )
    }

    @Test("names with a common address are one host")
    func addresses() throws {
        var facts = try facts()
        facts.addresses = ["h1": ["10.0.0.1"], "h2": ["10.0.0.2"], "h3": ["10.0.0.3"]]
        #expect(checks(facts) == "")
        facts.addresses["h3"] = ["fd00::3", "10.0.0.2"]
        #expect(findings(facts).map(\.problem).first?.contains("depends on host h2") == true)
    }

    @Test(
        "no step names the tools of another platform",
        arguments: [Platform.kubernetes, .container, .other]
    )
    func platforms(platform: Platform) throws {
        let info =
            "sealing_key:off config_last_reload_successful:0 backup_current_time:0"
        let all = findings(try facts(info: info, down: [3])).map(\.step)
        #expect(
            [.start, .reload, .guardedRestart, .backups].allSatisfy(all.contains)
        )
        #expect(!all.contains { $0.command(on: platform, options: "").contains("systemctl") })
    }

    @Test("no restart is advised without its guard", arguments: [[], [3]] as [Set<UInt64>])
    func restarts(down: Set<UInt64>) throws {
        let info =
            "sealing_key:off unfit:disk config_last_reload_successful:0 "
            + "config_needs_restart:reads"
        let all = findings(try facts(info: info, settings: "reads: lease", down: down))
        let restarts = all.filter { $0.step.command(on: .systemd, options: "").contains("restart") }
        #expect(restarts.count == 3)
        for finding in restarts {
            #expect(finding.step == .guardedRestart)
            #expect(finding.remedy.contains("first mend") == !down.isEmpty)
        }
    }
}
