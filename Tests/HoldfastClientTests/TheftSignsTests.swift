// Tests places, device ids, the history and erasure, from the client to the state machine.

import Bytes
import HoldfastClient
import HoldfastTesting
import HoldfastWire
import Testing

@Suite("Signs of theft in the client")
struct TheftSignsTests {
    private let store = InMemoryHoldfast()
    private var sessions: Sessions { store.client.sessions }

    private func trackPlaces() async throws {
        var policy = Policy(name: "default")
        policy.tracksPlaces = true
        try await store.client.policies.set(policy)
        #expect(try await store.client.policies.list().map(\.policy.tracksPlaces) == [true])
    }

    @discardableResult
    private func logIn(device: String? = nil, refresh: Bool = false) async throws -> Session {
        var options = SessionOptions()
        (options.ip, options.place, options.device) = ("192.0.2.1", "DE", "a laptop")
        (options.deviceID, options.assurance, options.issuesRefreshToken) = (device, 2, refresh)
        return try await sessions.create(for: "alice", options)
    }

    private func alert(_ login: Session, in place: String) async throws -> ValidSession.PlaceAlert?
    {
        let origin = Origin(ip: "192.0.2.2", place: place)
        guard case .valid(let valid) = try await sessions.validate(login.token, from: origin) else {
            Issue.record("the session is not valid")
            return nil
        }
        return valid.placeAlert
    }

    @Test("alternating places reach the validation, the list and the history")
    func places() async throws {
        try await trackPlaces()
        let login = try await logIn()
        var alerts: [ValidSession.PlaceAlert?] = []
        for place in ["DE", "BR", "DE", "BR"] { alerts.append(try await alert(login, in: place)) }
        #expect(alerts == [nil, .moved, .moved, .twoPlaces])
        let listed = try #require(try await sessions.sessions(of: "alice").first)
        #expect([listed.ip, listed.lastIP, listed.lastPlace] == ["192.0.2.1", "192.0.2.2", "BR"])
        #expect(
            try await sessions.history(of: "alice").map(\.kind) == [.twoPlaces, .moved, .created]
        )
        #expect(try await sessions.history(of: "alice", count: 1).map(\.reason) == ["BR"])
    }

    @Test("the place of a step-up is no move")
    func rotation() async throws {
        try await trackPlaces()
        let origin = Origin(ip: "198.51.100.1", agent: "a browser", place: "FR")
        guard case .rotated(let new) = try await sessions.rotate(logIn().token, boundTo: origin)
        else {
            Issue.record("the session was not rotated")
            return
        }
        #expect(try await sessions.sessions(of: "alice").map(\.lastPlace) == ["FR"])
        #expect(try await alert(new, in: "FR") == nil)
        #expect(try await alert(new, in: "BR") == .moved)
    }

    @Test("a refresh sends its place")
    func refresh() async throws {
        try await trackPlaces()
        let token = try #require(try await logIn(refresh: true).refreshToken)
        _ = try await sessions.refresh(token, from: Origin(place: "FR"))
        #expect(try await sessions.sessions(of: "alice").map(\.lastPlace) == ["FR"])
    }

    @Test("nothing is reported without the policy and a device id")
    func unused() async throws {
        let login = try await logIn()
        #expect(login.deviceRecognition == nil)
        #expect(try await alert(login, in: "BR") == nil)
        #expect(try await sessions.sessions(of: "alice").map(\.lastIP) == [nil])
    }

    @Test("a login learns whether its device is known", arguments: [false, true])
    func devices(refresh: Bool) async throws {
        var answers: [Session.DeviceRecognition] = []
        for id in ["a", "a", "b"] {
            let login = try await logIn(device: id, refresh: refresh)
            answers.append(try #require(login.deviceRecognition))
        }
        #expect(answers.map(\.status) == [.first, .known, .new])
        #expect(answers.map(\.assurance) == [0, 2, 0])
        let events = try await sessions.history(of: "alice").filter { $0.kind == .newDevice }
        #expect(events.map(\.reason) == ["a laptop"])
        for id in ["", String(repeating: "x", count: 257)] {
            await #expect(throws: HoldfastError.self) { try await logIn(device: id) }
        }
    }

    @Test("an erasure keeps the ended handles for a reader, and nothing about the subject")
    func forget() async throws {
        let cursor = try await sessions.eventPage(after: .now).cursor
        let login = try await logIn(device: "a")
        #expect(try await sessions.forget("alice", by: "support") == 1)
        #expect(try await sessions.forget("alice") == 0)
        #expect(try await sessions.history(of: "alice") == [])
        let page = try await sessions.eventPage(after: cursor)
        #expect(page.lostGroups == 0)
        #expect(page.events.map(\.kind) == [.created, .revoked])
        for event in page.events {
            #expect(event.handle == login.state.handle && event.subject == "" && event.ip == "")
        }
        #expect(try await logIn(device: "a").deviceRecognition?.status == .first)
    }

    @Test("expired events are reported as lost only to a reader that has not read them")
    func expiredEvents() async throws {
        let behind = try await sessions.eventPage(after: .now).cursor
        try await sessions.revoke(try await logIn().token)
        store.advance(by: .seconds(30 * 86_400 - 1))
        let read = try await sessions.eventPage(after: behind)
        #expect(read.events.count == 2)
        store.advance(by: .seconds(2 * 86_400))
        #expect(try await sessions.history(of: "alice") == [])
        #expect(try await sessions.eventPage(after: read.cursor).lostGroups == 0)
        let late = try await sessions.auditPage(after: behind, limit: 10)
        #expect(late.lostGroups == 1 && late.cursor == read.cursor)
    }
}
