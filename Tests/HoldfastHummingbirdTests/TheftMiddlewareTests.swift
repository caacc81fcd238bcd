// Tests places, the device cookie and erasure through the middleware, with the in-memory store.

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

/// A browser with its cookies, and the application that it visits.
private final class Browser {
    var jar: [String: String] = [:]
    private let router = Router(context: Context.self)
    private let placeHeader: HTTPField.Name

    init(_ store: InMemoryHoldfast) throws {
        let placeHeader = try #require(HTTPField.Name("X-Place"))
        self.placeHeader = placeHeader
        var cookies = HoldfastSessionMiddleware<Context>.Configuration()
        cookies.deviceCookieName = "__Host-device"
        cookies.origin = { request, _ in
            Origin(agent: request.headers[.userAgent], place: request.headers[placeHeader])
        }
        router.add(
            middleware: HoldfastSessionMiddleware(client: store.client, configuration: cookies)
        )
        router.get("login") { _, context -> HTTPResponse.Status in
            try await context.session.logIn(as: "alice")
            if context.session.deviceRecognition?.status == .new { throw HTTPError(.forbidden) }
            return .ok
        }
        router.get("account") { _, context -> String in
            guard context.session.placeAlert != .twoPlaces else { throw HTTPError(.forbidden) }
            return try context.session.require().state.subject
        }
        router.get("prove") { _, context -> HTTPResponse.Status in
            try await context.session.stepUp(to: 2)
            return .ok
        }
        router.get("forget") { _, context in "\(try await context.session.forget())" }
    }

    func visit(_ path: String, from place: String = "DE") async throws -> HTTPResponse.Status {
        var head = HTTPRequest(method: .get, scheme: "https", authority: "host", path: "/" + path)
        head.headerFields[placeHeader] = place
        head.headerFields[.cookie] = jar.map { "\($0.key)=\($0.value)" }.joined(separator: "; ")
        let request = Request(head: head, body: RequestBody(buffer: ByteBuffer()))
        let context = Context(source: .init(channel: EmbeddedChannel(), logger: Logger(label: "")))
        let response = try await router.buildResponder().respond(to: request, context: context)
        for cookie in response.headers[values: .setCookie] {
            let pair = cookie.prefix { $0 != ";" }.split(separator: "=").map { String($0) }
            jar[pair[0]] = pair.dropFirst().first
        }
        return response.status
    }
}

@Suite("Signs of theft in Hummingbird")
struct TheftMiddlewareTests {
    private let store = InMemoryHoldfast()

    @Test("a handler sees two places until a step-up")
    func places() async throws {
        var policy = Policy(name: "default")
        policy.tracksPlaces = true
        try await store.client.policies.set(policy)
        let browser = try Browser(store)
        #expect(try await browser.visit("login") == .ok)
        #expect(try await browser.visit("account", from: "BR") == .ok)
        #expect(try await browser.visit("account") == .ok)
        #expect(try await browser.visit("account", from: "BR") == .forbidden)
        #expect(try await browser.visit("account") == .forbidden)
        #expect(try await browser.visit("prove") == .ok)
        #expect(try await browser.visit("account") == .ok)
    }

    @Test(
        "a browser without a valid device cookie is new until its second factor",
        arguments: [nil, "", String(repeating: "a", count: 300), String(repeating: ",", count: 32)]
    )
    func devices(cookie: String?) async throws {
        let (first, second) = (try Browser(store), try Browser(store))
        for path in ["login", "prove", "login"] { #expect(try await first.visit(path) == .ok) }
        second.jar["__Host-device"] = cookie
        for _ in 1...2 { #expect(try await second.visit("login") == .forbidden) }
        #expect(second.jar["__Host-device"] != cookie)
        for path in ["prove", "login"] { #expect(try await second.visit(path) == .ok) }
    }

    @Test("an erasure needs a login, and deletes the session's cookie")
    func forget() async throws {
        let browser = try Browser(store)
        #expect(try await browser.visit("forget") == .unauthorized)
        #expect(browser.jar.isEmpty)
        for path in ["login", "forget"] { #expect(try await browser.visit(path) == .ok) }
        #expect(browser.jar["__Host-session"] == nil)
        #expect(try await store.client.sessions.history(of: "alice") == [])
    }
}
