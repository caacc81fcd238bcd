// Tests the error replies of the HTTP port.

import Commands
import Foundation
import NIOCore
import NIOEmbedded
import TestKit
import Testing

@testable import HoldfastServer
@testable import HttpPort
@testable import Requests

@Suite("HTTP routes")
struct HttpRoutesTests {
    @Test("only an invalid request is the client's fault")
    func blame() {
        #expect(DashboardRoutes.blamesRequest("ERR syntax error"))
        let errors = [
            "UNAVAILABLE no leader could be reached; nothing was done",
            "OVERLOADED too many requests wait; nothing was done, try later",
            "NOAUTH Authentication required.",
        ]
        for error in errors { #expect(!DashboardRoutes.blamesRequest(error)) }
    }

    @Test("a session check during startup has the headers that overwrite forged ones")
    func startupHeaders() throws {
        let server = HttpServer(connectionsMax: 1, RecordedLog().logger)
        let reply = try server.reply(to: .get("/auth/nginx"), on: EmbeddedEventLoop()).wait()
        let headers = reply.headers.map { "\($0.0): \($0.1)" }
        #expect(reply.status == .serviceUnavailable)
        #expect(
            headers == [
                "X-Session-Subject: -", "X-Session-Handle: -", "X-Session-Level: -",
                "X-Session-Places: -",
            ]
        )
    }

    @Test("a starting node does not guess the application of a trusted proxy")
    func unknownApplications() throws {
        let bench = try TestNode(peers: [5, 6])
        let node = LocalClient(bench.reactors)
        let request = try HttpRequest.get("/", "Authorization: Basic YTpi")
        for stage in [NodeStage.starting, .member] {
            bench.setAccess(stage, .users)
            for request in [request, try .get("/apps/shop/auth/nginx")] {
                var text = ""
                if case .refused(let reply) = HttpLogin(node).check(trusted: request) {
                    text = String(buffer: reply.body)
                }
                #expect(text.contains(HttpLogin.usersUnknown) == (stage == .starting))
            }
        }
    }

    @Test("basic authentication finds a name with colons, and a password with colons")
    func colons() throws {
        let encoded = Data("ops:metrics:pass:word".utf8).base64EncodedString()
        let headers = try HttpRequest.get("/", "authorization: bASIC  " + encoded).headers
        func readings(users: [String]) -> [String] {
            HttpLogin.credentials(headers) { users.contains(String(decoding: $0, as: UTF8.self)) }
                .map { String(decoding: $0.name + [32] + $0.password, as: UTF8.self) }
        }
        #expect(readings(users: ["ops:metrics"]) == ["ops:metrics pass:word"])
        #expect(readings(users: []) == ["ops metrics:pass:word"])
        #expect(readings(users: ["ops", "ops:metrics"]).count == 2)
    }

    @Test("a removed or starting node serves only monitoring, and says why")
    func removedNode() {
        for (stage, expected) in [
            (NodeStage.removed, Denial.removedNode), (.starting, .usersUnknown),
        ] {
            func denial(_ access: Access, isLocal: Bool = true) -> Denial? {
                let caller = Principal(.anonymous, at: .http, isLocal: isLocal)
                return AccessPolicy(stage, .open).denial(of: Demand(access), for: caller)
            }
            for access in [Access.user, .checker, .app, .admin] {
                #expect(denial(access) == expected)
            }
            #expect(denial(.monitor, isLocal: false) == expected)
            #expect(denial(.monitor) == nil)
        }
    }
}

extension HttpServer {
    func reply(to request: HttpRequest, on loop: any EventLoop) -> EventLoopFuture<HttpReply> {
        let reply = loop.makePromise(of: HttpReply.self)
        HttpExchange(request, at: self, on: loop) { reply.succeed($0) }.start()
        return reply.futureResult
    }
}
