// Tests what the gateway's public routes need a real cluster for.

import Foundation
import HoldfastClient
import HoldfastWire
import TestConditions
import Testing

@Suite("The public routes of the gateway", .realTime)
struct TokenRouteTests {
    @Test("refusals are cheap, limited for each session, and never a logout in an outage")
    func refusals() async throws {
        let settings = [
            "gateway: {oauth: on, bound-cookies: on, public-url: 'https://app.example'}"
        ]
        try await TestCluster.withClient(settings: settings) { cluster, _ in
            func post(_ path: String, _ body: String = "", _ header: String = "A: b") throws
                -> String
            {
                let client = try RawClient(port: cluster.httpPort(of: "n1"))
                let type = body.hasPrefix("{") ? "json" : "x-www-form-urlencoded"
                client.send(
                    "POST \(path) HTTP/1.0\r\nHost: localhost\r\n"
                        + "Content-Type: application/\(type)\r\n"
                        + "Content-Length: \(body.utf8.count)\r\n\(header)\r\n\r\n\(body)"
                )
                return client.all()
            }
            func logIn(_ member: String = "refresh_token") throws -> String {
                let reply = try post("/v1/sessions", #"{"subject":"ann","refresh":true}"#)
                let rest = try #require(
                    reply.split(separator: "\"\(member)\":\"").dropFirst().first
                )
                return String(rest.prefix { $0 != "\"" })
            }
            func refresh(_ token: String) throws -> String {
                try post("/auth/token?wait=9000", "grant_type=refresh_token&refresh_token=\(token)")
            }
            let (ended, other) = (try logIn(), try logIn())
            #expect(try post("/auth/revoke?wait=9000", "token=\(ended)").contains("200 OK"))
            try await cluster.wait {
                try (0..<50).contains { _ in try refresh(ended).contains("429 Too") }
            }
            let form = "grant_type=refresh_token&refresh_token=\(ended)"
            #expect(
                try post("/auth/token?wait=9000", form, "X-Forwarded-For: 192.0.2.1").contains(
                    "400 Bad"
                )
            )
            #expect(try post("/auth/revoke?wait=9000", "token=\(ended)").contains("200 OK"))
            // Knowing a session's handle is not enough to use up its share.
            let forged = RefreshSecret(
                handle: try #require(RefreshSecret(parsing: Array(other.utf8))).handle,
                familyDigits: .init(repeating: 1, count: RefreshSecret.familyCount),
                digits: .init(repeating: 1, count: RefreshSecret.secretCount)
            )
            for _ in 0..<50 {
                #expect(
                    try refresh(String(decoding: forged.ascii, as: UTF8.self)).contains(
                        #""reason":"unknown""#
                    )
                )
            }
            #expect(try refresh(other).contains(/(?s)200 OK.*Date: .*access_token/))
            try await cluster.wait { try refresh(ended).contains(#""reason":"revoked""#) }

            let bearer = "Authorization: DPoP \(try logIn("id"))"
            #expect(try post("/auth/forward?wait=9000&aal=2", "", bearer).contains("403 Forbidden"))
            let stepUp = try post("/auth/forward?wait=9000&acr=2", "", bearer)
            #expect(stepUp.contains(/(?s)401 .*insufficient_user_authentication.*acr_values="2"/))
            #expect(try post("/auth/forward", "", "Secure-Session-Skipped: x").contains("503 Serv"))

            for name in ["n2", "n3"] { try cluster.freeze(name) }
            #expect(try post("/auth/revoke?wait=50", "token=\(other)").contains("503 Service"))
        }
    }
}
