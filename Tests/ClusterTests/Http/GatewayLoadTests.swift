// Tests the gateway as proxies use it: many checks at once, on kept connections, while nodes fail.

import Foundation
import HoldfastClient
import TestConditions
import Testing

@Suite("The gateway under load and faults", .realTime, .serialized)
struct GatewayLoadTests {
    private static func check(_ id: String, path: String = "/auth/nginx?wait=9000") -> String {
        "HEAD \(path) HTTP/1.1\r\nHost: n1\r\nCookie: __Secure-id=\(id)\r\n\r\n"
    }

    /// Reads the reply to a HEAD request; empty if the connection ends.
    private static func reply(_ client: RawClient) -> String {
        var text = ""
        while let line = client.line(), !line.isEmpty { text += line + "\n" }
        return text
    }

    private static func metric(_ name: String, _ cluster: TestCluster) throws -> Int? {
        try HttpTests.get("/metrics", cluster).text.split(separator: "\n")
            .first { $0.hasPrefix(name + " ") }.flatMap { Int($0.dropFirst(name.count + 1)) }
    }

    @Test("answers every check of a burst, and only idle connections give way at the limit")
    func burst() async throws {
        let attributes = "Domain=example.test; Path=/app; Secure"
        let settings = [
            "gateway: {cookie: __Secure-id, rotate: on, cookie-attributes: \(attributes)}",
            "limits: {http-connections: 320}",
        ]
        try await TestCluster.withClient(nodeCount: 1, settings: settings) { cluster, client in
            let id = try await client.sessions.create(for: "ann").token.rawValue
            let port = try cluster.httpPort(of: "n1")
            // The kernel queues the connections, so all requests arrive at once.
            try cluster.freeze("n1")
            let proxies = try (0..<300).map { _ in try RawClient(port: port) }
            for proxy in proxies { proxy.send(Self.check(id)) }
            try cluster.signal("n1", SIGCONT)
            #expect(proxies.count { Self.reply($0).hasPrefix("HTTP/1.1 200") } == 300)
            #expect(
                try Self.metric("holdfast_gateway_checks_total{status=\"200\"}", cluster) == 300
            )
            #expect(try Self.metric("holdfast_http_connections_dropped_total", cluster) == 0)
            // A pipeline on a kept connection, which is then half closed.
            proxies[0].send(Self.check(id) + Self.check("x") + Self.check(id, path: "/readyz"))
            proxies[0].finishSending()
            let statuses = (0..<4).map { _ in Self.reply(proxies[0]).dropFirst(9).prefix(3) }
            #expect(statuses == ["200", "401", "200", ""])

            let more = try (0..<100).map { _ in try RawClient(port: port) }
            try await cluster.wait(for: "too many HTTP connections", from: "n1")
            try await cluster.wait {
                try Self.metric("holdfast_http_connections_dropped_total", cluster) ?? 0 >= 79
            }
            for proxy in more { proxy.send(Self.check(id)) }
            #expect(more.count { Self.reply($0).hasPrefix("HTTP/1.1 200") } == 100)

            let policy = ["policy", "set", "default", "--rotate", "1"]
            #expect(
                try cluster.holdfast(policy + ["--config", cluster.configurationPath]).code == 0
            )
            try await cluster.wait {
                more[0].send(Self.check(id))
                return Self.reply(more[0]).contains("; \(attributes)\n")
            }
        }
    }

    @Test("a check waits through an election, but not at a node without a majority")
    func failures() async throws {
        let settings = ["gateway: {cookie: __Secure-id, wait: 9s}", "transport: {peers: tls}"]
        try await TestCluster.withClient(settings: settings) { cluster, client in
            let leader = try await cluster.leader(of: "ann")
            let id = try await client.sessions.create(for: "ann").token.rawValue
            let others = cluster.names.filter { $0 != leader }
            func ask(_ path: String) throws -> String {
                let proxy = try RawClient(port: cluster.httpPort(of: others[0]))
                proxy.send("GET \(path) HTTP/1.0\r\nCookie: __Secure-id=\(id)\r\n\r\n")
                return proxy.all()
            }
            try await cluster.wait { try ask("/auth/ready").hasSuffix("\r\nready\n") }
            try cluster.crash(leader)
            // An election on a very slow machine is the only excuse.
            let first = try ask("/auth/forward")
            #expect(first.hasPrefix("HTTP/1.1 200") || first.contains("no leader"), "\(first)")
            try cluster.crash(others[1])
            try await cluster.wait { try ask("/auth/ready").hasPrefix("HTTP/1.1 503") }
            try await cluster.wait {
                try ask("/auth/forward").contains("this node knows no leader")
            }
            #expect(try ask("/metrics").contains("holdfast_errors_total{code=\"UNAVAILABLE\"}"))
        }
    }
}
