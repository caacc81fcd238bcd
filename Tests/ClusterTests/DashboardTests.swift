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

    @Test("shows the cluster, the text of users as text, and no false zero without a majority")
    func cluster() async throws {
        try await TestCluster.withClient { cluster, client in
            let subject = "<img src=x onerror=document.title='owned'>"
            var login = SessionOptions()
            login.agent = "<script>document.title='owned'</script>"
            _ = try await client.sessions.create(for: subject, login)
            let policy = ["policy", "set", "web", "--idle", "840", "--config"]
            try #require(try cluster.holdfast(policy + [cluster.configurationPath]).code == 0)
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
            #expect(page.contains("<title>Holdfast</title>"))
            #expect(!page.contains("<img") && !page.contains("<script>"))
            #expect(page.contains("<b>1</b><span>sessions"))

            for name in ["n1", "n3"] { try cluster.crash(name) }
            try await cluster.wait(or: page) {
                page = try Self.page("#\(path)", as: user, cluster)
                return page.contains(">Not serving: no majority") && page.contains("search failed")
            }
            #expect(page.contains("<b>unknown</b><span>sessions"), "\(page)")
            #expect(page.contains("A search changes no session") && !page.contains("0 sessions"))
        }
    }
}
