// Tests storing Codable values in sessions, against the in-memory store.

import HoldfastClient
import HoldfastTesting
import Testing

@Suite("Attributes")
struct AttributesTests {
    struct Cart: Codable, Sendable, Equatable {
        struct Book: Codable, Sendable, Equatable { var title: String }

        var name = "A \"quoted\", {odd} name: \\ü"
        var count = 0
        var books: [Book] = []
        var coupon: String?
    }

    private let store = InMemoryHoldfast()
    private var sessions: Sessions { store.client.sessions }

    @Test("each property is stored as a field and read back unchanged")
    func roundTrip() async throws {
        var cart = Cart()
        cart.books = [Cart.Book(title: "a,b]}"), Cart.Book(title: "\"")]
        let token = try await sessions.create(for: "alice", attributes: cart).token
        let fields = try #require(try await sessions.fields(of: token))
        #expect(Set(fields.keys) == ["name", "count", "books"])
        #expect(fields["count"] == Array("0".utf8))
        guard case .valid(let session) = try await sessions.validate(token, fields: .all) else {
            Issue.record("not valid")
            return
        }
        #expect(try session.attributes(Cart.self) == cart)
        #expect(throws: HoldfastError.self) { try session.attributes([Int].self) }
        await #expect(throws: HoldfastError.self) {
            try await sessions.create(for: "alice", attributes: [1, 2])
        }
    }

    @Test("an update writes only the changed properties, including those set to nil")
    func update() async throws {
        let token = try await sessions.create(for: "alice", attributes: Cart()).token
        let first = try await sessions.update(Cart.self, of: token) { cart in
            cart.count = 3
            cart.coupon = "SPRING"
        }
        #expect(first?.coupon == "SPRING")
        let second = try await sessions.update(Cart.self, of: token) { $0.coupon = nil }
        #expect(second?.count == 3)
        let third = try await sessions.update(Cart.self, of: token) { _ in }
        #expect(third == second)
        #expect(third?.coupon == nil)
        try await sessions.revoke(token)
        #expect(try await sessions.update(Cart.self, of: token) { $0.count = 9 } == nil)
    }

    struct Basket: Codable, Sendable, Equatable {
        var items: [String] = []
        var amounts: [String: Int] = [:]
        var coupon: String?
    }

    @Test("keys are stored in order, so an update does not rewrite an unchanged dictionary")
    func keyOrder() async throws {
        let names = "abcdefghijkl".map { String($0) }
        let basket = Basket(amounts: Dictionary(uniqueKeysWithValues: names.map { ($0, 1) }))
        let token = try await sessions.create(for: "alice", attributes: basket).token
        try await sessions.update(Basket.self, of: token) { $0.amounts.reserveCapacity(1_000) }
        let members: [String] = names.map { "\"\($0)\":1" }
        let expected = "{\(members.joined(separator: ","))}"
        let fields = try #require(try await sessions.fields(of: token))
        #expect(fields["amounts"] == Array(expected.utf8))
    }

    private struct Order: Codable, Sendable {
        enum Size: String, Codable, Sendable { case small }
        struct Item: Codable, Sendable { var size: Size }

        var items: [String: Item]
    }

    @Test("a coding error names the kind and the path, and no part of a value")
    func codingErrors() async throws {
        let stored = ["items": ["secret-key": ["size": "secret-size"]]]
        let token = try await sessions.create(for: "alice", attributes: stored).token
        let decoding = await #expect(throws: HoldfastError.self) {
            try await sessions.update(Order.self, of: token) { _ in }
        }
        let message = decoding?.message ?? ""
        #expect(message.contains("invalid value at 'items.*.size'"))
        #expect(!message.contains("secret"))
        let encoding = await #expect(throws: HoldfastError.self) {
            try await sessions.create(for: "alice", attributes: ["price": Double.infinity])
        }
        #expect(encoding?.message.contains("invalid value at") == true)
        #expect(encoding?.message.contains("inf") == false)
    }

    /// `logIn` in HoldfastHummingbird creates such sessions.
    @Test("after a login without attributes, lists are empty")
    func lists() async throws {
        let token = try await sessions.create(for: "alice").token
        let basket = try await sessions.update(Basket.self, of: token) { $0.items.append("a book") }
        #expect(basket == Basket(items: ["a book"]))
        let fields = try #require(try await sessions.fields(of: token))
        #expect(Set(fields.keys) == ["items", "amounts"], "others can read the whole")
    }

    @Test("missing properties come from the initial value and are stored")
    func initial() async throws {
        let token = try await sessions.create(for: "alice").token
        let refusal = await #expect(throws: HoldfastError.self) {
            try await sessions.update(Cart.self, of: token) { $0.count += 1 }
        }
        #expect(refusal?.code == .undecodable, "0 may not be the property's default")
        #expect(try await sessions.fields(of: token) == [:])
        // CSRF tokens are created this way: the next request must find the same one.
        let untouched = try await sessions.update(Cart(count: 4), of: token) { _ in }
        #expect(untouched == Cart(count: 4))
        #expect(try await sessions.update(Cart(count: 5), of: token) { _ in }?.count == 4)
        let cart = try await sessions.update(Cart(count: 4), of: token) { $0.count += 1 }
        #expect(cart == Cart(count: 5))
        #expect(try await sessions.update(Cart.self, of: token) { $0.count += 1 }?.count == 6)
        #expect(try await sessions.update(Cart(count: 4), of: token) { _ in }?.count == 6)
        guard case .valid(let session) = try await sessions.validate(token, fields: .all) else {
            Issue.record("not valid")
            return
        }
        #expect(try session.attributes(Cart()).count == 6)
    }

    private struct Offer: Codable, Sendable, Equatable {
        var coupon: String? = "WELCOME"
        var count = 0
    }

    @Test("a property that was set to nil stays nil, whatever the initial value")
    func removedDefault() async throws {
        let token = try await sessions.create(for: "alice").token
        try await sessions.update(Offer(), of: token) { $0.coupon = nil }
        let offer = try await sessions.update(Offer(), of: token) { $0.count += 1 }
        #expect(offer == Offer(coupon: nil, count: 1))
    }

    @Test("an initial value does not hide a field that is not JSON")
    func unreadable() async throws {
        let token = try await sessions.create(for: "alice").token
        try await sessions.set(["count": Array("many".utf8)], in: token)
        await #expect(throws: HoldfastError.self) {
            try await sessions.update(Cart(), of: token) { $0.count += 1 }
        }
        #expect(try await sessions.fields(of: token) == ["count": Array("many".utf8)])
    }

    /// Mostly tests that this compiles.
    private actor Shop {
        var changes = 0

        func buy(_ sessions: Sessions, _ token: SessionToken) async throws {
            try await sessions.update(Basket.self, of: token) { basket in
                basket.items.append("a book")
                changes += 1
            }
            try await sessions.withLock(token, lease: .seconds(5)) { _ in changes += 1 }
        }
    }

    @MainActor private final class Model {
        var changes = 0

        func buy(_ sessions: Sessions, _ token: SessionToken) async throws {
            try await sessions.update(Basket(), of: token) { basket in
                basket.items.append("a book")
                changes += 1
            }
            try await sessions.withLock(token, lease: .seconds(5)) { _ in await count() }
        }

        func count() async { changes += 1 }
    }

    @Test("closures run on the caller's actor")
    func isolation() async throws {
        let token = try await sessions.create(for: "alice", attributes: Basket()).token
        let shop = Shop()
        try await shop.buy(sessions, token)
        #expect(await shop.changes == 2)
        let model = Model()
        try await model.buy(sessions, token)
        #expect(await model.changes == 2)
    }

    @Test("foreign fields neither replace a property nor make the value unreadable")
    func foreign() async throws {
        let token = try await sessions.create(for: "alice", attributes: Cart()).token
        try await sessions.set(["theme": Array("dark".utf8)], in: token)
        let forged = Array(#"1,"coupon":"FREE""#.utf8)
        try await sessions.set(["visits": forged + [0x22]], in: token)
        let cart = try await sessions.update(Cart.self, of: token) { $0.count += 1 }
        #expect(cart?.coupon == nil)
        #expect(cart?.count == 1)
    }

    @Test("a removed dictionary key is gone, even if values cannot be null")
    func removed() async throws {
        let token = try await sessions.create(for: "alice", attributes: ["a": 1, "b": 2]).token
        _ = try await sessions.update([String: Int].self, of: token) { $0["a"] = nil }
        let left = try await sessions.update([String: Int].self, of: token) { _ in }
        #expect(left == ["b": 2])
    }

    @Test("after a conflict the change is applied again, and no change is lost")
    func races() async throws {
        let token = try await sessions.create(for: "alice", attributes: Cart()).token
        let sessions = sessions
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<4 {
                group.addTask { try await sessions.update(Cart.self, of: token) { $0.count += 1 } }
            }
            try await group.waitForAll()
        }
        #expect(try await sessions.update(Cart.self, of: token) { _ in }?.count == 4)
    }
}
