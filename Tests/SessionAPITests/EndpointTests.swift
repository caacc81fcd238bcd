// Runs the endpoints against a state machine in memory.

import Commands
import Crypto
import Foundation
import HoldfastWire
import Keyspace
import Secrets
import Testing

@testable import HoldfastTesting
@testable import SessionAPI

@Suite("The endpoints of the HTTP API")
final class EndpointTests {
    private typealias Object = [String: Any]

    private var group = InMemoryGroup(now: MachineTime(millisecondsSince1970: 1_700_000_000_000))
    private var called: Set<String> = []

    /// Returns the reply or the problem, after checking it against its description.
    @discardableResult
    private func call(_ path: String, _ body: Object, key: String? = nil) throws -> Object {
        try call(
            path,
            text: String(
                decoding: JSONSerialization.data(withJSONObject: body, options: .sortedKeys),
                as: UTF8.self
            ),
            key: key
        )
    }

    private func call(_ path: String, text: String, key: String? = nil) throws -> Object {
        let endpoint = try #require(Endpoint.byPath["/v1/" + path])
        var members: [Member]
        switch endpoint.reply {
        case .map(_, let all): members = all
        case .value(let member), .valueOrNull(let member), .positive(let member, _),
            .entries(let member, _):
            members = [member]
        }
        let json: [UInt8]
        do throws(Problem) {
            let arguments = try endpoint.arguments(
                body: Array(text.utf8),
                key: key.map { ArraySlice($0.utf8) },
                secrets: SystemSecrets()
            )
            json = try endpoint.body(for: group.handleRequest(arguments), hasKey: key != nil)
        } catch {
            (json, members) = (error.body(), Member.problem)
        }
        called.insert(endpoint.path)
        let object = try #require(try JSONSerialization.jsonObject(with: Data(json)) as? Object)
        expect(object, has: members)
        return object
    }

    private func expect(_ object: Object, has members: [Member]) {
        #expect(Set(object.keys).subtracting(members.map(\.name) + ["other_fields"]) == [])
        for member in members {
            #expect(object[member.name] != nil || !member.isRequired, "\(member.name)")
            switch (member.kind, object[member.name]) {
            case (.list(_, let inner), let items as [Object]):
                for item in items { expect(item, has: inner) }
            case (.object(let inner), let item as Object): expect(item, has: inner)
            default: break
            }
        }
    }

    private func text(_ object: Object, _ name: String) throws -> String {
        try #require(object[name] as? String, "\(object)")
    }

    private func sessionStatus(_ problem: Object) -> String? {
        (problem["session"] as? Object)?["status"] as? String
    }

    @Test("every endpoint runs its command, and replies as described")
    func all() throws {
        let guest = try text(
            call("sessions", ["subject": "guest:1", "fields": ["cart": "1"], "idle": NSNull()]),
            "id"
        )
        let login: Object = [
            "subject": "alice", "guest_id": guest, "aal": 1, "amr": "pwd", "fields": [:],
            "max": ["count": 3, "action": "reject"],
        ]
        var id = try text(call("sessions", login, key: "k"), "id")
        #expect(try text(call("sessions", login, key: "k"), "id") == id)
        let rotation: Object = ["id": id, "aal": 2, "grace": 0]
        id = try text(call("sessions/rotate", rotation, key: "k"), "id")
        #expect(try text(call("sessions/rotate", rotation, key: "k"), "id") == id)
        #expect(try sessionStatus(call("sessions/rotate", rotation, key: "another")) == "revoked")
        #expect(
            try call("sessions/validate", ["id": id, "fields": ["cart"]])["fields"]
                as? [String: String] == ["cart": "1"]
        )
        #expect(
            try call("sessions/renew", ["id": id, "ttl": 60])["expires_at"] as? Int
                == 1_700_000_060_000
        )
        for (value, version) in [("a", 2), ("a", 2), ("b", 3)] {
            #expect(
                try call("fields/set", ["id": id, "fields": ["REQ": value]], key: "k")["version"]
                    as? Int == version
            )
        }
        #expect(
            try call("fields/set", ["id": id, "if_version": 1, "fields": ["a": ""]])["code"]
                as? String == "conflict"
        )
        #expect(try call("fields/take", ["id": id, "name": "REQ"])["value"] as? String == "b")
        #expect(
            try call("fields/unset", ["id": id, "names": ["cart", "none"]])["removed"] as? Int == 1
        )
        #expect(
            try call("fields/set-all", ["subject": "alice", "fields": ["a": "1", "b": "2"]])[
                "sessions"
            ] as? Int == 1
        )
        try call("fields/unset-all", ["subject": "alice", "names": ["a"]])
        #expect(try call("fields/get", ["id": id])["fields"] as? [String: String] == ["b": "2"])
        let fence = try #require(
            try call("sessions/lock", ["id": id, "lease_ms": 100])["fence"] as? Int
        )
        #expect(
            try call("sessions/lock", ["id": id, "lease_ms": 100, "wait": true], key: "k")["code"]
                as? String == "locked"
        )
        #expect(
            try call("sessions/unlock", ["id": id, "fence": fence])["released"] as? Bool == true
        )
        #expect(
            try text(call("sessions/challenge", ["id": id]), "detail").contains("no device key")
        )
        #expect(
            try call("sessions/prove", ["id": id, "challenge": "", "key": "", "signature": ""])[
                "status"
            ] as? Int == 409
        )
        try alive(String(id.prefix(22)), ended: String(guest.prefix(22)))
        try phoneAndLogout()
        try deviceAndErasure()
        try childAndBound()
        #expect(called == Set(Endpoint.byPath.keys))
    }

    private func childAndBound() throws {
        let id = try text(call("sessions", ["subject": "ida", "fields": ["at": "7"]]), "id")
        try call("sessions/rotate", ["id": id, "until_used": true])
        try call("sessions", ["subject": "ida", "parent_id": id])
        let page = try call("sessions/list", ["subject": "ida", "fields": ["at"]])
        let fields = (page["sessions"] as? [Object])?.map { $0["fields"] as? [String: String] }
        #expect(fields == [["at": "7"], [:]])
        let bound: Object = ["subject": "ida", "up_to": ["name": "at", "value": 6] as Object]
        #expect(Problem(ErrorReply("NOPERM no fields"), isRepeatable: true).code == .forbidden)
        #expect(try call("sessions/revoke-all", bound)["ended"] as? Int == 1)
    }

    private func deviceAndErasure() throws {
        let device = try call("sessions", ["subject": "eve", "device_id": "1", "place": "DE"])
        #expect(try text(device, "device_status") == "first")
        #expect(
            try (call("sessions/history", ["subject": "eve"])["events"] as? [Object])?.count == 1
        )
        #expect(try call("sessions/forget", ["subject": "eve"])["ended"] as? Int == 1)
    }

    private func alive(_ handle: String, ended: String) throws {
        let reply = try call("sessions/alive", ["handles": [handle, ended], "touch": true])
        let entries = try #require(reply["sessions"] as? [Object])
        #expect(try entries.map { try text($0, "status") } == ["alive", "ended"])
        // As a handle, the option would pass the check of the role.
        for handles in [[], ["touch", handle], Array(repeating: handle, count: 4_097)] {
            let problem = try call("sessions/alive", ["handles": handles])
            #expect(try text(problem, "detail").contains("a list of 1 to 4096 handles"))
        }
        let failed = try Endpoint.alive.body(for: .array([.error("OOM no space")]), hasKey: false)
        #expect(
            String(decoding: failed, as: UTF8.self)
                == #"{"sessions":[{"status":"unavailable","code":"full","detail":"no space"}]}"#
        )
    }

    private func phoneAndLogout() throws {
        let phone = try call("sessions", ["subject": "alice", "refresh": true])
        group.now = group.now.advanced(by: .seconds(1_000))
        #expect(
            try (call("sessions/validate", ["id": text(phone, "id")])["session"] as? Object)?[
                "refresh"
            ] as? Bool == true
        )
        let id = try text(
            call("sessions/refresh", ["refresh_token": text(phone, "refresh_token")]),
            "id"
        )
        #expect(
            try (call("sessions/list", ["subject": "alice"])["sessions"] as? [Object])?.count == 1
        )
        #expect(
            try call(
                "sessions/revoke-handle",
                ["handle": text(phone, "handle"), "subject": "bob"]
            )["ended"] as? Int == 0
        )
        #expect(
            try call("sessions/revoke-all", ["subject": "alice", "except": text(phone, "handle")])[
                "ended"
            ] as? Int == 0
        )
        #expect(
            try call("sessions/revoke", ["token": text(phone, "refresh_token"), "reason": "lost"])[
                "ended"
            ] as? Int == 1
        )
        #expect(try sessionStatus(call("sessions/validate", ["id": id])) == "revoked")
        #expect(try sessionStatus(call("fields/get", ["id": id])) == "not-valid")
        #expect(
            try (call("events", [:])["events"] as? [Object])?.first?["kind"] as? String == "created"
        )
    }

    @Test("bytes that are not UTF-8 are unharmed")
    func bytes() throws {
        let binary = ["base64": "/wA="]
        let id = try text(call("sessions", ["subject": binary, "fields": ["a": binary]]), "id")
        _ = group.handleRequest(
            ["SESSION", "SET", id].map { Array($0.utf8) } + [[0xff, 0], [0x31]]
        )
        let session = try call("sessions/validate", ["id": id, "all_fields": true])
        #expect(
            session["subject"] as? [String: String] == binary
                && session["fields"] as? [String: [String: String]] == ["a": binary]
        )
        #expect(
            (session["other_fields"] as? [Object])?.first?["name"] as? [String: String] == binary
        )
        #expect(try call("fields/take", ["id": id, "name": binary])["value"] as? String == "1")
    }

    @Test("bad input gets a 4xx that names the cause, quotes no token, and changes nothing")
    func badInput() throws {
        let phone = try call("sessions", ["subject": "alice", "refresh": true])
        let (id, token, handle) = (
            try text(phone, "id"), try text(phone, "refresh_token"), try text(phone, "handle")
        )
        let cursor = try text(call("events", [:]), "cursor")
        for (path, body, cause) in [
            ("sessions", "[]", "must be an object"),
            ("sessions", "{}", "lacks the member 'subject'"),
            ("sessions", #"{"subject": "a", "tll": 1}"#, "unknown member 'tll'"),
            ("sessions", #"{"subject": "a", "": 1}"#, "unknown member"),
            ("sessions", #"{"subject": "a", "subject": "b"}"#, "twice"),
            ("sessions", #"{"subject": 7}"#, "'subject' must be a string"),
            ("sessions", #"{"subject": "a", "ttl": 1.5}"#, "whole number"),
            ("sessions", #"{"subject": "a", "aal": 4}"#, "1 to 3"),
            ("sessions", #"{"subject": {"base64": "YQ"}}"#, "padding"),
            ("sessions", #"{"subject": "a", "max": {"count": 1}}"#, "'action'"),
            ("sessions", #"{"subject": "a", "policy": "none"}"#, "no such policy"),
            ("sessions", #"{"subject": "a", "guest_id": "\#(token)"}"#, "is a refresh token"),
            ("sessions/validate", #"{"id": "\#(token)"}"#, "is a refresh token"),
            ("sessions/refresh", #"{"refresh_token": "\#(id)"}"#, "is a session's id"),
            ("sessions/revoke", #"{"token": "\#(handle)"}"#, "is a handle"),
            ("sessions/revoke", #"{"\#(id)": 1}"#, "unknown member"),
        ] {
            let problem = try call(path, text: body)
            #expect(
                [400, 409].contains(problem["status"] as? Int)
                    && problem["retry"] as? String == "useless",
                "\(body)"
            )
            #expect(
                try text(problem, "detail").contains(cause)
                    && !"\(problem)".contains(id.suffix(46).prefix(10)),
                "\(problem)"
            )
        }
        #expect(try text(call("events", [:]), "cursor") == cursor)
    }

    @Test("after an unknown outcome a retry is safe only if it cannot take effect twice")
    func retries() throws {
        func retry(_ path: String, _ error: ErrorReply, hasKey: Bool) -> Problem.Retry? {
            #expect(throws: Problem.self) {
                try Endpoint.byPath["/v1/" + path]?.body(for: RESPValue(error), hasKey: hasKey)
            }?.retry
        }
        for path in [
            "sessions", "sessions/rotate", "sessions/lock", "fields/take", "fields/set-all",
        ] {
            #expect(
                retry(path, .unknown("lost"), hasKey: false) == .unsafe
                    && retry(path, .unknown("lost"), hasKey: true) == .safe
            )
            #expect(retry(path, .noLeader(""), hasKey: false) == .safe)
        }
        #expect(retry("sessions/refresh", .unknown("lost"), hasKey: false) == .safe)
    }

    @Test(
        "exp is within the grace period, the proof's interval, half the idle time and the setting"
    )
    func cacheTime() throws {
        func seconds(_ session: Object, limit: Int? = nil) throws -> Int? {
            let endpoint = OAuthEndpoint.introspect
            let form = try Form(Array("token=\(text(session, "id"))".utf8))
            let reply = group.handleRequest(try endpoint.arguments(form))
            let body = try endpoint.body(for: reply, now: 1_700_000_000_000, cacheTime: limit)
            let claims = try JSONSerialization.jsonObject(with: Data(body)) as? Object
            return (claims?["exp"] as? Int).map { $0 - 1_700_000_000 }
        }
        let session = try call("sessions", ["subject": "alice", "idle": 80])
        #expect(try seconds(session) == 40 && seconds(session, limit: 7_000) == 7)
        try call("sessions/rotate", ["id": text(session, "id"), "grace": 5])
        #expect(try seconds(session) == 5)
        _ = group.handleRequest(
            "HOLDFAST POLICY SET p PROOF 9".utf8.split(separator: 32).map(Array.init)
        )
        let key = Base64URL.encode(P256.Signing.PrivateKey().publicKey.x963Representation)
        #expect(try seconds(call("sessions", ["subject": "bob", "policy": "p", "key": key])) == 9)
    }

    @Test("introspection describes only a valid id, and a handle revokes nothing")
    func oauth() throws {
        func call(_ endpoint: OAuthEndpoint, _ token: String) throws -> Object {
            let arguments = try endpoint.arguments(Form(Array("token=\(token)&unknown=1".utf8)))
            return try #require(
                try JSONSerialization.jsonObject(
                    with: Data(
                        endpoint.body(for: group.handleRequest(arguments), now: 1_700_000_000_000)
                    )
                ) as? Object
            )
        }
        let phone = try self.call(
            "sessions",
            [
                "subject": "alice", "refresh": true, "amr": "pwd,otp",
                "fields": ["scope": "read", "sub": "bob"],
            ]
        )
        _ = try call(.revoke, text(phone, "handle"))
        let claims = try call(.introspect, text(phone, "id"))
        #expect(claims["sub"] as? String == "alice" && claims["scope"] as? String == "read")
        #expect(
            claims["exp"] as? Int == 1_700_000_875 && claims["amr"] as? [String] == ["pwd", "otp"]
        )
        #expect(
            try call(.introspect, text(phone, "refresh_token")) as? [String: Bool] == [
                "active": false
            ]
        )
        _ = try call(.revoke, text(phone, "refresh_token"))
        #expect(try call(.introspect, text(phone, "id")) as? [String: Bool] == ["active": false])
    }
}
