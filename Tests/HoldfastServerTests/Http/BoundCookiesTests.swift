// Tests /auth/bind and /auth/refresh, from the request to the state machine.

import Bytes
import ClusterStatus
import Commands
import HoldfastWire
import NIOCore
import Secrets
import Testing

@testable import ClusterConfig
@testable import HoldfastServer
@testable import HttpPort

@Suite("Cookies that are bound to a browser")
struct BoundCookiesTests {
    private let site = TokenSite()
    private let browser = TestDevice()

    private func logIn(_ options: String = "CHALLENGE") -> String {
        site.field("id", of: "SESSION CREATE alice \(options)")
    }

    private func bind(_ id: String, by device: TestDevice? = nil) throws -> HttpReply {
        let proof = try (device ?? browser).dbsc(id, hasKey: true)
        return try site.post(
            .bind,
            "",
            ["Cookie: __Host-session=\(id)", "Secure-Session-Response: \(proof)"]
        )
    }

    private func refresh(
        _ token: String,
        by device: TestDevice,
        as name: String,
        signing: String? = nil
    )
        throws -> HttpReply
    {
        let proof = try device.dbsc(signing ?? token, hasKey: false)
        let headers = [
            "Cookie: __Secure-holdfast-refresh=\(token)~\(name)",
            "Secure-Session-Response: \"\(proof)\"",
        ]
        return try site.post(.refresh, "", headers)
    }

    private func pair(_ reply: HttpReply) throws -> (id: String, token: String) {
        let values = reply.values("Set-Cookie").map { $0.split { "=;~".contains($0) }[1] }
        try #require(values.count == 2)
        return (String(values[0]), String(values[1]))
    }

    @Test("copied cookies end with the id, and the browser continues")
    func copied() throws {
        let (id, token) = try pair(bind(logIn()))
        site.wait(900)
        let thief = TestDevice()
        #expect(site.status(id) == "expired")
        #expect(try refresh(token, by: thief, as: thief.name).status == .unauthorized)
        #expect(try refresh(token, by: thief, as: browser.name).status == .badRequest)
        #expect(site.field("status", of: "SESSION REFRESH \(token)") == "mismatch")
        #expect(try refresh(token, by: browser, as: browser.name, signing: id).status == .forbidden)
        let next = try pair(refresh(token, by: browser, as: browser.name))
        #expect(site.status(next.id) == "valid")
        site.send("SESSION REVOKE \(next.id)")
        #expect(try refresh(next.token, by: browser, as: browser.name).status == .unauthorized)
    }

    @Test("each host has its own registration, and a refresh keeps the name that the browser has")
    func identifiers() throws {
        let first = try bind(logIn())
        let name = first["session_identifier"]
        #expect(try bind(logIn())["session_identifier"] == name)
        site.gateway.publicURL = PublicURL("https://staging.app.example/")
        #expect(try bind(logIn())["session_identifier"] != name)
        let token = try pair(first).token
        for known in [name, "holdfast"] {
            let headers = [
                "Cookie: __Secure-holdfast-refresh=\(token)~\(browser.name)",
                "Sec-Secure-Session-Id: \(known)",
                "Secure-Session-Response: \(try browser.dbsc(token, hasKey: false))",
            ]
            #expect(try site.post(.refresh, "", headers)["session_identifier"] == known)
        }
    }

    @Test("only a new, plain session is bound, once; a retry gets the same pair")
    func once() throws {
        let login = ReplyFields(site.send("SESSION CREATE alice CHALLENGE"))
        let (id, late) = (try #require(login.text("id")), logIn())
        #expect(login.text("challenge") == SystemSecrets().challenge(of: id.utf8))
        let first = try pair(bind(id))
        #expect(try pair(bind(id)) == first && bind(id, by: TestDevice()).status == .badRequest)
        let rotated = site.field("id", of: "SESSION ROTATE \(logIn())")
        for id in [first.id, rotated] + ["", "REFRESH", "KEY \(browser.name)"].map(logIn) {
            #expect(try bind(id).status == .badRequest)
        }
        site.wait(60)
        #expect(try bind(late).status == .badRequest && bind(id).status == .badRequest)
    }

    @Test("the login's id survives a lost reply, and ends after the first use of the new one")
    func lostReply() throws {
        let (lost, replaced) = (logIn(), logIn())
        _ = try pair(bind(lost))
        #expect(site.status(try pair(bind(replaced)).id) == "valid")
        site.wait(29)
        #expect(site.status(replaced) == "valid")
        site.wait(1)
        #expect(site.status(replaced) == "expired")
        for _ in 0..<3 {
            site.wait(1_700)
            #expect(site.status(lost) == "valid")
        }
    }

    @Test("a thief who binds first does not outlast a logout", arguments: [false, true])
    func logout(byCookie: Bool) throws {
        let login = logIn()
        var latest = try pair(bind(login))
        for _ in 0..<3 {
            #expect(site.status(latest.id) == "valid")
            latest = try pair(refresh(latest.token, by: browser, as: browser.name))
        }
        #expect(site.status(login) == "unknown")
        #expect(site.send("HOLDFAST GENUINE \(login)") == .integer(1))
        let text = byCookie ? "\(latest.token)~\(browser.name)" : login
        #expect(site.send("SESSION REVOKE \(text)") == .integer(1))
        #expect(site.status(latest.id) == "revoked")
    }

    @Test("each use restarts the idle timeout", arguments: [1, 2])
    func idle(uses: Int) throws {
        let (id, token) = try pair(bind(logIn()))
        for _ in 0..<uses {
            site.wait(400)
            #expect(site.status(id) == "valid")
        }
        site.wait(1_800)
        #expect(try refresh(token, by: browser, as: browser.name).status == .ok)
    }

    @Test("a stricter policy ends an idle session, but no id before its cookie")
    func stricterPolicy() throws {
        let (id, token) = try pair(bind(logIn()))
        site.send("HOLDFAST POLICY SET default IDLE 200 REFRESH 5")
        site.wait(100)
        #expect(site.status(id) == "valid")
        let reply = try refresh(token, by: browser, as: browser.name)
        #expect(reply.values("Set-Cookie").first?.hasSuffix("Max-Age=600") == true)
        for (seconds, status) in [(190, "valid"), (190, "valid"), (215, "expired")] {
            site.wait(UInt64(seconds))
            #expect(site.status(try pair(reply).id) == status)
        }
    }

    @Test("the configured lifetime goes to the refresh cookie alone")
    func attributes() throws {
        site.gateway.configuredAttributes = "Path=/;secure; max-age=86400; Priority=High"
        let reply = try bind(logIn())
        let cookies = reply.values("Set-Cookie")
        #expect(cookies.first?.hasSuffix("; Path=/; secure; Max-Age=900") == true)
        #expect(cookies.last?.hasSuffix("SameSite=None; max-age=86400") == true)
        #expect(String(buffer: reply.body).contains(#""attributes":"Path=/; secure""#))
    }
}
