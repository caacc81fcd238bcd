// Tests the HTTP port of a real cluster: it answers whatever else fails, and shows only what the
// client may see.

import Foundation
import HoldfastClient
import TestConditions
import Testing

@Suite("The HTTP port", .realTime, .serialized)
struct HttpTests {
    struct Reply {
        var status: Int
        var text: String
    }

    /// Sends one request on a new connection; `text` contains the headers too.
    static func send(
        _ request: String,
        to name: String,
        _ cluster: TestCluster
    ) throws -> Reply {
        let client = try RawClient(port: cluster.httpPort(of: name))
        client.send(request)
        let text = client.all()
        let status = text.split(separator: " ").dropFirst().first.flatMap { Int($0) }
        return Reply(status: status ?? 0, text: text)
    }

    static func get(
        _ path: String,
        _ cluster: TestCluster,
        headers: [String] = []
    ) throws -> Reply {
        let lines = ["GET \(path) HTTP/1.1", "Host: a", "Connection: close"] + headers
        return try send(lines.map { $0 + "\r\n" }.joined() + "\r\n", to: "n1", cluster)
    }

    /// Returns the dashboard's events. Without users, a node shows them only under its own address.
    static func events(at name: String = "n1", _ cluster: TestCluster) throws -> String {
        let headers = "Host: 127.0.0.1\r\nConnection: close\r\n\r\n"
        return try send("GET /dashboard/events HTTP/1.1\r\n" + headers, to: name, cluster).text
    }

    /// Sends a request as the dashboard does.
    private static func post(_ path: String, _ body: String, _ cluster: TestCluster) throws -> Reply
    {
        let lines = [
            "POST \(path) HTTP/1.1", "Host: 127.0.0.1", "Connection: close",
            "X-Holdfast: dashboard", "Content-Length: \(body.utf8.count)",
        ]
        return try send(lines.map { $0 + "\r\n" }.joined() + "\r\n" + body, to: "n1", cluster)
    }

    private static func basic(_ name: String, _ password: String) -> String {
        "Authorization: Basic " + Data("\(name):\(password)".utf8).base64EncodedString()
    }

    @Test("reports whether the node is alive and ready, also without a quorum")
    func health() async throws {
        try await TestCluster.with { cluster in
            try await cluster.wait { try Self.get("/readyz", cluster).status == 200 }
            #expect(try Self.get("/livez", cluster).status == 200)
            for name in ["n2", "n3"] { try cluster.crash(name) }
            try await cluster.wait {
                let reply = try Self.get("/readyz", cluster)
                return reply.status == 503 && reply.text.contains("no leader in groups")
            }
            #expect(try Self.get("/livez", cluster).status == 200)
            try await cluster.wait {
                let metrics = try Self.get("/metrics", cluster)
                return metrics.text.contains("holdfast_group_has_leader{group=\"0\"} 0")
            }
            #expect(try Self.get("/cluster", cluster).text.contains("\"name\":\"n2\""))
            for name in ["n2", "n3"] { try cluster.start(name) }
            try await cluster.wait { try Self.get("/readyz", cluster).status == 200 }
            let canStop = ["can-stop", "n1", "--config", cluster.configurationPath]
            try await cluster.wait { try cluster.holdfast(canStop).code == 0 }
            // With this configuration, all nodes belong to another cluster.
            try cluster.reconfigure("cluster-id: 1", "cluster-id: 9")
            let (code, text) = try cluster.holdfast(canStop)
            #expect(code == 1 && text.contains("no leader answers"), "\(text)")
        }
    }

    @Test("shows the cluster to its users, by their roles")
    func users() async throws {
        try await TestCluster.with { cluster in
            func add(_ role: String) throws -> String {
                let options = ["--role", role, "--json", "--config", cluster.configurationPath]
                let added = try cluster.holdfast(["users", "add", role] + options)
                let answer = try JSONDecoder()
                    .decode([String: String].self, from: Data(added.text.utf8))
                return try #require(answer["password"])
            }
            #expect(try Self.get("/status", cluster).status == 200)
            let monitor = Self.basic("monitor", try add("monitor"))
            let check = Self.basic("check", try add("check"))
            try await cluster.wait { try Self.get("/status", cluster).status == 401 }
            try await cluster.wait {
                try Self.get("/metrics", cluster, headers: [monitor]).status == 200
            }
            try await cluster.wait {
                try Self.get("/status", cluster, headers: [check]).status == 403
            }
            let parts = ["viewer", "history", "policies", "events"].map { "/dashboard/\($0)" }
            for path in ["/", "/status", "/cluster", "/metrics"] + parts {
                #expect(try Self.get(path, cluster, headers: [check]).status == 403)
                let wrong = Self.basic("monitor", "wrong")
                #expect(try Self.get(path, cluster, headers: [wrong]).status == 401)
            }
            #expect(try Self.get("/livez", cluster).status == 200)
            for path in ["/sessions/list", "/sessions/history"] {
                let start = "POST \(path) HTTP/1.1\r\nHost: a\r\nConnection: close\r\n"
                let rest = "X-Holdfast: dashboard\r\n\(monitor)\r\nContent-Length: 1\r\n\r\na"
                #expect(try Self.send(start + rest, to: "n1", cluster).status == 403)
            }
            #expect(try Self.get("/dashboard/events", cluster, headers: [monitor]).status == 403)
            let viewer = try Self.get("/dashboard/viewer", cluster, headers: [monitor])
            #expect(viewer.text.contains("\"isOperator\":false"))
            // Each node has a sample from its startup.
            try await cluster.wait {
                let history = try Self.get("/dashboard/history", cluster, headers: [monitor])
                return history.text.ranges(of: "\"samples\":[{").count == 3
            }
            // A refused proxy always gets 503, with the reason.
            let anonymous = try Self.get("/auth/nginx", cluster)
            #expect(anonymous.status == 503 && anonymous.text.contains("log in as a user"))
            let wrongRole = try Self.get("/auth/nginx", cluster, headers: [monitor])
            #expect(wrongRole.status == 503 && wrongRole.text.contains("the role 'monitor'"))
            #expect(try Self.get("/auth/nginx", cluster, headers: [check]).status == 401)
        }
    }

    @Test("ending sessions fails with 400 for an invalid subject, and with 503 without a quorum")
    func endingSessions() async throws {
        try await TestCluster.with { cluster in
            let path = "/sessions/end-all"
            try await cluster.wait { try Self.post(path, "ann", cluster).status == 200 }
            for path in [path, "/sessions/history"] {
                #expect(try Self.post(path, "", cluster).status == 400)
            }
            for name in ["n2", "n3"] { try cluster.crash(name) }
            let reply = try Self.post(path, "ann", cluster)
            #expect(reply.status == 503)
            // The effect depends on whether the request has reached a leader.
            let effects = ["the outcome is unknown", "nothing was done"]
            #expect(effects.contains { reply.text.contains($0) })
        }
    }

    @Test("an invalid request gets a short reply, and does not affect other clients")
    func badInput() async throws {
        try await TestCluster.withClient(nodeCount: 1) { cluster, client in
            #expect(try Self.get("/nothing", cluster).status == 404)
            #expect(try Self.get("/../../etc/passwd", cluster).status == 404)
            let posted = "POST /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
            #expect(try Self.send(posted, to: "n1", cluster).status == 405)
            #expect(try Self.send("hello\r\n\r\n", to: "n1", cluster).status == 400)
            let header = "X: " + String(repeating: "x", count: 400_000)
            #expect(try Self.get("/livez", cluster, headers: [header]).status == 431)
            let foreign =
                "POST /sessions/end HTTP/1.1\r\nHost: a\r\nConnection: close\r\n"
                + "Content-Length: 1\r\n\r\na"
            #expect(try Self.send(foreign, to: "n1", cluster).status == 403)
            let large =
                foreign.replacing("Content-Length: 1\r\n\r\na", with: "")
                + "Content-Length: 99999\r\n\r\n" + String(repeating: "a", count: 99_999)
            #expect(try Self.send(large, to: "n1", cluster).status == 413)
            let idle = try (0..<600).map { _ in try RawClient(port: cluster.httpPort(of: "n1")) }
            try await cluster.wait { try Self.get("/livez", cluster).status == 200 }
            try await client.set("a", [1])
            #expect(try await client.get("a") == [1])
            #expect(idle.count == 600)
        }
    }
}
