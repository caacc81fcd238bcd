// Tests the session middleware and the persist driver with the in-memory store.

import HTTPTypes
import HoldfastClient
import HoldfastHummingbird
import HoldfastTesting
import Hummingbird
import Logging
import NIOCore
import NIOEmbedded
import Testing

private struct Context: HoldfastRequestContext {
    var coreContext: CoreRequestContextStorage
    var session = RequestSession()

    init(source: Source) { coreContext = .init(source: source) }
}

private struct Notes: Codable, Sendable { var notes: [String] = [] }

@Suite("Sessions in Hummingbird")
struct SessionMiddlewareTests {
    private let store = InMemoryHoldfast()

    /// Sends a GET request through the middleware to one of the routes defined here.
    private func ask(
        _ path: String,
        cookie: String? = nil,
        agent: String = "a browser",
        bearer: String? = nil
    ) async throws -> Response {
        let router = Router(context: Context.self)
        if bearer == nil {
            router.add(middleware: HoldfastSessionMiddleware(client: store.client))
        } else {
            var configuration = HoldfastSessionMiddleware<Context>.Configuration()
            configuration.acceptsBearerTokens = true
            router.add(
                middleware: HoldfastSessionMiddleware(
                    client: store.client,
                    configuration: configuration
                )
            )
        }
        router.get("login") { _, context in
            try await context.session.logIn(as: "alice")
            return "in"
        }
        router.get("adopt") { _, context in
            var options = SessionOptions()
            options.guest = context.session.token
            try await context.session.logIn(as: "alice", options)
            #expect(context.session.current?.fields == ["cart": [1]])
            return "in"
        }
        router.get("fail") { _, context -> String in
            try await context.session.logIn(as: "alice")
            throw HTTPError(.conflict)
        }
        router.get("who") { _, context in try context.session.require().state.subject }
        router.get("prove") { _, context in
            try await context.session.stepUp(to: 2)
            return try context.session.require(assurance: 2).state.subject
        }
        router.get("note") { _, context in
            try await context.session.update(Notes.self) { $0.notes.append("a note") }
            return "noted"
        }
        router.get("reread") { _, context -> String in
            let before = try context.session.require()
            try await context.session.update(Notes()) { $0.notes.append("a note") }
            let after = try context.session.require()
            let notes = try after.attributes(Notes.self).notes
            #expect(notes == ["a note"])
            #expect(after.state.version > before.state.version)
            return "reread"
        }
        router.get("out") { _, context in
            try await context.session.logOut()
            return "out"
        }
        var head = HTTPRequest(method: .get, scheme: "https", authority: "host", path: "/" + path)
        head.headerFields[.userAgent] = agent
        head.headerFields[.authorization] = bearer.map { "bEarer  " + $0 }
        if let cookie { head.headerFields.append(HTTPField(name: .cookie, value: cookie)) }
        let source = ApplicationRequestContextSource(
            channel: EmbeddedChannel(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
        return try await router.buildResponder().respond(
            to: Request(head: head, body: RequestBody(buffer: ByteBuffer())),
            context: Context(source: source)
        )
    }

    /// Returns the cookie that a browser would send after this response.
    private func cookie(_ response: Response) throws -> String {
        let given = try #require(response.headers[.setCookie])
        return String(given.prefix { $0 != ";" })
    }

    @Test("a guest's fields survive the login, and its token does not")
    func guest() async throws {
        let guest = try await store.client.sessions.create(
            for: "guest:1",
            SessionOptions(fields: ["cart": [1]])
        )
        let cookie = "__Host-session=" + guest.token.rawValue
        #expect(try await ask("adopt", cookie: cookie).headers[.setCookie] != nil)
        #expect(try await ask("who", cookie: cookie).status == .unauthorized)
    }

    @Test("a bearer token gets a challenge and no cookie; a foreign one leaves the cookie alone")
    func bearer() async throws {
        var options = SessionOptions(idle: .seconds(86_400))
        let cookie =
            "__Host-session="
            + (try await store.client.sessions.create(for: "bob", options).token.rawValue)
        options.issuesRefreshToken = true
        let token = try await store.client.sessions.create(for: "alice", options).token.rawValue
        #expect(try await ask("who", bearer: token).status == .ok)
        #expect(try await ask("who", cookie: cookie, bearer: "a.jwt").status == .ok)
        store.advance(by: .seconds(900))
        let expired = try await ask("who", cookie: cookie, bearer: token)
        #expect(expired.headers[.wwwAuthenticate]?.contains("refresh it") == true)
        #expect(try await ask("out", bearer: token).headers[.setCookie] == nil)
        #expect(try await store.client.sessions.sessions(of: "alice") == [])
    }

    @Test("another cookie can neither pose as the session's cookie nor hide it")
    func foreignCookies() async throws {
        let own = try cookie(await ask("login"))
        for prefix in ["theme=dark\u{37e}", "\u{2000}", "a=b; \u{a0}", "x", "a="] {
            #expect(try await ask("who", cookie: prefix + own).status == .unauthorized)
        }
        for prefix in ["a=\u{600}; ", "a=b;", "a=b\u{37e}__Host-session=x; ", ";;\t"] {
            #expect(try await ask("who", cookie: prefix + own + "; z=1").status == .ok)
        }
    }

    @Test("the cookie is hidden from scripts, unencrypted connections and other hosts")
    func attributes() async throws {
        let response = try await ask("login")
        let given = try #require(response.headers[.setCookie]).split(separator: "; ")
        #expect(given[0].hasPrefix("__Host-session="))
        let wanted: Set<Substring> = ["Secure", "HttpOnly", "SameSite=Lax", "Path=/"]
        #expect(Set(given.dropFirst()) == wanted)
        #expect(response.headers[.cacheControl] == "no-store")
        let who = try await ask("who", cookie: try cookie(response))
        #expect(who.status == .ok)
        #expect(who.headers[.setCookie] == nil, "nothing has changed")
    }

    @Test("an id that the store does not know is rejected")
    func unknownToken() async throws {
        for value in [
            "x", "AAAAAAAAAAAAAAAAAAADxr.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACnB",
        ] {
            let response = try await ask("who", cookie: "__Host-session=" + value)
            #expect(response.status == .unauthorized)
            #expect(response.headers[.setCookie] == nil, "the browser may have a newer one by now")
        }
    }

    /// Handles appear in lists and logs: an attacker can build an id from one.
    @Test(
        "an id forged from another session's handle does not end that session",
        arguments: ["out", "login"]
    )
    func forgedToken(path: String) async throws {
        let victim = try cookie(try await ask("login"))
        let other = try cookie(try await ask("login"))
        let forged = victim.prefix { $0 != "." } + other.drop { $0 != "." }
        #expect(try await ask("who", cookie: String(forged)).status == .unauthorized)
        #expect(try await ask(path, cookie: String(forged)).status == .ok)
        #expect(try await ask("who", cookie: victim).status == .ok)
    }

    /// ASVS 7.2.4. After a rotation without a login, the previous id stays valid for a while.
    @Test("another login ends all earlier ids at once, whatever the level")
    func loggedInAgain() async throws {
        var policy = Policy(name: "default")
        policy.rotateAfter = .seconds(60)
        try await store.client.policies.set(policy)
        var old = [try cookie(try await ask("login"))]
        store.advance(by: .seconds(61))
        old.append(try cookie(try await ask("who", cookie: old[0])))
        #expect(try await ask("who", cookie: old[0]).status == .ok)
        old.append(try cookie(try await ask("prove", cookie: old[1])))
        let new = try cookie(try await ask("prove", cookie: old[2]))
        for cookie in old {
            let late = try await ask("who", cookie: cookie)
            #expect(late.status == .unauthorized)
            #expect(late.headers[.setCookie] == nil)
        }
        #expect(try await ask("who", cookie: new).status == .ok)
    }

    @Test("after a login without attributes, the first update starts from the initial value")
    func firstUpdate() async throws {
        let own = try cookie(try await ask("login"))
        for count in 1...2 {
            let response = try await ask("note", cookie: own)
            #expect(response.status == .ok)
            guard
                case .valid(let session) = try await store.client.sessions.validate(
                    try #require(
                        SessionToken(rawValue: String(own.drop { $0 != "=" }.dropFirst()))
                    ),
                    fields: .all
                )
            else {
                Issue.record("not valid")
                return
            }
            #expect(try session.attributes(Notes.self).notes.count == count)
        }
    }

    @Test("a handler reads its own update from the current session")
    func readsOwnUpdate() async throws {
        let own = try cookie(try await ask("login"))
        #expect(try await ask("reread", cookie: own).status == .ok)
    }

    @Test("the new id is sent even if the handler fails after the login")
    func failed() async throws {
        let response = try await ask("fail")
        #expect(response.status == .conflict)
        #expect(try await ask("who", cookie: try cookie(response)).status == .ok)
    }

    @Test("the id is rotated when due, even if no handler exists")
    func rotated() async throws {
        var policy = Policy(name: "default")
        policy.rotateAfter = .seconds(60)
        try await store.client.policies.set(policy)
        let old = try cookie(try await ask("login"))
        store.advance(by: .seconds(61))
        let new = try cookie(try await ask("nowhere", cookie: old))
        #expect(new != old)
        #expect(try cookie(try await ask("who", cookie: old)) == new, "another tab gets the same")
        store.advance(by: .seconds(601))
        #expect(try cookie(try await ask("who", cookie: old)) == new, "a lost cookie is sent again")
        #expect(try await ask("who", cookie: new).status == .ok)
        store.advance(by: .seconds(31))
        #expect(try await ask("who", cookie: old).status == .unauthorized)
    }

    @Test("after an origin mismatch a user can log out, or continue after another login")
    func originMismatch() async throws {
        var policy = Policy(name: "default")
        policy.agent = .exact
        policy.mismatch = .stepUp
        try await store.client.policies.set(policy)
        let own = try cookie(try await ask("login"))
        #expect(try await ask("who", cookie: own, agent: "another").status == .unauthorized)
        let proven = try await ask("prove", cookie: own, agent: "another")
        #expect(proven.status == .ok)
        let new = try cookie(proven)
        #expect(try await ask("who", cookie: new, agent: "another").status == .ok)
        #expect(try await ask("who", cookie: new).status == .unauthorized)
        #expect(try await ask("out", cookie: new).status == .ok)
        #expect(try await ask("who", cookie: new, agent: "another").status == .unauthorized)
    }

    @Test("another login replaces the session, even if the subject may have only one")
    func secondLogin() async throws {
        var policy = Policy(name: "default")
        policy.cap = .reject(above: 1)
        try await store.client.policies.set(policy)
        let first = try cookie(try await ask("login"))
        let second = try await ask("login", cookie: first)
        #expect(second.status == .ok)
        #expect(try await ask("who", cookie: first).status == .unauthorized)
        #expect(try await ask("who", cookie: try cookie(second)).status == .ok)
    }

    @Test("a logout ends the session and deletes the cookie")
    func loggedOut() async throws {
        let own = try cookie(try await ask("login"))
        let response = try await ask("out", cookie: own)
        #expect(try #require(response.headers[.setCookie]).contains("Max-Age=0"))
        #expect(try await ask("who", cookie: own).status == .unauthorized)
    }
}

@Suite("Persist driver for Hummingbird")
struct PersistDriverTests {
    private let store = InMemoryHoldfast()

    @Test("values expire in time, and create does not replace a value")
    func expiry() async throws {
        let driver = HoldfastPersistDriver(client: store.client)
        try await driver.create(key: "a", value: ["one"], expires: .seconds(60))
        await #expect(throws: PersistError.self) {
            try await driver.create(key: "a", value: ["two"], expires: nil)
        }
        #expect(try await driver.get(key: "a", as: [String].self) == ["one"])
        await #expect(throws: PersistError.self) { try await driver.get(key: "a", as: Int.self) }
        store.advance(by: .seconds(20))
        try await driver.set(key: "a", value: ["three"], expires: nil)
        let found = try #require(try await driver.getWithTTL(key: "a", as: [String].self))
        #expect(found.object == ["three"])
        #expect(found.ttl == .seconds(40), "the expiry is kept")
        store.advance(by: .seconds(41))
        #expect(try await driver.get(key: "a", as: [String].self) == nil)
        try await driver.set(key: "b", value: 7, expires: .seconds(9))
        try await driver.remove(key: "b")
        #expect(try await driver.getWithTTL(key: "b", as: Int.self) == nil)
    }
}
