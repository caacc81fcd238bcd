// Tests guarded routes, the token reply and uncaught refusals with the in-memory store.

import Foundation
import HTTPTypes
import HoldfastClient
import HoldfastHummingbird
import HoldfastTesting
import Hummingbird
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import TestKit
import Testing

private struct Account { var name: String }

private struct ReleasedContext: HoldfastRequestContext {
    var coreContext: CoreRequestContextStorage
    var session = RequestSession()

    init(source: Source) { coreContext = .init(source: source) }
}

@Suite("Users, tokens and refusals in Hummingbird")
struct UserMiddlewareTests {
    private let store = InMemoryHoldfast()
    private let log = RecordedLog()

    private func makeRouter<Context: HoldfastRequestContext>(_: Context.Type) -> Router<Context> {
        var settings = HoldfastSessionMiddleware<Context>.Configuration()
        settings.acceptsBearerTokens = true
        let router = Router(context: Context.self)
        router.add(
            middleware: HoldfastSessionMiddleware(client: store.client, configuration: settings)
        )
        router.get("login") { _, context in
            var options = SessionOptions()
            options.policy = "mobile"
            let session = try await context.session.logInDevice(as: "alice", options)
            return HoldfastTokenResponse(session)
        }
        return router
    }

    private func ask<Context>(
        _ router: Router<Context>,
        _ path: String,
        as subject: String? = nil,
        assurance: Int? = nil
    ) async throws -> (status: Int, headers: HTTPFields, body: String)
    where Context.Source == ApplicationRequestContextSource {
        var head = HTTPRequest(method: .get, scheme: "https", authority: "host", path: "/" + path)
        if let subject {
            var options = SessionOptions()
            options.assurance = assurance
            let session = try await store.client.sessions.create(for: subject, options)
            head.headerFields[.authorization] = "Bearer " + session.token.rawValue
        }
        let response = try await router.buildResponder().respond(
            to: Request(head: head, body: RequestBody(buffer: ByteBuffer())),
            context: Context(source: .init(channel: EmbeddedChannel(), logger: log.logger))
        )
        let body = Collector()
        try await response.body.write(body)
        return (response.status.code, response.headers, body.text.withLockedValue { $0 })
    }

    private struct Collector: ResponseBodyWriter {
        let text = NIOLockedValueBox("")

        func write(_ buffer: ByteBuffer) { text.withLockedValue { $0 += String(buffer: buffer) } }
        func finish(_: HTTPFields?) {}
    }

    @Test("a guarded route needs a session, its level and a user")
    func guarded() async throws {
        let router = makeRouter(HoldfastContext<Account>.self)
        let accounts = ["alice": Account(name: "Alice")]
        let members = router.group().addMiddleware {
            HoldfastUserMiddleware(assurance: 2) { session, _ in accounts[session.state.subject] }
        }
        members.get("name") { _, context in try context.requireUser().name }
        #expect(try await ask(router, "name", as: "alice", assurance: 2).body == "Alice")
        let refused: [(String?, Int, String)] = [
            (nil, 2, "Bearer"), ("alice", 1, #"acr_values="2""#), ("bob", 2, "invalid_token"),
        ]
        for (subject, level, challenge) in refused {
            let reply = try await ask(router, "name", as: subject, assurance: level)
            #expect(reply.status == 401)
            #expect(reply.headers[.wwwAuthenticate]?.contains(challenge) == true)
        }
    }

    @Test("a missing middleware is named")
    func missingMiddleware() async throws {
        let router = Router(context: HoldfastContext<String>.self)
        router.get("open") { _, context in try context.requireUser() }
        router.group().add(middleware: HoldfastUserMiddleware()).get("guarded") { _, _ in "in" }
        #expect(try await ask(router, "open").body.contains("needs HoldfastUserMiddleware"))
        #expect(try await ask(router, "guarded").body.contains("needs HoldfastSessionMiddleware"))
    }

    @Test("the token reply of a refresh has the new pair, and the time that the token has left")
    func tokens() async throws {
        try await store.client.policies.set(Policy.mobile())
        let router = makeRouter(HoldfastContext<String>.self)
        func members(_ body: String) throws -> [String: Any] {
            try JSONSerialization.jsonObject(with: Data(body.utf8)) as? [String: Any] ?? [:]
        }
        let login = try members(await ask(router, "login").body)
        let token = try #require(login["refresh_token"] as? String)
        store.advance(by: .seconds(3_600))
        router.get("refresh") { [store] _, context in
            HoldfastTokenResponse(try await context.session.refresh(token), at: store.now)
        }
        let reply = try await ask(router, "refresh")
        let pair = try members(reply.body)
        #expect(reply.headers[.cacheControl] == "no-store")
        #expect(
            pair.keys.sorted() == ["access_token", "expires_in", "refresh_token", "token_type"]
        )
        #expect(pair["expires_in"] as? Int == 900)
        #expect(pair["refresh_token"] as? String != token)
    }

    @Test("an uncaught refusal is logged, and the response says why")
    func refusals() async throws {
        let router = makeRouter(HoldfastContext<String>.self)
        let missing = try await ask(router, "login")
        #expect(missing.status == 500 && missing.body.contains("no such policy"))
        #expect(log.all(with: "no such policy").count == 1)
        var policy = Policy.mobile()
        policy.cap = .reject(above: 1)
        try await store.client.policies.set(policy)
        #expect(try await ask(router, "login").status == 200)
        let second = try await ask(router, "login")
        #expect(second.status == 409 && second.body.contains("session limit"))
    }

    @Test("with a context of an earlier release, outer middlewares still get the HoldfastError")
    func releasedContext() async {
        await #expect(throws: HoldfastError.self) {
            _ = try await ask(makeRouter(ReleasedContext.self), "login")
        }
        #expect(log.all(with: "no such policy").count == 1)
    }
}
