// The dashboard in a real browser.

import Foundation
import HoldfastClient
import Testing

@Suite("The dashboard", .serialized)
struct DashboardTests {
    /// Returns the page as it is after some seconds.
    private static func page(_ path: String, as user: String, _ cluster: TestCluster) throws
        -> String
    {
        let browser = NodeProcess()
        let output = cluster.directory + "/page-\(UUID().uuidString).html"
        let port = try cluster.httpPort(of: "n2")
        try browser.start(
            [
                "--kill-after=5", "60", "/usr/bin/chromium", "--headless=new", "--no-sandbox",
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
            let policy = ["policy", "set", "web", "--idle", "840", "--places", "--config"]
            try #require(try cluster.holdfast(policy + [cluster.configurationPath]).code == 0)
            try await Self.expectErasure(cluster, client)
            try await Self.steal(from: subject, at: "<img src=y>", cluster)
            let options = ["--role", "operator", "--json", "--config", cluster.configurationPath]
            let added = try cluster.holdfast(["users", "add", "ops"] + options)
            let answer = try JSONDecoder()
                .decode([String: String].self, from: Data(added.text.utf8))
            let user = "ops:\(try #require(answer["password"]))"
            let path = try #require(
                subject.addingPercentEncoding(withAllowedCharacters: .alphanumerics)
            )
            var page = ""
            // A node may not know the user yet.
            try await cluster.wait(or: page) {
                page = try Self.page("#\(path)", as: user, cluster)
                return ["Serving; it survives one failure", "1 session of", "user-added", "14 min"]
                    .allSatisfy { page.contains(">\($0)") }
            }
            for name in cluster.names { #expect(page.contains("<td>\(name)</td>")) }
            #expect(page.contains("1 session of &lt;img src=x"), "\(page)")
            #expect(page.contains("&lt;script&gt;document"))
            for part in ["Two places", "History</button>", "History of &lt;img", "two-places<"] {
                #expect(page.contains(">\(part)"), "\(part)")
            }
            #expect(page.contains(#""Last place"><div>&lt;img src=y"#), "\(page)")
            #expect(page.contains("<title>Holdfast</title>"))
            #expect(!page.contains("<img") && !page.contains("<script>"))
            #expect(page.contains("<b>1</b><span>sessions"))

            for name in ["n1", "n3"] { try cluster.crash(name) }
            try await cluster.wait(or: page) {
                page = try Self.page("#\(path)", as: user, cluster)
                return page.contains(">Not serving: no majority") && page.contains("search failed")
            }
            #expect(page.contains("<b>unknown</b><span>sessions"), "\(page)")
            #expect(page.contains(">May be outdated") && page.contains(">Two places"), "\(page)")
            #expect(page.contains("A search changes no session") && !page.contains("0 sessions"))
        }
    }
}
