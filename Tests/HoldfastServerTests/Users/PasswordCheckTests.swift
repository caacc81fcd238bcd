// Counts the slow hashes that logins cause.

import Commands
import Foundation
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Secrets
import StateMachine
import Testing

@testable import HoldfastServer
@testable import HttpPort

@Suite("Slow password checks")
struct PasswordCheckTests {
    private let hashes = NIOLockedValueBox(0)
    private let users: UserDirectory
    private let loop = MultiThreadedEventLoopGroup.singleton.next()

    private var hashCount: Int { hashes.withLockedValue { $0 } }

    init() {
        // A verifier ends with its password. Like scrypt, the check ignores zero bytes at the end.
        users = UserDirectory(groupCount: 1) { [hashes] verifiers, password in
            hashes.withLockedValue { $0 += 1 }
            let text = String(decoding: password.filter { $0 != 0 }, as: UTF8.self)
            return verifiers.first { $0.text == "scrypt$salt$" + text }
        }
    }

    private static func user(_ name: String, _ password: String) -> User {
        let verifier = ArraySlice("scrypt$salt$\(password)".utf8)
        return User(name: ArraySlice(name.utf8), role: .check, verifier: verifier)
    }

    /// Returns the name of the user that an OAuth client logs in as.
    private func logIn(_ credentials: String) async throws -> String? {
        let header = "Authorization: Basic " + Data(credentials.utf8).base64EncodedString()
        let readings = HttpLogin.readings(of: try .get("/", header), from: .formEncodedBasic, users)
        let outcome = loop.makePromise(of: HttpLogin.Outcome.self)
        users.logIn(readings, on: loop) { outcome.succeed($0) }
        guard case .accepted(let user) = try await outcome.futureResult.get() else { return nil }
        return String(decoding: user.name, as: UTF8.self)
    }

    @Test(
        "a right password is hashed at its first use only, in each of its forms",
        arguments: [
            ("plus:a+b", "plus"), ("plus:a%2Bb", "plus"), ("percent:1%41", "percent"),
            ("a+b:secret", "a+b"), ("a%2Bb:secret", "a+b"), ("ops:night:p+q", "ops:night"),
            ("ops:x:y", "ops"), ("plus:a+b\0", "plus"),
        ]
    )
    func rightPassword(credentials: String, name: String) async throws {
        _ = users.replace(with: [
            Self.user("plus", "a+b"), Self.user("percent", "1%41"), Self.user("a+b", "secret"),
            Self.user("ops", "x:y"), Self.user("ops:night", "p+q"),
        ])
        #expect(try await logIn(credentials) == name)
        #expect(1...3 ~= hashCount)
        // Another form of the same password does not displace this one.
        #expect(try await logIn(credentials + "\0") == name)
        let later = hashCount
        for _ in 0..<20 { #expect(try await logIn(credentials) == name) }
        #expect(hashCount == later)
    }

    @Test(
        "a refused login is hashed once, and stays slow",
        arguments: [("shop", "wrong"), ("nobody", "wrong"), ("nobody", "right"), ("off", "right")]
    )
    func refused(name: String, password: String) async throws {
        var disabled = Self.user("off", "right")
        disabled.isEnabled = false
        _ = users.replace(with: [disabled, Self.user("shop", "right")])
        for _ in 0..<3 {
            guard
                case .later(let user) = users.check(
                    [UInt8](name.utf8),
                    [UInt8](password.utf8),
                    on: loop
                )
            else {
                Issue.record("the login was decided at once")
                return
            }
            #expect(try await user.get() == nil)
        }
        #expect(hashCount == 1)
    }

    @Test("unknown names do not share a refusal, which would distinguish them from known ones")
    func unknownNames() async throws {
        _ = users.replace(with: [Self.user("shop", "right")])
        for name in ["a", "b", "shop"] { #expect(try await logIn(name + ":wrong") == nil) }
        #expect(hashCount == 3)
    }

    @Test("a change of a user takes effect at once, and costs the others no hash")
    func changes() async throws {
        var (shop, other) = (Self.user("shop", "old"), Self.user("other", "same"))
        other.isEnabled = false
        _ = users.replace(with: [other, shop])
        #expect(try await logIn("shop:old") == "shop")
        #expect(try await logIn("shop:new") == nil)
        #expect(try await logIn("other:same") == nil)
        other.isEnabled = true
        _ = users.replace(with: [other, shop])
        #expect(try await logIn("other:same") == "other")
        #expect(try await logIn("shop:old") == "shop")
        #expect(hashCount == 4)
        shop = Self.user("shop", "new")
        _ = users.replace(with: [other, shop])
        #expect(try await logIn("shop:old") == nil)
        #expect(try await logIn("shop:new") == "shop")
    }

    @Test("a login outlasts the end of the other password, but not a change of rights")
    func otherPassword() async throws {
        var shop = Self.user("shop", "new")
        shop.oldVerifier = Self.user("shop", "old").verifier
        _ = users.replace(with: [shop])
        #expect(try await logIn("shop:new") == "shop")
        let login = try #require(users.recognize([UInt8]("shop".utf8), [UInt8]("new".utf8)))
        (shop.replacedVerifiers, shop.oldVerifier) = ([try #require(shop.oldVerifier)], nil)
        _ = users.replace(with: [shop])
        #expect(users.isCurrent(login))
        shop.isEnabled = false
        _ = users.replace(with: [shop])
        #expect(!users.isCurrent(login))
    }

    @Test("only colons that can end a name are tried")
    func colons() throws {
        let encoded = Data(repeating: UInt8(ascii: ":"), count: 20_000).base64EncodedString()
        var lookups = 0
        let headers = try HttpRequest.get("/", "Authorization: Basic " + encoded).headers
        let readings = HttpLogin.credentials(headers) { _ in
            lookups += 1
            return false
        }
        #expect(readings.count == 1 && lookups == RequestBounds.userNameBytesMax + 1)
    }
}
