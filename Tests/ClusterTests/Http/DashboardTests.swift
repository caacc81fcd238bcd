// The dashboard in a real browser.

import Foundation
import HoldfastClient
import TestConditions
import TestKit
import Testing

@Suite("The dashboard", .realTime, .serialized, .needs("chromium"), .needs("python3"))
struct DashboardTests {
    /// Returns the document as it is after some seconds. It contains the hidden pages too.
    private static func page(_ path: String, as user: String, _ cluster: TestCluster) throws
        -> String
    {
        let browser = NodeProcess()
        let output = cluster.directory + "/page-\(UUID().uuidString).html"
        let port = try cluster.httpPort(of: "n2")
        try browser.start(
            [
                "--kill-after=5", "60", installed("chromium"), "--headless=new", "--no-sandbox",
                "--disable-gpu", "--virtual-time-budget=6000",
                "--user-data-dir=\(cluster.directory)/browser", "--dump-dom",
                "http://\(user)@127.0.0.1:\(port)/\(path)",
            ],
            log: output,
            program: "/usr/bin/timeout"
        )
        _ = browser.wait()
        return try String(contentsOfFile: output, encoding: .utf8)
    }

    /// Runs `holdfast` on the cluster, and requires success. Returns its output.
    @discardableResult
    private static func run(_ arguments: [String], _ cluster: TestCluster) throws -> String {
        let result = try cluster.holdfast(arguments + ["--config", cluster.configurationPath])
        try #require(result.code == 0, "\(result.text)")
        return result.text
    }

    /// Adds an operator. Returns its name and password, as an address has them.
    private static func addOperator(_ cluster: TestCluster) throws -> String {
        let added = try run(["users", "add", "ops", "--role", "operator", "--json"], cluster)
        let answer = try JSONDecoder().decode([String: String].self, from: Data(added.utf8))
        return "ops:\(try #require(answer["password"]))"
    }

    /// Returns the names of the pages that are not hidden.
    private static func visiblePages(_ document: String) -> [String] {
        ["overview", "nodes", "applications", "sessions", "suspicious", "events"]
            .filter { document.contains("<div id=\"page-\($0)\">") }
    }

    /// Puts n1 and n3 into one zone, and n2 into another. Only n2, which serves the page, reloads.
    private static func addZones(_ cluster: TestCluster) throws {
        for (name, zone) in ["n1": "east", "n2": "west", "n3": "east"] {
            try cluster.reconfigure("name: \(name)\n", "name: \(name)\n    zone: \(zone)\n")
        }
        try cluster.signal("n2", SIGHUP)
    }

    /// Creates a session, and uses it from two places until the dashboard's events name them.
    private static func steal(from subject: String, at place: String, _ cluster: TestCluster)
        async throws
    {
        var login = SessionOptions()
        login.agent = "<script>document.title='owned'</script>"
        login.policy = "web"
        try await cluster.withClient { [login] client in
            let id = try await client.sessions.create(for: subject, login).token.rawValue
            try await cluster.wait {
                for place in ["DE", place, "DE", place] {
                    let holder = try RawClient(port: cluster.port(of: "n1"))
                    holder.send(command: ["SESSION", "VALIDATE", id, "PLACE", place])
                    _ = holder.line()
                }
                let events = try HttpTests.events(cluster)
                return events.contains("two-places") && events.contains(place)
            }
        }
    }

    private static func expectErasure(_ cluster: TestCluster, _ client: HoldfastClient) async throws
    {
        try await steal(from: "ann", at: "Atlantis", cluster)
        _ = try await client.sessions.forget("ann")
        let events = try HttpTests.events(cluster)
        #expect(events.contains(#""suspicious":[]"#) && !events.contains("Atlantis"), "\(events)")
        var metrics = ""
        try await cluster.wait(or: metrics) {
            metrics = try HttpTests.get("/metrics", cluster).text
            return ["moved": 1, "two-places": 1, "new-device": 0, "forgotten": 1].allSatisfy {
                metrics.contains("holdfast_session_events_total{event=\"\($0)\"} \($1)\n")
            }
        }
    }

    @Test("shows the cluster, the text of users as text, and no false zero without a majority")
    func cluster() async throws {
        try await TestCluster.withClient { cluster, client in
            let subject = "<img src=x onerror=document.title='owned'>"
            try Self.run(["policy", "set", "web", "--idle", "840", "--places"], cluster)
            try await Self.expectErasure(cluster, client)
            try await Self.steal(from: subject, at: "<img src=y>", cluster)
            let user = try Self.addOperator(cluster)
            try Self.addZones(cluster)
            let path = try #require(
                subject.addingPercentEncoding(withAllowedCharacters: .alphanumerics)
            )
            var page = ""
            // A node may not know the user yet.
            try await cluster.wait(or: page) {
                page = try Self.page("#/sessions/default/\(path)", as: user, cluster)
                return ["Serving; it survives one failure", "1 session of", "user-added", "14 min"]
                    .allSatisfy { page.contains(">\($0)") } && page.contains("<b>Zone east</b>")
            }
            for name in cluster.names { #expect(page.contains("<td>\(name)</td>")) }
            #expect(page.contains("1 session of &lt;img src=x"), "\(page)")
            #expect(page.contains("&lt;script&gt;document"))
            for part in ["Two places", "History</button>", "History of &lt;img", "two-places<"] {
                #expect(page.contains(">\(part)"), "\(part)")
            }
            #expect(page.contains("In two places</div>&lt;img src=y"), "\(page)")
            #expect(page.contains("<title>Sessions – Holdfast</title>"))
            #expect(Self.visiblePages(page) == ["sessions"])
            #expect(page.contains(">none</b><span>last backup") && !page.contains("in default"))
            #expect(!page.contains("<img") && !page.contains("<script>"))
            #expect(page.contains("<b>1</b><span>sessions"))

            for name in ["n1", "n3"] { try cluster.crash(name) }
            try await cluster.wait(or: page) {
                page = try Self.page("#/sessions/default/\(path)", as: user, cluster)
                return page.contains(">Not serving: no majority") && page.contains("search failed")
            }
            #expect(page.contains("<b>unknown</b><span>sessions"), "\(page)")
            #expect(page.contains("<b>unknown</b><span>keys"), "\(page)")
            #expect(page.contains("<li>Zone east does not answer: n1, n3</li>"), "\(page)")
            #expect(!page.contains("<li>n1: "))
            #expect(page.contains(">! n2<") && page.contains(">✕ n1<"))
            #expect(page.contains(">May be outdated") && page.contains(">Two places"), "\(page)")
            #expect(page.contains("A search changes no session") && !page.contains("0 sessions"))
        }
    }

    @Test("has short pages, draws no redirect as an error, and ends sessions in one application")
    func pages() async throws {
        try await TestCluster.with { cluster in
            let script = URL.checkout("Tests/EndToEnd/dashboard/main.py")
            let ports = try [
                cluster.httpPort(of: "n2"), cluster.port(of: "n2"), cluster.clusterPort(of: "n2"),
            ]
            let result = try cluster.holdfast(
                ["--kill-after=5", "240", "python3", script.path] + ports.map { "\($0)" },
                program: "/usr/bin/timeout",
                environment: ["PYTHONPATH": URL.checkout("scripts").path]
            )
            #expect(result.code == 0, "\(result.text)")
        }
    }
}
