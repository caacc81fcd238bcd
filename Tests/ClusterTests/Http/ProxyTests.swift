// The example configurations of reverse proxies, with the real programs in front of a real cluster.

import Foundation
import HoldfastClient
import TestConditions
import Testing

@Suite("Reverse proxies", .realTime, .serialized, .needs("python3"))
struct ProxyTests {
    /// Our four headers in every spelling that some application takes for them.
    private static let forgeries = "-_.!#$%&'*+^`|~".map { first in
        "-_.!#$%&'*+^`|~".flatMap { second in
            ["Subject", "handle", "LEVEL", "Places"].map { "X\(first)session\(second)\($0): 3" }
        }
    }

    /// Turns on the lines of an example that are meant for `rotate: on`.
    private static func rotating(_ example: String) -> String {
        example.replacing("# add_header", with: "add_header")
            .replacing("# addAuthCookies", with: "addAuthCookies")
    }

    @Test(
        "nginx and Caddy admit users who are logged in, and nobody else",
        .needs("nginx"),
        .needs("caddy")
    )
    func nginxAndCaddy() async throws {
        try await check(
            loginStatus: 302,
            [
                { try Proxy.nginx($0, before: $1, edit: Self.rotating) }, Proxy.caddy,
            ]
        )
    }

    @Test("Traefik does the same", .needs("traefik"))
    func traefik() async throws {
        try await check(
            loginStatus: 401,
            [{ try Proxy.traefik($0, before: $1, edit: Self.rotating) }]
        )
    }

    private func check(
        loginStatus: Int,
        _ starts: [(TestCluster, Proxy) throws -> Proxy]
    ) async throws {
        let settings = [
            "gateway: {trusted-proxies: [127.0.0.1], rotate: on}", "transport: {peers: tls}",
        ]
        try await TestCluster.withClient(settings: settings) { cluster, client in
            let application = try Proxy.application(cluster)
            var proxies: [Proxy] = []
            defer { for proxy in proxies + [application] { proxy.process.end(by: SIGKILL) } }
            for start in starts { proxies.append(try start(cluster, application)) }
            let site = Site(cluster: cluster, client: client, loginStatus: loginStatus)
            for proxy in proxies { try await site.checkIdentities(proxy) }
            // The example for Caddy does not pass new ids on.
            try await site.checkNewID(proxies[0])
            try await site.checkFailures(proxies)
        }
    }

    private struct Site {
        let cluster: TestCluster
        let client: HoldfastClient
        /// The status with which the proxies ask for a login.
        let loginStatus: Int

        func logIn(level: Int = 1, policy: String? = nil) async throws -> (Session, cookie: String)
        {
            var options = SessionOptions()
            options.assurance = level
            options.policy = policy
            let login = try await client.sessions.create(for: "ann lee", options)
            return (login, "Cookie: theme=dark; __Host-session=\(login.token.rawValue)")
        }

        /// Returns the first reply that is no server error: on a busy machine any check can time
        /// out.
        func verdict(
            _ proxy: Proxy,
            _ path: String,
            _ headers: [String]
        ) async throws -> (status: Int, text: String) {
            var reply = (status: 0, text: "")
            try await cluster.wait(or: try String(contentsOfFile: proxy.log, encoding: .utf8)) {
                reply = (try? proxy.get(path, headers)) ?? (0, "")
                // Traefik replies 404 until it has read its routes.
                return 200..<500 ~= reply.status && reply.status != 404
            }
            return reply
        }

        func checkIdentities(_ proxy: Proxy) async throws {
            let name = Comment(rawValue: proxy.name)
            let (login, cookie) = try await logIn()
            let page = "page of - ann%20lee \(login.token.rawValue.prefix { $0 != "." }) 1"
            for forged in forgeries {
                #expect(try await verdict(proxy, "/", [cookie] + forged).text.hasSuffix(page), name)
                #expect(try await verdict(proxy, "/login", forged).text.hasSuffix("- - - -"), name)
            }
            let dropping = "Connection: close, X-Session-Subject, X-Session-Level"
            #expect(try await verdict(proxy, "/", [cookie, dropping]).text.hasSuffix(page), name)
            for headers in [[], forgeries[0], [cookie + "x"]] {
                for path in ["/", "/admin"] {
                    #expect(try await verdict(proxy, path, headers).status == loginStatus, name)
                }
            }
            // The application gets the path as it is, so it must not pass for another page.
            for path in ["/admin/../login", "/admin/%2E%2e%2flogin"] where proxy.name != "Traefik" {
                #expect(try await verdict(proxy, path, []).status != 200, name)
            }
            // Only the proxy's configuration chooses the level.
            #expect(try await verdict(proxy, "/?aal=2", [cookie]).status == 200, name)
            #expect(try await verdict(proxy, "/admin?aal=0", [cookie]).status == 403, name)
            let strong = try await logIn(level: 2).cookie
            #expect(try await verdict(proxy, "/admin", [strong]).text.hasSuffix(" 2"), name)
            let bearer = "Authorization: Bearer \(login.token.rawValue)"
            #expect(try await verdict(proxy, "/", [bearer]).text.hasSuffix(page), name)
            #expect(try await verdict(proxy, "/admin", [bearer]).status == 403, name)
            let refused = try await verdict(proxy, "/", [bearer + "x"])
            #expect(
                refused.status == 401 && refused.text.contains(#"error="invalid_token""#),
                "\(proxy.name): \(refused)"
            )
        }

        func checkNewID(_ proxy: Proxy) async throws {
            let policy = ["policy", "set", "quick", "--rotate", "1"]
            #expect(
                try cluster.holdfast(policy + ["--config", cluster.configurationPath]).code == 0
            )
            let cookie = try await logIn(policy: "quick").cookie
            var text = ""
            try await cluster.wait {
                text = try await verdict(proxy, "/style.css", [cookie]).text
                return text.contains("Set-Cookie: __Host-session=")
            }
            #expect(text.contains("\r\nCache-Control: private"), "\(text)")
            #expect(!text.contains("Max-Age"), "\(text)")
            let (login, remembered) = try await logIn(policy: "quick")
            let node = try RawClient(port: cluster.port(of: "n1"))
            node.send(command: ["SESSION", "SET", login.token.rawValue, "remember-me", "1"])
            #expect(node.line() == ":2")
            try await cluster.wait {
                text = try await verdict(proxy, "/", [remembered]).text
                return text.contains("Set-Cookie: __Host-session=")
            }
            #expect(text.contains("; Max-Age=43"), "\(text)")
        }

        func checkFailures(_ proxies: [Proxy]) async throws {
            let (login, cookie) = try await logIn()
            let other = try await logIn().cookie
            // A proxy can ask any node, but that node needs a quorum.
            try cluster.crash("n1")
            for proxy in proxies { #expect(try await verdict(proxy, "/", [cookie]).status == 200) }
            _ = try await client.sessions.revoke(login.token)
            for proxy in proxies {
                #expect(try await verdict(proxy, "/", [cookie]).status == loginStatus)
            }
            // Without a quorum it must not ask for a login: that would log everybody out. The same
            // holds if the last node is too slow for the proxy, or gone.
            func expectOutage(_ cause: String) throws {
                for proxy in proxies {
                    let reply = try proxy.get("/", [other])
                    #expect(
                        [502, 503, 504].contains(reply.status),
                        "\(proxy.name), \(cause): \(reply.text)"
                    )
                }
            }
            try cluster.crash("n2")
            try expectOutage("no quorum")
            try cluster.freeze("n3")
            try expectOutage("last node frozen")
            try cluster.crash("n3")
            try expectOutage("no node")
        }
    }
}
