// Runs a real reverse proxy with its example configuration in front of a cluster.

import Foundation
import TestConditions
import TestKit
import Testing

struct Proxy {
    let name: String
    let port: Int
    let log: String
    /// The caller must end it.
    let process = NodeProcess()

    /// Returns the status, and the text with the headers.
    func get(_ path: String, _ headers: [String]) throws -> (status: Int, text: String) {
        // Traefik waits ten seconds for a frozen node, and may try three.
        let client = try RawClient(port: port, seconds: 45)
        let lines = ["GET \(path) HTTP/1.0", "Host: 127.0.0.1"] + headers
        client.send(lines.map { $0 + "\r\n" }.joined() + "\r\n")
        let text = client.all()
        return (text.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0, text)
    }

    /// Starts an application that replies with the places, subject, handle and level that it got.
    /// Like CGI, it takes every sign in the name of a header for an underscore. Caches may store
    /// its replies.
    static func application(_ cluster: TestCluster) throws -> Proxy {
        let application = try Proxy("application", cluster)
        let program = """
            import http.server, re
            class Page(http.server.BaseHTTPRequestHandler):
                def do_GET(self):
                    seen = [(re.sub("[^A-Z]", "_", n.upper()), v) for n, v in self.headers.items()]
                    names = ["X_SESSION_" + n for n in ("PLACES", "SUBJECT", "HANDLE", "LEVEL")]
                    values = [",".join(v for n, v in seen if n == name) or "-" for name in names]
                    self.send_response(200)
                    self.send_header("Cache-Control", "public, max-age=60")
                    self.end_headers()
                    self.wfile.write(("page of " + " ".join(values)).encode())
            address = ("127.0.0.1", \(application.port))
            http.server.ThreadingHTTPServer(address, Page).serve_forever()
            """
        return try application.start("/usr/bin/env", ["python3", "-c", program], cluster)
    }

    /// Starts nginx. `edit` changes the example.
    static func nginx(
        _ cluster: TestCluster,
        before application: Proxy,
        edit: (String) -> String = { $0 }
    ) throws -> Proxy {
        let proxy = try Proxy("nginx", cluster)
        let directory = cluster.directory
        let text = """
            daemon off; master_process off; pid \(directory)/nginx.pid; error_log stderr;
            events {}
            http {
                access_log off;
                client_body_temp_path \(directory)/body; proxy_temp_path \(directory)/proxy;
                fastcgi_temp_path \(directory)/f; uwsgi_temp_path \(directory)/u;
                scgi_temp_path \(directory)/s;
                \(edit(try proxy.example("nginx.conf", cluster, application)))
            }
            """
        let path = try write(text, to: directory + "/nginx.conf")
        return try proxy.start(installed("nginx"), ["-c", path, "-p", directory], cluster)
    }

    static func caddy(_ cluster: TestCluster, before application: Proxy) throws -> Proxy {
        let proxy = try Proxy("Caddy", cluster)
        let text =
            "{\nadmin off\ndefault_bind 127.0.0.1\n}\n"
            + (try proxy.example("Caddyfile", cluster, application))
        let path = try write(text, to: cluster.directory + "/Caddyfile")
        let arguments = ["run", "--config", path, "--adapter", "caddyfile"]
        return try proxy.start(installed("caddy"), arguments, cluster)
    }

    /// Starts Traefik as its own balancer. The nodes must accept TLS. `edit` changes the example.
    static func traefik(
        _ cluster: TestCluster,
        before application: Proxy,
        edit: (String) -> String
    ) throws -> Proxy {
        let proxy = try Proxy("Traefik", cluster)
        let balancer = "127.0.0.1:\(try TestCluster.freePorts(1)[0])"
        let directory = cluster.directory + "/traefik"
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
        let authority = try write(
            try cluster.holdfast(["certs", "ca", "--config", cluster.configurationPath]).text,
            to: directory + "/ca.pem"
        )
        for name in ["traefik.yml", "traefik-balancer.yml"] {
            let text = try proxy.example(name, cluster, application)
                .replacing(/https:\/\/localhost:\d+/, with: "http://\(balancer)")
                .replacing("ca.pem", with: authority)
            _ = try write(edit(text), to: directory + "/" + name)
        }
        let routers = [
            ("/", "holdfast, private"), ("/admin", "holdfast-aal2, private"),
            ("/login", "no-session"),
        ].enumerated().map { number, route in
            "r\(number): {rule: 'PathPrefix(`\(route.0)`)', middlewares: [\(route.1)], "
                + "entryPoints: [web], service: app}"
        }
        let site = """
            http:
              routers: {\(routers.joined(separator: ", "))}
              services:
                app: {loadBalancer: {servers: [url: "http://127.0.0.1:\(application.port)"]}}
            """
        _ = try write(site, to: directory + "/site.yml")
        let arguments = [
            "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
            "--entryPoints.web.address=127.0.0.1:\(proxy.port)",
            "--entryPoints.holdfast.address=\(balancer)",
            "--entryPoints.holdfast.forwardedHeaders.trustedIPs=127.0.0.1",
            "--providers.file.directory=\(directory)",
        ]
        return try proxy.start(installed("traefik"), arguments, cluster)
    }

    /// Starts haproxy in front of the standalone ports.
    static func haproxy(_ cluster: TestCluster) throws -> Proxy {
        let proxy = try Proxy("haproxy", cluster)
        let url = URL.checkout("Tests/EndToEnd/proxy/haproxy.cfg")
        var text = try String(contentsOf: url, encoding: .utf8).replacing(
            ":6379",
            with: ":\(proxy.port)"
        )
        for (number, node) in cluster.names.enumerated() {
            let ports = try ":\(cluster.port(of: node)) port \(cluster.httpPort(of: node))"
            text = text.replacing(":720\(number + 1) port 740\(number + 1)", with: ports)
        }
        let path = try write(text, to: cluster.directory + "/haproxy.cfg")
        return try proxy.start(installed("haproxy"), ["-db", "-f", path], cluster)
    }

    private init(_ name: String, _ cluster: TestCluster) throws {
        self.name = name
        port = try TestCluster.freePorts(1)[0]
        log = cluster.directory + "/\(name).log"
    }

    /// Returns an example with the ports of this test.
    private func example(_ file: String, _ cluster: TestCluster, _ application: Proxy) throws
        -> String
    {
        let url = URL.checkout("docs/examples/gateway/" + file)
        var text = try String(contentsOf: url, encoding: .utf8)
        for (number, node) in cluster.names.enumerated() {
            text = text.replacing(":740\(number + 1)", with: ":\(try cluster.httpPort(of: node))")
        }
        return text.replacing(":8000", with: ":\(port)")
            .replacing(":8080", with: ":\(application.port)")
    }

    private static func write(_ text: String, to path: String) throws -> String {
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        return path
    }

    private func start(_ program: String, _ arguments: [String], _ cluster: TestCluster) throws
        -> Proxy
    {
        try process.start(
            arguments,
            log: log,
            program: program,
            environment: ["HOME": cluster.directory]
        )
        return self
    }
}
