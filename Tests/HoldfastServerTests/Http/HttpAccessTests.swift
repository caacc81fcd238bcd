// Asks every route as every caller at every stage of a node, and compares with `access.txt`.

import Bytes
import ClusterConfig
import ClusterStatus
import Commands
import Foundation
import HoldfastWire
import NIOCore
import NIOPosix
import NodeBasics
import Requests
import Secrets
import StateMachine
import TestKit
import Testing

@testable import HoldfastServer
@testable import HttpPort
@testable import SessionAPI

@Suite("Access by HTTP")
struct HttpAccessTests {
    private static let users = ["check", "app", "shop", "support", "monitor", "operator"]
    private static let callers = ["remote", "local", "proxy", "wrong"] + users
    private static let causes = [
        "log in as a user": "l", "only the node's own machine": "o", "does not allow this": "r",
        "application '": "a", "does not know the users": "s", "was removed from the cluster;": "x",
        "by the node's address": "h",
    ]

    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private let bench: TestNode
    private let login = PasswordVerifier.generate()

    init() throws {
        bench = try TestNode(firstLoop: loop)
        // It belongs to this thread.
        bench.connection.close()
    }

    private static var requests: [String] {
        var paths = Page.allCases.map(\.rawValue) + HttpExchange.checks
        paths += TokenRoute.allCases.map(\.rawValue) + OAuthEndpoint.allCases.map(\.rawValue)
        return paths + Endpoint.all.map(\.path) + [
            OpenAPI.path, "/v1/sessions/alive with touch", "/sessions/end by another name",
            "/apps/shop/auth/nginx", "/apps/shop/v1/sessions", "/apps/default/v1/sessions",
            "/apps/shop/sessions/end",
        ]
    }

    @Test("each route is served or refused as access.txt says")
    func table() async throws {
        // Commands then end at once.
        try await loop.submit { [reactor = bench.reactor] in reactor.stop() }.get()
        var table = AccessTable(callers: Self.callers)
        for request in Self.requests {
            var rows: [[String]] = []
            for stage in [NodeStage.member, .starting, .removed] {
                for cluster in ["open", "protected", "apps"] {
                    try prepare(stage, cluster)
                    var row = ["\(stage), \(cluster)"]
                    for caller in Self.callers {
                        let exists = cluster == "apps" || !Self.users.contains(caller)
                        row.append(exists ? try await answer(to: request, from: caller) : ".")
                    }
                    rows.append(row)
                }
            }
            table.add(request, rows)
        }
        #expect(try table.difference(from: "Tests/HoldfastServerTests/Http/access.txt") == nil)
    }

    private func prepare(_ stage: NodeStage, _ cluster: String) throws {
        var applications = ApplicationTable()
        if cluster == "apps" { _ = try applications.apply(.add(.init(name: "shop"))) }
        let users = Self.users.map { name in
            var user = User(
                name: ArraySlice(name.utf8),
                role: UserRole(name: name) ?? .app,
                verifier: ArraySlice(login.verifier.text.utf8)
            )
            user.application = applications.id(named: name.utf8) ?? .default
            return user
        }
        bench.node.users.applications = applications
        _ = bench.node.users.replace(with: cluster == "apps" ? users : [])
        let mode: LoginMode = cluster == "apps" ? .users : cluster == "open" ? .open : .localOnly
        bench.node.users.access = AccessPolicy(stage, mode)
    }

    private func answer(to line: String, from caller: String) async throws -> String {
        var gateway = Gateway()
        gateway.trustedProxies = [try #require(NetworkRange("192.0.2.1/32"))]
        let server = HttpServer(gateway: gateway, connectionsMax: 1, bench.words.logger)
        server.stage = .running(ObservedNode(bench.node, LocalClient(bench.reactors)))
        let before = auditedCount
        let reply = try await server.reply(to: request(line, from: caller), on: loop).get()
        try #require(![404, 405, 415].contains(reply.status.rawValue), "\(line)")
        // A probe reports the stage to everybody.
        let text = reply.status == .ok || line.contains("/ready") ? "" : String(buffer: reply.body)
        let cause = Self.causes.first { text.contains($0.key) }?.value
        return (cause.map { "\(reply.status.rawValue)\($0)" } ?? "yes")
            + String(repeating: "*", count: auditedCount - before)
    }

    private var auditedCount: Int { bench.node.denials.report(at: MonotonicClock.now()).total }

    private func request(_ line: String, from caller: String) throws -> HttpRequest {
        let credentials = caller == "wrong" ? "app:wrong" : "\(caller):\(login.password)"
        let logsIn = caller == "wrong" || Self.users.contains(caller)
        var request = try HttpRequest.get(
            String(line.prefix { $0 != " " }),
            "Host: " + (line.hasSuffix("another name") ? "rebound.example" : "localhost"),
            "X-Holdfast: dashboard",
            "Content-Type: application/"
                + (line.contains("oauth") ? "x-www-form-urlencoded" : "json"),
            logsIn ? "Authorization: Basic " + Data(credentials.utf8).base64EncodedString() : "A: b"
        )
        if line != OpenAPI.path, line.contains("/v1/") || line.contains("/sessions/") {
            request.method = "POST"
        }
        if line.hasSuffix("touch") {
            let handle = SystemSecrets().mint(slot: 0).handle
            request.body = Array(#"{"touch":true,"handles":["\#(handle)"]}"#.utf8)
        }
        request.address = caller == "proxy" ? "192.0.2.1" : "192.0.2.2"
        request.isLocal = caller == "local"
        return request
    }
}
