// Compiles the code of the documentation's pages and of the README, and runs it if it terminates.
// `scripts/tidy.py` compares each code block with this file.

import Configuration
import HoldfastClient
import HoldfastTesting
import Logging
import ServiceLifecycle
import Testing

private struct Basket: Codable, Sendable {
    var items: [String] = []
    var coupon: String?
}

@Suite("Pages of the documentation")
struct PageTests {
    private let store = InMemoryHoldfast()
    private var client: HoldfastClient { store.client }

    /// Never run: it needs a cluster and does not terminate.
    private func service() async throws {
        let client = HoldfastClient(
            configuration: .init(seeds: [
                (host: "10.0.0.1", port: 7101), (host: "10.0.0.2", port: 7101),
                (host: "10.0.0.3", port: 7101),
            ]),
            logger: Logger(label: "sessions")
        )
        let services = ServiceGroup(services: [client], logger: Logger(label: "application"))
        try await services.run()
    }

    /// Never run: it needs a cluster.
    private func readme(logger: Logger) async throws {
        let client = HoldfastClient(
            configuration: .init(seeds: [
                (host: "127.0.0.1", port: 7101), (host: "127.0.0.1", port: 7102),
                (host: "127.0.0.1", port: 7103),
            ]),
            logger: logger
        )
        Task { try await client.run() }  // in a server: ServiceGroup(services: [client], ...)
        let session = try await client.sessions.create(for: "alice")
        switch try await client.sessions.validate(session.token) {
        case .valid(let valid): print(valid.state.subject)
        case .expired, .revoked, .mismatch, .unknown: print("please log in")
        }
    }

    @Test("signs of theft")
    func theft() async throws {
        let installationID = "f3a1c07e"
        var policy = Policy(name: "default")
        policy.tracksPlaces = true
        try await client.policies.set(policy)

        var options = SessionOptions()
        options.deviceID = installationID
        options.place = "DE"
        let session = try await client.sessions.create(for: "user-17", options)
        if (session.deviceRecognition?.assurance ?? 0) < 2 { print("ask for a second factor") }
        let found = try await client.sessions.validate(session.token, from: Origin(place: "BR"))
        if case .valid(let valid) = found, valid.placeAlert == .twoPlaces {
            print("ask for a second factor")
        }
        #expect(try await client.sessions.history(of: "user-17").first?.kind == .moved)
    }

    @Test("a session")
    func session() async throws {
        let session = try await client.sessions.create(for: "user-17")
        switch try await client.sessions.validate(session.token) {
        case .valid(let found): print("go on, \(found.state.subject)")
        case .expired, .revoked, .mismatch, .unknown: print("please log in")
        }
        try await client.sessions.revoke(session.token, reason: "logout")
        #expect(try await answer(to: session.token) == 401)
    }

    @Test("rotating a token, and listing devices")
    func devices() async throws {
        let session = try await client.sessions.create(for: "user-17")
        let login = try await client.sessions.rotate(session.token, assurance: 2)
        if case .rotated(let new) = login { print("the cookie is now \(new.token.rawValue)") }
        for device in try await client.sessions.sessions(of: "user-17") {
            print(device.handle, device.device, device.agent)
        }
        try await client.sessions.revokeAll(of: "user-17", reason: "the password was changed")
        #expect(try await client.sessions.sessions(of: "user-17").isEmpty)
    }

    private func answer(to token: SessionToken) async throws -> Int {
        do {
            let found = try await client.sessions.validate(token, deadline: .seconds(2))
            if case .valid = found { return 200 }
            return 401
        } catch {
            return 503
        }
    }

    @Test("when the cluster does not answer")
    func unreachable() async throws {
        let session = try await client.sessions.create(for: "user-17")
        #expect(try await answer(to: session.token) == 200)
        store.isReachable = false
        #expect(try await answer(to: session.token) == 503)
    }

    @Test("values in a session")
    func values() async throws {
        func pay(_ fence: Int64) async throws -> Bool { fence > 0 }
        let token = try await client.sessions.create(for: "user-17", attributes: Basket()).token
        try await client.sessions.update(Basket(), of: token) { $0.items.append("a book") }
        let isPaid = try await client.sessions.withLock(token, lease: .seconds(5)) { fence in
            try await pay(fence)
        }
        #expect(isPaid == true)
    }

    @Test("rules for sessions")
    func rules() async throws {
        var policy = Policy(name: "bank", preset: .owaspHigh)
        policy.cap = .evict(above: 3)
        policy.agent = .family
        policy.mismatch = .stepUp
        try await client.policies.set(policy)
        var options = SessionOptions()
        options.policy = "bank"
        options.agent = "Firefox/146.0"
        let session = try await client.sessions.create(for: "user-17", options)
        let here = Origin(agent: "Firefox/147.0")
        let found = try await client.sessions.validate(session.token, from: here)
        guard case .valid = found else {
            Issue.record("\(found)")
            return
        }
    }

    @Test("reading events until the task is cancelled")
    func events() async throws {
        _ = try await client.sessions.create(for: "user-17")
        let kept = Locked([EventCursor.start])
        let saved = EventCursor.start
        func save(_ cursor: EventCursor) {
            kept.withLock { $0.append(cursor) }
            withUnsafeCurrentTask { $0?.cancel() }
        }
        let reader = Task {
            var cursor = saved
            while !Task.isCancelled {
                do {
                    for try await page in client.sessions.events(after: cursor) {
                        for event in page.events { print(event.at, event.kind, event.subject) }
                        cursor = page.cursor
                        save(cursor)
                    }
                } catch {
                    print("no events are read:", error)
                    try await Task.sleep(for: .seconds(1))
                }
            }
        }
        try await reader.value
        #expect(kept.withLock { $0.count } == 2)
    }

    /// Never run: the test's environment lacks the variable.
    private func settings() throws {
        let settings = ConfigReader(provider: EnvironmentVariablesProvider())
        let found = try HoldfastClient.Configuration(reader: settings.scoped(to: "holdfast"))
        print(found.seeds)
    }

    @Test("the in-memory store")
    func inMemory() async throws {
        let store = InMemoryHoldfast()
        let session = try await store.client.sessions.create(for: "alice")
        store.advance(by: .seconds(1_900))
        #expect(try await store.client.sessions.validate(session.token) == .expired)
    }
}
