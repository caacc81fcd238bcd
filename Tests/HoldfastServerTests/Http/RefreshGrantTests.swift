// Tests /auth/token and /auth/revoke, from the request to the state machine.

import ClusterConfig
import Commands
import HoldfastWire
import RaftCore
import Secrets
import TestKit
import Testing

@testable import HoldfastServer
@testable import HoldfastTesting
@testable import HttpPort

@Suite("The OAuth routes of the gateway")
struct RefreshGrantTests {
    private let site = TokenSite()
    private let device = TestDevice()

    private func logIn(withKey: Bool = false) throws -> String {
        site.send("HOLDFAST POLICY SET default REUSE END MISMATCH WARN")
        let key = withKey ? "KEY \(try device.dpop(""))" : ""
        defer { site.wait(1) }
        return site.field("refresh-token", of: "SESSION CREATE alice REFRESH \(key)")
    }

    private func refresh(_ token: String, _ proofs: String..., issued: String = "") throws
        -> HttpReply
    {
        let form = "grant_type=refresh_token&refresh_token=\(token)&issued_at=\(issued)"
        return try site.post(.token, form, proofs.map { "DPoP: \($0)" })
    }

    @Test("a repeat has the time that is left, and a logout names its reason")
    func life() throws {
        let token = try logIn()
        let first = try refresh(token)
        #expect(first["expires_in"] == "900" && first["issued_at"] == "1700000001000")
        site.wait(20)
        let again = try refresh(token)
        #expect(again["expires_in"] == "880" && again["issued_at"] == first["issued_at"])
        #expect(try refresh(first["access_token"])["reason"] == "unknown")
        #expect(try site.post(.revoke, "token=\(token)").status == .ok)
        #expect(try refresh(first["refresh_token"])["reason"] == "revoked")
        let next = try logIn()
        site.send("SESSION CREATE alice MAX 1 EVICT")
        #expect(try refresh(next)["reason"] == "evicted")
    }

    @Test("with the standard setting, only a request with issued_at gets that member")
    func standard() throws {
        site.gateway.isOAuthStandard = true
        let token = try logIn()
        #expect(try refresh(token)["issued_at"] == "")
        #expect(try refresh(token, issued: "0")["issued_at"] == "1700000001000")
    }

    @Test("a conflict, an outage and a route that is off are 503")
    func outage() throws {
        let token = try logIn()
        site.send("SESSION REFRESH \(token) AAL 2")
        var replies = [try refresh(token)]
        site.group.isReachable = false
        replies += [try refresh(token), try site.post(.revoke, "token=\(token)")]
        site.gateway = Gateway()
        replies += try TokenRoute.allCases.map { try site.post($0) }
        #expect(replies.allSatisfy { $0.status == .serviceUnavailable && $0["error"].isEmpty })
    }

    @Test("a bound token needs its key on every way in, also if the policy only warns")
    func bound() throws {
        let token = try logIn(withKey: true)
        let challenge = try refresh(token, device.dpop("another token"))
        #expect(challenge["error"] == "use_dpop_nonce")
        #expect(challenge.values("DPoP-Nonce") == [SystemSecrets().challenge(of: token.utf8)])
        #expect(site.send("SESSION REFRESH \(token) JWS \(try device.dpop(""))").asError != nil)
        // The second round is in the grace period.
        for _ in 0..<2 {
            #expect(try refresh(token)["reason"] == "mismatch")
            #expect(try refresh(token, TestDevice().dpop(token))["reason"] == "mismatch")
            #expect(site.field("status", of: "SESSION REFRESH \(token) AAL 3") == "mismatch")
            let proof = try device.dpop(
                token,
                edit: ("https://app.example", "HTTPS://App.example:443")
            )
            let reply = try refresh(token, proof)
            #expect(site.status(reply["access_token"]) == "valid")
            let next = SystemSecrets().challenge(of: reply["refresh_token"].utf8)
            #expect(reply.values("DPoP-Nonce") == [next])
        }
        site.wait(31)
        #expect(try refresh(token, TestDevice().dpop(token))["reason"] == "mismatch")
        #expect(site.send("SESSION LIST alice") != .array([]))
        #expect(try refresh(token, device.dpop(token))["reason"] == "reused")
    }

    @Test(
        "a signed proof with a wrong member is refused",
        arguments: [
            ("ES256", "none"), ("ES256", "HS256"), ("dpop+jwt", "JWT"), ("dpop+jwt", "dbsc+jwt"),
            ("P-256", "P-384"), ("\"kty", #""d":"x","kty"#), ("\"alg", #""crit":[],"alg"#),
            ("\"alg", #""alg":"none","alg"#), ("jwk", "kid"), ("POST", "GET"), ("jti", "x"),
            ("iat", "x"), ("app.example", "app.example.org"), ("https", "http"),
            ("/token", "/Token"), ("{", "["), ("{", "{" + String(repeating: " ", count: 2_000)),
        ]
    )
    func wrongMember(old: String, new: String) throws {
        let token = try logIn(withKey: true)
        #expect(
            try refresh(token, device.dpop(token, edit: (old, new)))["error"]
                == "invalid_dpop_proof"
        )
    }

    @Test(
        "no damaged proof is accepted, or changes the session",
        arguments: 1...4 as ClosedRange<UInt64>
    )
    func damaged(seed: UInt64) throws {
        var random = SeededRandom(seed)
        let token = try logIn(withKey: true)
        let (proof, before) = (try device.dpop(token), site.send("SESSION LIST alice"))
        for round in 0..<250 {
            var parts = proof.utf8.split(separator: UInt8(ascii: ".")).map(Array.init)
            let (index, isDecoded) = (round % 3, round % 2 == 0)
            var bytes = isDecoded ? Base64URL.decode(parts[index]) ?? [] : parts[index]
            let start = Int.random(in: bytes.indices, using: &random)
            let end = min(bytes.count, start + Int.random(in: 0...3, using: &random))
            bytes[start..<end] = [UInt8.random(in: isDecoded ? 0...255 : 33...126, using: &random)]
            parts[index] = isDecoded ? Array(Base64URL.encode(bytes).utf8) : bytes
            let text = parts.map { String(decoding: $0, as: UTF8.self) }.joined(separator: ".")
            guard text != proof else { continue }
            let error = try refresh(token, text)["error"]
            #expect(["invalid_dpop_proof", "use_dpop_nonce"].contains(error), "\(text)")
        }
        #expect(try refresh(token, proof, proof).status == .badRequest)
        #expect(site.send("SESSION LIST alice") == before)
    }

    @Test("with issued_at, a late request ends only the pair that it names, and no session")
    func lateProcess() throws {
        let token = try logIn()
        let lost = try refresh(token, issued: "0")
        #expect(try refresh(lost["refresh_token"], issued: "0").status == .serviceUnavailable)
        site.wait(31)
        let pending = try refresh(token, issued: "0")
        #expect(pending["error"] == "pair_pending" && pending["issued_at"] == lost["issued_at"])
        let kept = try refresh(token, issued: lost["issued_at"])
        site.wait(31)
        #expect(try refresh(token, issued: lost["issued_at"])["error"] == "pair_pending")
        #expect(site.status(kept["access_token"]) == "valid")
        #expect(try refresh(token, issued: kept["issued_at"])["error"] == "token_outdated")
        #expect(site.status(kept["access_token"]) == "valid")
        #expect(try refresh(token)["reason"] == "reused")
        #expect(try refresh(kept["refresh_token"])["reason"] == "reused")
    }

    @Test("the date has the form of RFC 9110")
    func date() { #expect(HttpDate.text(of: 784_111_777) == "Sun, 06 Nov 1994 08:49:37 GMT") }
}
