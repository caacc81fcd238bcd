// The example configurations of reverse proxies, with the real programs in front of a real cluster.

import Foundation
import HoldfastClient
import Testing

@Suite("Reverse proxies", .serialized)
struct ProxyTests {
    private static let examples = URL(fileURLWithPath: #filePath)
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
        .appendingPathComponent("docs/examples/gateway")

    /// A proxy that runs with its example configuration and the ports of the cluster.
    private struct Proxy {
        var process = NodeProcess()
        var port: Int

        /// Returns the status, and the text with the headers.
        func get(_ path: String, _ headers: [String]) throws -> (status: Int, text: String) {
            let client = try RawClient(port: port)
            let lines = ["GET \(path) HTTP/1.1", "Host: 127.0.0.1", "Connection: close"] + headers
            client.send(lines.map { $0 + "\r\n" }.joined() + "\r\n")
            let text = client.all()
            return (text.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0, text)
        }
    }

    private static func example(_ name: String, _ cluster: TestCluster, _ ports: [Int]) throws
        -> String
    {
        var text = try String(
            contentsOf: examples.appendingPathComponent(name),
            encoding: .utf8
        )
        for (number, node) in cluster.names.enumerated() {
            text = text.replacing(":740\(number + 1)", with: ":\(try cluster.httpPort(of: node))")
        }
        return text.replacing(":8000", with: ":\(ports[0])").replacing(
            ":8080",
            with: ":\(ports[1])"
        )
    }

    /// Starts nginx, which is also the application: it replies with the subject of the session.
    private static func nginx(_ cluster: TestCluster) throws -> Proxy {
        let ports = try TestCluster.freePorts(2)
        let directory = cluster.directory
        let text = """
            daemon off; master_process off; pid \(directory)/nginx.pid; error_log stderr;
            events {}
            http {
                access_log off;
                client_body_temp_path \(directory)/body; proxy_temp_path \(directory)/proxy;
                fastcgi_temp_path \(directory)/f; uwsgi_temp_path \(directory)/u;
                scgi_temp_path \(directory)/s;
                \(try example("nginx.conf", cluster, ports))
                server {
                    listen 127.0.0.1:\(ports[1]);
                    location / { return 200 "application of $http_x_session_subject\\n"; }
                }
            }
            """
        let path = directory + "/nginx.conf"
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        return try start("/usr/sbin/nginx", ["-c", path, "-p", directory], cluster, ports[0])
    }

    private static func caddy(_ cluster: TestCluster) throws -> Proxy {
        let ports = try TestCluster.freePorts(2)
        let text = """
            {
                admin off
            }
            \(try example("Caddyfile", cluster, ports))
            http://127.0.0.1:\(ports[1]) {
                respond "application of {http.request.header.X-Session-Subject}
            "
            }
            """
        let path = cluster.directory + "/Caddyfile"
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        let arguments = ["run", "--config", path, "--adapter", "caddyfile"]
        return try start("/usr/bin/caddy", arguments, cluster, ports[0])
    }

    private static func start(
        _ program: String,
        _ arguments: [String],
        _ cluster: TestCluster,
        _ port: Int
    ) throws -> Proxy {
        let proxy = Proxy(port: port)
        try proxy.process.start(
            arguments,
            log: cluster.directory + "/proxy.log",
            program: program,
            environment: ["HOME": cluster.directory]
        )
        return proxy
    }

    @Test("nginx admits users who are logged in, and nobody else")
    func nginx() async throws {
        try await check(start: Self.nginx, noSubject: "-")
    }

    @Test("Caddy does the same")
    func caddy() async throws {
        try await check(start: Self.caddy, noSubject: "")
    }

    private func check(
        start: (TestCluster) throws -> Proxy,
        noSubject: String
    ) async throws {
        let settings = ["gateway: {trusted-proxies: [127.0.0.1]}"]
        try await TestCluster.withClient(settings: settings) { cluster, client in
            let proxy = try start(cluster)
            defer { proxy.process.end(by: SIGKILL) }
            // On a busy machine, any check can time out with 503.
            func verdict(_ headers: [String]) async throws -> (status: Int, text: String) {
                var reply = (status: 0, text: "")
                try await cluster.wait {
                    reply = try proxy.get("/", headers)
                    return reply.status != 503
                }
                return reply
            }
            let login = try await client.sessions.create(for: "ann lee")
            let cookie = "Cookie: theme=dark; __Host-session=\(login.token.rawValue)"
            let log = cluster.directory + "/proxy.log"
            try await cluster.wait(or: try String(contentsOfFile: log, encoding: .utf8)) {
                (try? proxy.get("/", [cookie]).status) == 200
            }
            let forged = "X-Session-Subject: root"
            for headers in [[cookie], [cookie, forged]] {
                #expect(try await verdict(headers).text.hasSuffix("application of ann%20lee\n"))
            }
            let loginPage = try proxy.get("/login", [forged]).text
            #expect(loginPage.hasSuffix("application of \(noSubject)\n"))
            for headers in [[], [forged], ["Cookie: __Host-session=\(login.token.rawValue)x"]] {
                #expect(try await verdict(headers).status == 302)
            }
            // The proxy can ask any node, but that node needs a quorum.
            try cluster.crash("n1")
            #expect(try await verdict([cookie]).status == 200)
            _ = try await client.sessions.revoke(login.token)
            #expect(try await verdict([cookie]).status == 302)
            let other = try await client.sessions.create(for: "bob")
            let second = "Cookie: __Host-session=\(other.token.rawValue)"
            #expect(try await verdict([second]).status == 200)
            try cluster.crash("n2")
            // It must not redirect to the login: that would log everybody out.
            try await cluster.wait { try proxy.get("/", [second]).status == 503 }
            for _ in 0..<5 { #expect(try proxy.get("/", [second]).status == 503) }
            // The same holds if the last node is too slow for the proxy, or gone.
            try cluster.freeze("n3")
            #expect(try proxy.get("/", [second]).status == 503)
            try cluster.crash("n3")
            #expect(try proxy.get("/", [second]).status == 503)
        }
    }
}
