// Tests refresh tokens, keys, guests and the calls on a subject, from the client to the state
// machine.

import Crypto
import HoldfastClient
import HoldfastTesting
import Testing

@Suite("Phones")
struct PhoneTests {
    private let store = InMemoryHoldfast()
    private var sessions: Sessions { store.client.sessions }

    private func options(_ change: (inout SessionOptions) -> Void) -> SessionOptions {
        var options = SessionOptions()
        change(&options)
        return options
    }

    private func refreshed(_ refresh: Session.Refresh) -> Session? {
        if case .refreshed(let session) = refresh { session } else { nil }
    }

    private func valid(_ token: SessionToken) async throws -> ValidSession? {
        if case .valid(let session) = try await sessions.validate(token, fields: .all) {
            session
        } else {
            nil
        }
    }

    @Test("login, refresh, repeat, step-up and theft under the preset")
    func life() async throws {
        try await store.client.policies.set(.mobile())
        #expect(try await store.client.policies.list().first?.policy.tokenLifetime == .seconds(900))
        let login = try await sessions.create(
            for: "alice",
            options { ($0.policy, $0.issuesRefreshToken, $0.methods) = ("mobile", true, "pwd") }
        )
        let first = try #require(login.refreshToken)
        #expect(
            Session.RefreshToken(rawValue: first.rawValue) == first
                && SessionToken(rawValue: first.rawValue) == nil
        )
        var dumped = ""
        dump(login, to: &dumped)
        #expect(!"\(dumped) \(login)".contains(first.rawValue.suffix(30)))
        store.advance(by: .seconds(900))
        #expect(try await sessions.check(login.token) == (.expired, true))
        let second = try #require(refreshed(try await sessions.refresh(first)))
        #expect(
            refreshed(try await sessions.refresh(first)) == second
                && second.state.handle == login.state.handle
        )
        #expect(try await valid(second.token)?.tokenExpiresAt == second.tokenExpiresAt)
        let token = try #require(second.refreshToken)
        let third = try #require(
            refreshed(try await sessions.refresh(token, assurance: 2, methods: "hwk"))
        )
        #expect(try await valid(third.token)?.methods == "hwk")
        #expect(try await sessions.refresh(first) == .reused)
        #expect(try await valid(third.token) == nil)
    }

    @Test("a device signs each refresh token")
    func proof() async throws {
        var policy = Policy.mobile(name: "default")
        policy.proofEvery = .seconds(900)
        try await store.client.policies.set(policy)
        let key = P256.Signing.PrivateKey()
        let publicKey = Array(key.publicKey.x963Representation)
        let login = try await sessions.create(
            for: "alice",
            options { ($0.issuesRefreshToken, $0.publicKey) = (true, publicKey) }
        )
        let token = try #require(login.refreshToken)
        #expect(try await sessions.refresh(token) == .mismatch(Mismatch(parts: [.key])))
        let signature = Array(try key.signature(for: Array(token.rawValue.utf8)).rawRepresentation)
        let proof = Session.DeviceProof(publicKey: publicKey, signature: signature)
        let next = try #require(
            refreshed(try await sessions.refresh(token, proof: proof))?.refreshToken
        )
        await #expect(throws: HoldfastError.self) { try await sessions.refresh(next, proof: proof) }
        #expect(try await sessions.revoke(refreshToken: token))
        let twoKeys = options { ($0.keyProof, $0.publicKey) = ("a.b.c", publicKey) }
        let error = await #expect(throws: HoldfastError.self) {
            try await sessions.create(for: "alice", twoKeys)
        }
        #expect(error?.code == .invalidArgument)
    }

    @Test(
        "a key gets the same session for ten minutes, and only with the same request",
        arguments: [true, false]
    )
    func key(refreshes: Bool) async throws {
        let request = options {
            ($0.requestKey, $0.issuesRefreshToken, $0.fields) = (
                "7", refreshes, ["a": [1], "b": [2]]
            )
        }
        let login = try await sessions.create(for: "alice", request)
        store.advance(by: .seconds(599))
        #expect(try await sessions.create(for: "alice", request) == login)
        #expect(
            try await InMemoryHoldfast().client.sessions.create(for: "alice", request).token
                != login.token,
            "a weak key does not make the id guessable"
        )
        var other = request
        other.assurance = 3
        for (attempt, seconds) in [(other, 0), (request, 1)] {
            store.advance(by: .seconds(seconds))
            let error = await #expect(throws: HoldfastError.self) {
                try await sessions.create(for: "alice", attempt)
            }
            #expect(error?.refusal == .conflict)
        }
        #expect(try await sessions.sessions(of: "alice").count == 1)
    }

    @Test("a guest becomes a user; a refused login leaves the guest, and a user passes on nothing")
    func guest() async throws {
        let guest = try await sessions.create(
            for: "guest:1",
            SessionOptions(fields: ["cart": [1], "role": [2]])
        )
        var request = options {
            ($0.guest, $0.requestKey, $0.fields, $0.assurance, $0.policy) = (
                guest.token, "k", ["role": [3]], 1, "none"
            )
        }
        await #expect(throws: HoldfastError.self) {
            try await sessions.create(for: "alice", request)
        }
        #expect(try await valid(guest.token) != nil)
        request.policy = nil
        let login = try await sessions.create(for: "alice", request)
        #expect(
            try await sessions.create(for: "alice", request) == login && login.guest == .adopted
        )
        #expect(try await valid(login.token)?.fields == ["cart": [1], "role": [3]])
        #expect(try await valid(guest.token) == nil)
        let next = try await sessions.create(for: "bob", options { $0.guest = login.token })
        #expect(try await valid(next.token)?.fields == [:] && next.guest?.rawValue == "revoked")
        #expect(try await valid(login.token) == nil)
    }

    @Test("a step-up by an old token ends that, its successor and their children")
    func stepUp() async throws {
        let app = try await sessions.create(
            for: "alice",
            SessionOptions(fields: ["push": [1], "role": [2]])
        )
        let view = try await sessions.create(for: "alice", options { $0.parent = app.token })
        guard case .rotated(let next) = try await sessions.rotateUntilUsed(app.token) else {
            Issue.record("not rotated"); return
        }
        let listed = try await sessions.sessions(of: "alice", fields: ["push"])
        #expect(listed.map(\.parent) == [next.token.handle, nil])
        #expect(listed.map(\.fields) == [[:], ["push": [1]]])
        _ = try await sessions.rotate(app.token, assurance: 2)
        for ended in [app, next, view] { #expect(try await valid(ended.token) == nil) }
        #expect(try await sessions.sessions(of: "alice").map(\.assurance) == [2])
    }

    @Test("an old token keeps its old methods")
    func methods() async throws {
        let login = try await sessions.create(for: "alice", options { $0.methods = "pwd" })
        let rotation = try await sessions.rotate(login.token, grace: .seconds(30), methods: "hwk")
        guard case .rotated(let new) = rotation else {
            Issue.record("not rotated"); return
        }
        #expect(
            try await [valid(login.token)?.methods, valid(new.token)?.methods] == ["pwd", "hwk"]
        )
        #expect(try await sessions.rotate(login.token) == .revoked)
    }

    @Test("pages, fields of all sessions, and the end of one's own device")
    func subject() async throws {
        var logins: [Session] = []
        for _ in 0..<5 { logins.append(try await sessions.create(for: "alice")) }
        let first = try await sessions.page(of: "alice", count: 2)
        #expect(try await !sessions.revoke(logins[1].state.handle, of: "bob"))
        #expect(try await sessions.revoke(logins[1].state.handle, of: "alice"))
        let last = try await sessions.page(of: "alice", after: first.cursor, count: 3)
        #expect(
            (first.sessions + last.sessions).map(\.handle) == logins.map(\.state.handle)
                && last.cursor == nil
        )
        #expect(try await sessions.setAll(["REQ": [1], "role": [2]], of: "alice") == 4)
        #expect(try await sessions.unsetAll(["role"], of: "alice") == 4)
        #expect(try await valid(logins[4].token)?.fields == ["REQ": [1]])
    }
}
