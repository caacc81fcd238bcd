// Runs both backends of docs/guides/phones.md as they stand, against a cluster with users; and the
// HTTP API's own refusals.

import ClusterConfig
import Foundation
import HoldfastClient
import TestConditions
import TestKit
import Testing

@Suite("A backend for phones", .realTime)
struct PhoneBackendTests {
    private struct Reply {
        var status: Int
        var text: String

        var json: Any? {
            try? JSONSerialization.jsonObject(
                with: Data(text.split(separator: "\r\n\r\n").last?.utf8 ?? ""[...].utf8)
            )
        }

        subscript(name: String) -> String { (json as? [String: Any])?[name] as? String ?? "" }
    }

    private let password = "the backend's password"
    private var login: String {
        "Authorization: Basic " + Data("app:\(password)".utf8).base64EncodedString()
    }

    @discardableResult
    private func ask(
        _ port: Int,
        _ line: String,
        _ body: String = "",
        _ headers: [String] = [],
        type: String = "application/json"
    ) throws -> Reply {
        let client = try RawClient(port: port, seconds: 45)
        client.send(request(line, body, headers, type: type))
        let text = client.all()
        return Reply(
            status: text.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0,
            text: text
        )
    }

    private func request(
        _ line: String,
        _ body: String,
        _ headers: [String],
        type: String = "application/json"
    ) -> String {
        let head = [
            "\(line) HTTP/1.1", "Host: 127.0.0.1", "Connection: close", "Content-Type: \(type)",
            "Content-Length: \(body.utf8.count)",
        ]
        return (head + headers).map { $0 + "\r\n" }.joined() + "\r\n" + body
    }

    @Test(
        "both examples log in, refresh, step up, list and log out, also after a crash",
        .needs("python3")
    )
    func examples() async throws {
        try await TestCluster.with(spareCount: 1) { cluster in
            let file = cluster.directory + "/password"
            try password.write(toFile: file, atomically: true, encoding: .utf8)
            for words in [
                ["policy", "set", "mobile", "--preset", "mobile"],
                ["policy", "set", "strict", "--reuse", "end"],
                ["users", "add", "app", "--role", "app", "--new-password-file", file],
            ] {
                try await cluster.wait {
                    try cluster.holdfast(words + ["--config", cluster.configurationPath]).code == 0
                }
            }
            let ports = try cluster.names.map(cluster.httpPort)
            for port in ports {
                try await cluster.wait { try ask(port, "POST /v1/events", "{}").status == 401 }
            }
            try await refusals(at: ports[1], cluster)
            try await guests(at: ports, cluster)
            try await lateRefreshes(cluster)
            try await lateValidations(cluster)
            // They use ports of a node that is never started.
            let spare = try #require(cluster.grown.nodes.last)
            let script = URL.checkout("docs/examples/Phones/backend.py").path
            let backends = [
                (NodeProcess(), Int(spare.clusterPort), "/usr/bin/env", ["python3", script]),
                (NodeProcess(), Int(spare.peerPort), "phones-example", []),
            ]
            defer { for backend in backends { backend.0.end(by: SIGKILL) } }
            for (process, port, program, arguments) in backends {
                let environment = [
                    "HOLDFAST_NODES": cluster.configuration.nodes.map {
                        "\($0.host):\($0.clusterPort)"
                    }.joined(separator: ","),
                    "HOLDFAST_URLS": ports.map { "http://127.0.0.1:\($0)" }.joined(separator: ","),
                    "HOLDFAST_USER": "app", "HOLDFAST_PASSWORD_FILE": file, "PORT": "\(port)",
                ]
                try process.start(
                    arguments,
                    log: cluster.directory + "/backend-\(port).log",
                    program: program,
                    environment: environment
                )
                try await cluster.wait { (try? ask(port, "GET /me"))?.status == 401 }
            }
            try cluster.crash("n1")
            for (_, port, _, _) in backends {
                try await phones(at: port, cluster)
                try keeperLogins(at: port)
            }
        }
    }

    /// Logins as HoldfastTokens sends and reads them.
    private func keeperLogins(at port: Int) throws {
        let proof = """
            eyJ0eXAiOiJkcG9wK2p3dCIsImFsZyI6IkVTMjU2IiwiandrIjp7Imt0eSI6IkVDIiwiY3J2IjoiUC0yNTYiLC\
            J4IjoiV2t5LURnN01DZEc0SWJXX3U5NHFCMEQyR0NwNmJnTUFZMDBUTndmX1dEQSIsInkiOiIzb2IwWUxaZjEt\
            eE02VmdPbnU1TTVqajFZMjc2NnpzTHU2SG5ncU56VV9nIn19.eyJqdGkiOiIxIiwiaHRtIjoiUE9TVCIsImh0d\
            SI6Imh0dHBzOi8vYXBwLmV4YW1wbGUudGVzdC9sb2dpbiIsImlhdCI6MH0.ytil5LtyD_DUFc9nDIqz4GZ4DIP\
            3xeMHjZhjQcYqUJjkFkPc86zSHPheU5KmbmpddS4jpnHKENpSvXQzBDgjdw
            """
        func logIn(code: String, _ headers: [String]) throws -> Reply {
            let body = #"{"user": "alice-\#(port)", "password": "demo", "code": "\#(code)"}"#
            return try ask(port, "POST /login", body, headers)
        }
        #expect(try logIn(code: "", []).status == 401)
        #expect(try logIn(code: "123456", ["DPoP: a.b.c"]).status == 400)
        for (headers, statusWithoutProof) in [([], 200), (["DPoP: " + proof], 401)] {
            let pair = try logIn(code: "123456", headers)
            #expect((pair.json as? [String: Any])?["expires_in"] as? Int == 900, "\(pair)")
            for scheme in [pair["token_type"], "DPoP"] {
                let bearer = "Authorization: \(scheme) \(pair["access_token"])"
                #expect(try ask(port, "GET /payments", "", [bearer]).status == 200)
            }
            let body = #"{"refreshToken": "\#(pair["refresh_token"])"}"#
            #expect(try ask(port, "POST /refresh", body).status == statusWithoutProof)
        }
    }

    private func phones(at port: Int, _ cluster: TestCluster) async throws {
        func bearer(_ tokens: Reply) -> [String] {
            ["Authorization: Bearer " + tokens["accessToken"]]
        }
        func body(_ tokens: Reply, _ more: String = "") -> String {
            #"{"refreshToken": "\#(tokens["refreshToken"])"\#(more)}"#
        }
        func logIn(_ device: String, as user: String = "alice") async throws -> Reply {
            var reply = Reply(status: 0, text: "")
            // Another group may still be electing its leader.
            try await cluster.wait {
                reply = try ask(
                    port,
                    "POST /login",
                    #"{"user": "\#(user)-\#(port)", "password": "demo", "device": "\#(device)"}"#
                )
                return reply.status != 503
            }
            #expect(
                reply.status == 200 && reply.text.lowercased().contains("cache-control: no-store"),
                "\(reply)"
            )
            return reply
        }
        func status(_ tokens: Reply) throws -> Int {
            try ask(port, "GET /me", "", bearer(tokens)).status
        }
        #expect(
            try ask(port, "POST /login", #"{"user": "alice", "password": "wrong"}"#).status == 401
        )
        let (first, tablet, watch, other) = try await (
            logIn("phone"), logIn("tablet"), logIn("watch"), logIn("phone", as: "bob")
        )
        #expect(try ask(port, "GET /me", "", bearer(first))["user"] == "alice-\(port)")
        var phone = try ask(port, "POST /refresh", body(first))
        #expect(
            try ask(port, "POST /refresh", body(first))["refreshToken"] == phone["refreshToken"]
        )
        #expect(
            try ask(port, "GET /payments", "", bearer(phone)).text.contains(
                /error="insufficient_user_authentication".*, acr_values="2"/
            )
        )
        #expect(
            try ask(port, "POST /step-up", body(other, #", "code": "123456""#), bearer(phone))
                .status == 403
        )
        phone = try ask(port, "POST /step-up", body(phone, #", "code": "123456""#), bearer(phone))
        #expect(try ask(port, "GET /payments", "", bearer(phone)).status == 200)
        let devices = try #require(
            try ask(port, "GET /devices", "", bearer(phone)).json as? [[String: Any]]
        )
        #expect(
            devices.map { "\($0["device"] ?? "") \($0["isThisOne"] as? Bool ?? false)" } == [
                "phone true", "tablet false", "watch false",
            ]
        )
        for target in [tablet, other] {
            let handle = #"{"handle": "\#(target["accessToken"].prefix(22))"}"#
            #expect(try ask(port, "POST /logout-device", handle, bearer(phone)).status == 204)
        }
        #expect(try [status(tablet), status(other), status(watch)] == [401, 200, 200])
        #expect(try ask(port, "POST /logout", body(other)).status == 204 && status(other) == 401)
        #expect(
            try ask(port, "POST /refresh", body(first)).status == 401 && status(phone) == 401,
            "theft"
        )
        #expect(try ask(port, "POST /logout-everywhere", "", bearer(watch)).status == 204)
        #expect(try ask(port, "POST /refresh", body(watch)).status == 401)
    }

    /// Old tokens that wait in the sockets of a paused node, from clients that have given up.
    private func lateRefreshes(_ cluster: TestCluster) async throws {
        func call(_ path: String, _ body: String) async throws -> Reply {
            var reply = Reply(status: 0, text: "")
            try await cluster.wait {
                reply = try ask(cluster.httpPort(of: "n2"), "POST /v1/" + path, body, [login])
                return reply.status != 503
            }
            return reply
        }
        func body(_ pair: Reply) -> String { #"{"refresh_token": "\#(pair["refresh_token"])"}"# }
        let first = try await call(
            "sessions",
            #"{"subject": "late", "refresh": true, "policy": "mobile"}"#
        )
        let second = try await call("sessions/refresh", body(first))
        let third = try await call("sessions/refresh", body(second))
        for name in cluster.names {
            // The pause may cause an election, and with it another error.
            try await cluster.wait {
                try cluster.freeze(name)
                let http = try RawClient(port: cluster.httpPort(of: name), seconds: 45)
                http.send(request("POST /v1/sessions/refresh", body(first), [login]))
                let redis = try RawClient(port: cluster.port(of: name), seconds: 45)
                redis.send(command: ["AUTH", "app", password])
                redis.send(command: ["SESSION", "REFRESH", first["refresh_token"]])
                for client in [http, redis] { client.finishSending() }
                try cluster.signal(name, SIGCONT)
                let replies = [http.all(), redis.all()]
                try #require(!replies.joined().contains("reused"), "\(replies)")
                return replies.allSatisfy { $0.contains("the connection is closing") }
            }
        }
        #expect(try await call("sessions/validate", #"{"id": "\#(third["id"])"}"#).status == 200)
    }

    /// The same for a rotated id, whose reuse would end the session.
    private func lateValidations(_ cluster: TestCluster) async throws {
        func call(_ path: String, _ body: String) async throws -> Reply {
            var reply = Reply(status: 0, text: "")
            try await cluster.wait {
                reply = try ask(
                    cluster.httpPort(of: "n2"),
                    "POST /v1/sessions" + path,
                    body,
                    [login]
                )
                return reply.status != 503
            }
            return reply
        }
        let old = try await call("", #"{"subject": "late", "policy": "strict"}"#)["id"]
        let new = try await call("/rotate", #"{"id": "\#(old)", "grace": 0}"#)["id"]
        func validateAndLeave() throws -> RawClient {
            let client = try RawClient(port: cluster.port(of: "n1"), seconds: 45)
            client.send(command: ["AUTH", "app", password])
            client.send(command: ["SESSION", "VALIDATE", old, "GET", "cart"])
            client.finishSending()
            return client
        }
        try await cluster.wait {
            try cluster.freeze("n1")
            let http = try RawClient(port: cluster.httpPort(of: "n1"), seconds: 45)
            http.send(request("POST /v1/sessions/validate", #"{"id": "\#(old)"}"#, [login]))
            http.finishSending()
            let redis = try validateAndLeave()
            // The length of the pause is the input.
            try await Task.sleep(for: .milliseconds(1_200))
            try cluster.signal("n1", SIGCONT)
            return [http.all(), redis.all()].allSatisfy { $0.contains("rotated") }
        }
        #expect(try await call("/validate", #"{"id": "\#(new)"}"#).status == 200)
        // A client that has not waited is a thief, even if it closes its side as `nc` does.
        try await cluster.wait {
            _ = try validateAndLeave().all()
            return try await call("/validate", #"{"id": "\#(new)"}"#).status == 404
        }
    }

    /// Logins whose steps go to different leaders, each sent to two nodes.
    private func guests(at ports: [Int], _ cluster: TestCluster) async throws {
        func call(_ number: Int, _ path: String, _ body: String) async throws -> Reply {
            var reply = Reply(status: 0, text: "")
            try await cluster.wait {
                reply = try ask(
                    ports[number % ports.count],
                    "POST /v1/" + path,
                    body,
                    [login, "Idempotency-Key: \(path)"]
                )
                return reply["retry"] != "safe"
            }
            return reply
        }
        for number in 0..<6 {
            let guest = try await call(
                number,
                "sessions",
                #"{"subject": "guest:\#(number)", "fields": {"cart": "3"}}"#
            )["id"]
            let request = #"{"subject": "user \#(number)", "guest_id": "\#(guest)"}"#
            let (login, retry) = try await (
                call(number, "sessions", request), call(number + 1, "sessions", request)
            )
            #expect(login["guest"] == "adopted" && login["id"] == retry["id"], "\(login)")
            #expect(
                try await call(number, "fields/get", #"{"id": "\#(login["id"])"}"#).text.hasSuffix(
                    #"{"cart":"3"}}"#
                )
            )
            #expect(
                try await call(number, "sessions/validate", #"{"id": "\#(guest)"}"#).status == 404
            )
        }
    }

    private func refusals(at port: Int, _ cluster: TestCluster) async throws {
        let create = #"{"subject": "mallory"}"#
        let large = #"{"subject": "\#(String(repeating: "x", count: 600_000))"}"#
        for (line, body, header, type, code) in [
            (
                "POST /v1/sessions", create, "Origin: https://example.test", "application/json",
                "browser"
            ),
            (
                "POST /v1/oauth/revoke", "token=x", "Sec-Fetch-Site: cross-site",
                "application/x-www-form-urlencoded", "browser"
            ),
            ("POST /v1/sessions", create, "A: b", "text/plain", "wrong-content-type"),
            (
                "POST /v1/sessions", create, "Content-Encoding: gzip", "application/json",
                "wrong-content-type"
            ),
            ("POST /v1/sessions?id=x", create, "A: b", "application/json", "malformed-request"),
            ("GET /v1/sessions", "", "A: b", "application/json", "wrong-method"),
            ("POST /v1/none", "{}", "A: b", "application/json", "no-such-path"),
            ("POST /v1/sessions", large, "A: b", "application/json", "too-large"),
        ] {
            let reply = try ask(port, line, body, [login, header], type: type)
            #expect(reply["code"] == code && 400..<500 ~= reply.status, "\(line): \(reply)")
        }
        try await cluster.wait {
            try ask(
                port,
                "POST /v1/sessions/list",
                create,
                [login],
                type: "Application/JSON; charset=UTF-8"
            ).text.hasSuffix(#""sessions":[]}"#)
        }
        #expect(
            try (ask(port, "GET /v1/openapi.json").json as? [String: Any])?["openapi"] as? String
                == "3.0.3"
        )
        let client = try RawClient(port: port)
        client.send("POST /v1/events HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n")
        #expect(client.line() == "HTTP/1.1 100 Continue")
    }
}
