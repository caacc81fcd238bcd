// Keeps `audit follow`, `session events`, a Swift client and nginx at work, with TLS and users,
// while an operator follows the pages in docs/operations. No program is restarted.

import ClusterConfig
import ClusterStatus
import Foundation
import HoldfastClient
import Logging
import Sealing
import TestConditions
import TestKit
import Testing
import Transport

@Suite("Long-running programs", .realTime, .needs("nginx"))
struct LongRunningTests {
    @Test("have no gap while keys, nodes, certificates and passwords change")
    func noGap() async throws {
        let settings = [
            "transport: {peers: tls, clients: tls}", "gateway: {trusted-proxies: [127.0.0.1]}",
        ]
        try await TestCluster.with(spareCount: 1, groupCount: 3, settings: settings) { cluster in
            let site = try Site(cluster)
            defer { site.stop() }
            try await site.start()
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            try await HoldfastClient.withClient(configuration: site.application, logger: logger) {
                let visitors = Visitors($0, proxyPort: site.ports[0])
                let visits = Task { await visitors.visit() }
                let events = Task { await visitors.readEvents() }
                defer { for task in [visits, events] { task.cancel() } }
                try await site.waitForProgress(of: visitors, after: "the start")
                try await site.changeKeys()
                try await site.waitForProgress(of: visitors, after: "the change of keys")
                try await site.replaceNode()
                try await site.waitForProgress(of: visitors, after: "the replacement")
                try await site.restartWithOwnCertificate()
                try await site.waitForProgress(of: visitors, after: "the restarts")
                try site.changePasswords()
                try await site.waitForProgress(of: visitors, after: "the new passwords")
                visitors.stop()
                await visits.value
                try await site.waitForFollowers(of: visitors, after: "the end")
                try await site.expectNoGap(visitors.record)
            }
        }
    }
}

/// The programs around a cluster, and the operator's procedures.
private final class Site {
    private let cluster: TestCluster
    /// The ports of nginx and of the application behind it.
    let ports: [Int]
    /// The current members.
    private var names: [String]
    private let nginx = NodeProcess()
    private let followers = (audit: NodeProcess(), backup: NodeProcess())
    private let started = ContinuousClock.now

    private static let nginxExample = URL.checkout("docs/examples/gateway/nginx.conf")

    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        ports = try TestCluster.freePorts(2)
        names = cluster.names
    }

    private func path(_ name: String) -> String { cluster.directory + "/" + name }

    private func text(_ name: String) -> String {
        (try? String(contentsOfFile: path(name), encoding: .utf8)) ?? ""
    }

    private func write(_ text: String, to name: String) throws {
        try text.write(toFile: path(name), atomically: true, encoding: .utf8)
    }

    private var config: [String] { ["--config", cluster.configurationPath] }

    @discardableResult
    private func holdfast(_ arguments: [String]) throws -> String {
        let (code, text) = try cluster.holdfast(arguments)
        try #require(code == 0, "\(arguments): \(text)")
        return text
    }

    private func repeatUntilDone(_ arguments: [String]) async throws {
        var output = (code: Int32(1), text: "")
        try await cluster.wait(or: "\(arguments): \(output.text)") {
            output = try cluster.holdfast(arguments + config)
            return output.code == 0
        }
    }

    // MARK: The programs

    /// The settings of the Swift client.
    var application: HoldfastClient.Configuration {
        let seeds = cluster.configuration.nodes.map { (host: $0.host, port: $0.clusterPort) }
        var settings = HoldfastClient.Configuration(seeds: seeds)
        settings.tls = .authority(file: path("ca.pem"))
        settings.credentials = .init(user: "shop", passwordFile: path("shop"))
        settings.deadline = .seconds(60)
        return settings
    }

    func start() async throws {
        for (user, role) in [("auditor", "operator"), ("shop", "app")] {
            try write("the first password of \(user)", to: user)
            let options = ["--role", role, "--new-password-file", path(user)]
            try holdfast(["users", "add", user] + options + config)
        }
        try write(holdfast(["certs", "ca"] + config), to: "ca.pem")
        let login = ["--user", "auditor", "--password-file", path("auditor")]
        // This follower derives the authority from the keys.
        try followers.audit.start(
            ["audit", "follow", path("audit.log")] + login + config,
            log: path("audit.err"),
            program: "holdfast"
        )
        // This one has only the authority, and its only seed will be replaced.
        let seed = ["--node", "127.0.0.1:\(try cluster.clusterPort(of: "n3"))"]
        try followers.backup.start(
            ["backup", path("copy"), "--follow", "--ca", path("ca.pem")] + seed + login,
            log: path("backup.err"),
            program: "holdfast"
        )
        try configureNginx()
        try nginx.start(
            ["-c", path("nginx.conf"), "-p", cluster.directory],
            log: path("nginx.err"),
            program: installed("nginx")
        )
        try await cluster.wait(or: text("nginx.err")) { (try? RawClient(port: ports[0])) != nil }
    }

    func stop() {
        // The master process of nginx ends its worker.
        for process in [nginx, followers.audit, followers.backup] { process.end(by: SIGTERM) }
    }

    /// Writes the example with its lines for TLS, and lets a running nginx read it.
    private func configureNginx() throws {
        let nodePorts = try names.map { try #require(cluster.grown.node(named: $0)?.httpPort) }
        var example = try String(contentsOf: Self.nginxExample, encoding: .utf8)
        for (old, new) in zip([7401, 7402, 7403, 8000, 8080], nodePorts + ports) {
            example.replace(":\(old)", with: ":\(new)")
        }
        example =
            example
            .replacing("http://holdfast", with: "https://holdfast")
            .replacing("# proxy_ssl_", with: "proxy_ssl_")
            .replacing("/etc/nginx/ca.pem", with: path("ca.pem"))
        try #require(example.contains("  proxy_ssl_verify on;"))
        let user = getuid() == 0 ? "user root;" : ""
        let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        let text = """
            daemon off; pid \(path("nginx.pid")); error_log stderr; \(user)
            events {}
            http {
                access_log off;
                \(folders.map { "\($0)_temp_path \(path($0));" }.joined())
                \(example)
                server { listen 127.0.0.1:\(ports[1]); location / { return 200; } }
            }
            """
        try write(text, to: "nginx.conf")
        nginx.signal(SIGHUP)
    }

    /// Gives all clients the authorities of the current keys, and `other`.
    private func distributeAuthorities(and other: String = "") throws {
        try write(holdfast(["certs", "ca"] + config) + other + "\n", to: "ca.pem")
        try configureNginx()
    }

    // MARK: The procedures

    /// keys.md, "Change the key of a running cluster".
    func changeKeys() async throws {
        func keys(_ verb: String, _ arguments: String...) async throws {
            try holdfast(["keys", verb, cluster.keysPath] + arguments)
            try await cluster.reload(saying: "certificates read again")
        }
        let source = try #require(cluster.configuration.atRest.source)
        let old = try source.read().active
        try await keys("new")
        try distributeAuthorities()
        try await keys("rotate")
        let new = try source.read().active
        let encryption = Encryption(cluster.configuration)
        for node in cluster.configuration.nodes {
            try await cluster.wait(or: "\(node.name) still uses the old key") {
                let info = try? await InfoReply.fetch(node, using: encryption)
                return info?["sealing_keys_in_use"] == "\(new)"
            }
        }
        try await keys("remove", "\(old)")
        try distributeAuthorities()
    }

    /// members.md: n4, with its own addresses, replaces n3.
    func replaceNode() async throws {
        let entries = text("grown.yaml").components(separatedBy: "  - name: ")
        #expect(try cluster.terminate("n3") == 0)
        try cluster.reconfigure(entries[3], entries[3] + "  - name: " + entries[4])
        try cluster.start("n4", flags: ["--join"])
        try await repeatUntilDone(["members", "replace", "--node", "n3", "--by", "n4"])
        try cluster.reconfigure("  - name: " + entries[3], "")
        names = ["n1", "n2", "n4"]
        try configureNginx()
    }

    /// certificates.md, "Use your own certificate", with the restarts of upgrade.md.
    func restartWithOwnCertificate() async throws {
        let authority = try TransportTests.writeCertificate(
            cluster.directory,
            days: 10,
            names: ["localhost"]
        )
        try distributeAuthorities(and: authority)
        let files = "certificate: own.pem, private-key: own.key"
        try cluster.reconfigure("clients: tls", "clients: tls, " + files)
        for name in names {
            try await repeatUntilDone(["can-stop", name])
            #expect(try cluster.terminate(name) == 0)
            try cluster.start(name)
            try await repeatUntilDone(["ready"])
        }
    }

    /// users.md. The change closes the users' connections.
    func changePasswords() throws {
        for user in ["auditor", "shop"] {
            try write("the second password of \(user)", to: user)
            try holdfast(["users", "password", user, "--new-password-file", path(user)] + config)
        }
    }

    // MARK: The checks

    /// Waits until nginx has served more pages, and all followers have the latest logout.
    func waitForProgress(of visitors: Visitors, after step: String) async throws {
        let before = visitors.record.served
        try await cluster.wait(or: "no page after \(step): \(text("nginx.err").suffix(999))") {
            try #require(visitors.record.faults == [], "after \(step)")
            return visitors.record.served >= before + 20
        }
        try await waitForFollowers(of: visitors, after: step)
        print("long-running programs: at work after \(step), \(ContinuousClock.now - started)")
    }

    func waitForFollowers(of visitors: Visitors, after step: String) async throws {
        let record = visitors.record
        var errors: String { "after \(step): \(text("audit.err"))\(text("backup.err"))" }
        try await cluster.wait(or: "events are missing \(errors)") {
            try #require(followers.audit.ended() == nil, "\(errors)")
            try #require(followers.backup.ended() == nil, "\(errors)")
            return Set(auditedEvents).isSuperset(of: record.acknowledged)
                && Set(visitors.record.events).isSuperset(of: record.acknowledged)
        }
    }

    func expectNoGap(_ record: Visitors.Record) async throws {
        #expect(record.faults == [])
        #expect(auditedEvents.sorted() == record.acknowledged.sorted())
        #expect(record.events.sorted() == record.acknowledged.sorted())
        let (live, report) = (
            record.logins.count - record.logouts.count, ["verify", path("copy")] + config
        )
        try await cluster.wait(or: "the backup is behind: \(text("backup.err"))") {
            try cluster.holdfast(report).text.contains(" \(live) sessions")
        }
        try holdfast(["audit", "verify", path("audit.log")])
        print(
            "long-running programs: \(record.logins.count) logins, \(record.served) pages, "
                + "\(record.unavailable) times 503"
        )
    }

    /// `KIND HANDLE` for each session event of the audit trail.
    private var auditedEvents: [String] {
        text("audit.log").components(separatedBy: "\n").compactMap { line in
            let members = try? JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any]
            guard let event = members?["event"] as? String,
                let handle = members?["handle"] as? String,
                ["session_created", "session_revoked"].contains(event)
            else { return nil }
            return "\(event.dropFirst("session_".count)) \(handle)"
        }
    }
}

extension Visitors.Record {
    fileprivate var acknowledged: [String] {
        logins.map { "created \($0)" } + logouts.map { "revoked \($0)" }
    }
}
