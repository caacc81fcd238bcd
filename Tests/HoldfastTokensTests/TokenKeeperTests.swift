// The rules of docs/guides/phones.md, each with the order of events that needs it.

import Foundation
import HoldfastTokens
import Testing

#if canImport(FoundationNetworking)
import FoundationNetworking
#endif

@Suite("The phone's token keeper")
struct TokenKeeperTests {
    private typealias Failure = TokenKeeper.Failure
    private struct Lost: Error {}

    private struct Signer: TokenSigner {
        let publicKey = Data(0..<65)
        func sign(_ message: Data) -> Data { Data(0..<64) }
    }

    private let phone = Phone()
    private let app: TokenKeeper
    private let widget: TokenKeeper

    init() async throws {
        (app, widget) = (phone.process(), phone.process())
        try await app.logIn()
    }

    private func expectLogin(_ states: [String] = ["live"]) async throws {
        await phone.endGrace()
        try await app.use()
        try await widget.renew()
        #expect(await phone.states == states)
    }

    private func loseRefresh() async {
        await phone.at(.reply) { throw Lost() }
        await #expect(throws: Lost.self) { try await app.renew() }
    }

    /// Lets the server replace an unused pair, and loses the new one.
    private func loseReplacement() async {
        await phone.endGrace()
        await phone.at(.reply) { await phone.at(.reply) { throw Lost() } }
        await #expect(throws: Lost.self) { try await app.renew() }
    }

    @Test(
        "a widget may sleep through refreshes",
        arguments: [Phone.Point.request, .reply, .replace]
    )
    func suspended(point: Phone.Point) async throws {
        await phone.at(point) {
            await phone.endGrace()
            for _ in 0..<3 { try await app.renew() }
        }
        let id = try await widget.renew()
        #expect(try await id == app.accessToken() && id.hasSuffix(point == .request ? "3" : "4"))
        try await expectLogin()
    }

    @Test("a pair that the server has replaced is not stored, even if its replacement is lost")
    func deadPair() async throws {
        await phone.at(.reply) { await loseReplacement() }
        #expect(try await widget.renew().hasSuffix(".2"))
        try await expectLogin()
    }

    @Test("a late pair_pending changes neither a later time nor a login", arguments: [false, true])
    func latePending(logsIn: Bool) async throws {
        await loseRefresh()
        await phone.endGrace()
        await phone.at(.reply) {
            for _ in 0..<2 { await loseReplacement() }
            if logsIn { try await app.logIn() }
            await phone.at(.replace) { Issue.record("the storage was changed") }
            await phone.at(.request) { throw Lost() }
        }
        await #expect(throws: (any Error).self) { try await widget.renew() }
    }

    @Test("a widget that wakes to an expired pair refreshes it, and may sleep again")
    func suspendedTwice() async throws {
        await phone.at(.request) {
            try await app.renew()
            await phone.setIDLife(-60)
            try await app.renew()
            await phone.setIDLife(900)
            await phone.at(.request) { for _ in 0..<2 { try await app.renew() } }
        }
        try #require(try await widget.renew().hasSuffix(".5"))
        try await expectLogin()
    }

    @Test("failures are no logout", arguments: [Phone.Point.read, .request, .reply, .replace])
    func failure(point: Phone.Point) async throws {
        await phone.at(point) { throw Lost() }
        await #expect(throws: Lost.self) { try await app.renew() }
        try await expectLogin()
    }

    @Test(
        "only 400 with invalid_grant is a logout, and no reply causes endless requests",
        arguments: [
            (200, "<html>"), (401, ""), (429, "{}"), (503, #"{"error": "invalid_grant"}"#),
            (400, #"{"error": "invalid_dpop_proof"}"#), (400, #"{"error": "use_dpop_nonce"}"#),
            (409, #"{"error": "pair_pending"}"#), (409, #"{"error": "token_outdated"}"#),
        ]
    )
    func otherReply(status: Int, body: String) async throws {
        await phone.answer("/auth/token", with: Phone.reply(status, body))
        await #expect(throws: Failure.self) { try await app.renew() }
        #expect(await phone.refreshCount <= 8)
        await phone.answer("/auth/token", with: nil)
        try await expectLogin()
    }

    @Test("a copied token ends the session, and each process learns why")
    func theft() async throws {
        let copy = Phone()
        await copy.overwrite(phone.value)
        let thief = TokenKeeper(gateway: Phone.url, storage: copy, transport: phone)
        for _ in 0..<2 { try await thief.renew() }
        for keeper in [app, widget, thief] {
            await #expect(throws: Failure.loggedOut(reason: "reused")) { try await keeper.use() }
        }
    }

    @Test(
        "a late pair or refusal leaves a new login alone",
        arguments: [Phone.Point.request, .reply]
    )
    func newLogin(point: Phone.Point) async throws {
        await phone.at(point) { try await app.logIn() }
        await #expect(throws: Failure.interrupted) { try await widget.renew() }
        try await expectLogin(["revoked", "live"])
    }

    @Test("the late reply to a login does not replace the login that has ended its session")
    func overtakenLogin() async throws {
        await phone.at(.reply) { try await widget.logIn() }
        await #expect(throws: Failure.interrupted) { try await app.logIn() }
        try await expectLogin(["revoked", "revoked", "live"])
    }

    @Test("a login replaces one that was stored meanwhile, if it has ended that one's session")
    func overtakingLogin() async throws {
        await phone.at(.request) { try await widget.logIn() }
        try await app.logIn()
        try await expectLogin(["revoked", "revoked", "live"])
    }

    @Test("a logout also ends a login in flight")
    func loginAfterLogout() async throws {
        await phone.at(.reply) { try await widget.logOut() }
        await #expect(throws: Failure.loggedOut(reason: "logout")) { try await app.logIn() }
        #expect(await phone.states == ["revoked", "revoked"])
    }

    @Test("a request is not repeated with another login")
    func otherUser() async throws {
        await phone.at(.request) { try await app.logIn() }
        await #expect(throws: Failure.interrupted) { try await widget.use() }
    }

    @Test("a refused or repeated login keeps the stored pair")
    func sameLogin() async throws {
        let handle = try await String(app.renew().prefix(22))
        await phone.answer("/in", with: Phone.reply(401, ""))
        await #expect(throws: Failure.failed(status: 401, body: Data())) { try await app.logIn() }
        await phone.answer("/in", with: Phone.pair(handle, 0))
        try await app.logIn()
        try await expectLogin()
    }

    @Test("a logout in an outage outlasts a late pair, and reaches the server later")
    func logout() async throws {
        await phone.answer("/auth/revoke", with: Phone.reply(503, ""))
        await phone.at(.reply) { () throws in #expect(try await !app.logOut()) }
        await #expect(throws: Failure.loggedOut(reason: "logout")) { try await widget.renew() }
        await phone.answer("/auth/revoke", with: nil)
        #expect(await widget.finishLogouts())
        #expect(await phone.states == ["revoked"])
        await phone.at(.request) { throw Lost() }
        #expect(await app.finishLogouts(), "nothing is left to send")
    }

    @Test("a 401 causes one refresh, and a demand for a second factor causes none")
    func challenges() async throws {
        let challenge = #"Bearer error="insufficient_user_authentication", acr_values="2""#
        await phone.answer("/me", with: Phone.reply(401, "", ["WWW-Authenticate": challenge]))
        await #expect(throws: Failure.needsStepUp(challenge: challenge)) { try await app.use() }
        await phone.answer("/me", with: Phone.reply(401, ""))
        await #expect(throws: Failure.failed(status: 401, body: Data())) { try await app.use() }
        #expect(await phone.refreshCount == 1)
    }

    @Test("an expired id is refreshed before its use")
    func expiry() async throws {
        await phone.setIDLife(-60)
        try await app.logIn()
        #expect(try await app.accessToken().hasSuffix(".1"))
    }

    @Test("callers share one refresh, which their cancellation does not end")
    func callers() async throws {
        let old = try await app.accessToken()
        await phone.at(.request) { for _ in 0..<200 { await Task.yield() } }
        try await withThrowingTaskGroup(of: String.self) { group in
            group.cancelAll()
            for _ in 0..<20 { group.addTask { try await app.accessToken(replacing: old) } }
            for try await id in group { #expect(id.hasSuffix(".1")) }
        }
        #expect(await phone.refreshCount == 1)
    }

    @Test("a login replaces a damaged value, and a storage that always refuses causes an error")
    func badStorage() async throws {
        await phone.overwrite(Data([0xFF]))
        await #expect(throws: Failure.loggedOut(reason: "no-login")) { try await app.use() }
        try await app.logIn()
        await phone.refuseReplacements()
        await #expect(throws: Failure.interrupted) { try await app.renew() }
    }

    @Test("only a session that began with a proof refreshes with one, and never without")
    func proofs() async throws {
        let signing = phone.process(signer: Signer())
        try await signing.renew()
        try await signing.logIn()
        try await signing.renew()
        await #expect(throws: Failure.needsSigner) { try await widget.renew() }
        let proofs = await phone.requests.map { $0.value(forHTTPHeaderField: "DPoP") != nil }
        #expect(proofs == [false, false, true, false, true])
    }

    @Test("a proof has the stored nonce, until the server demands another")
    func nonces() async throws {
        let signing = phone.process(signer: Signer())
        try await signing.logIn()
        let demand = Phone.reply(400, #"{"error": "use_dpop_nonce"}"#, ["DPoP-Nonce": "other"])
        await phone.answer("/auth/token", with: demand)
        await phone.at(.reply) { await phone.answer("/auth/token", with: nil) }
        for _ in 0..<2 { try await signing.renew() }
        let nonces = try await phone.requests.suffix(3).map { request in
            let proof = try #require(request.value(forHTTPHeaderField: "DPoP"))
            let text = String(proof.split(separator: ".")[1]) + "==="
            let claims = try #require(Data(base64Encoded: String(text.dropLast(text.count % 4))))
            return try (JSONSerialization.jsonObject(with: claims) as? [String: Any])?["nonce"]
        }
        #expect(nonces as? [String] == ["nonce 0", "other", "nonce 1"])
    }
}
