// The requirements on sessions that a store can meet or break, each with its source and a check
// that runs against any store. docs/reference/security-requirements.md also lists those for
// the application.

import Crypto
import HoldfastClient
import Testing

struct Requirement: Sendable, CustomTestStringConvertible {
    let id: String
    let sentence: String
    let check: @Sendable (Bench) async throws -> Void

    init(
        _ id: String,
        _ sentence: String,
        _ check: @escaping @Sendable (Bench) async throws -> Void
    ) {
        self.id = id
        self.sentence = sentence
        self.check = check
    }

    var testDescription: String { "\(id): \(sentence)" }

    /// Each uses its own subjects and policies, since they run in parallel.
    static let all: [Requirement] = identity + ends + control + binding + races
}

/// Returns the word for the result of a validation.
func word(_ validation: Validation) -> String {
    switch validation {
    case .valid: "valid"
    case .expired: "expired"
    case .revoked: "revoked"
    case .mismatch: "mismatch"
    case .unknown: "unknown"
    }
}

extension Bench {
    func status(_ token: SessionToken, from origin: Origin = Origin()) async throws -> String {
        word(try await sessions.validate(token, from: origin))
    }
}

// MARK: Tokens

extension Requirement {
    /// The random characters of a token, 19 and 43, as numbers of six bits.
    private static func randomDigits(of token: SessionToken) -> [Int] {
        let letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
        let values = Dictionary(uniqueKeysWithValues: zip(letters, 0...))
        let text = Array(token.rawValue)
        return (text[..<19] + text[23..<66]).compactMap { values[$0] }
    }

    static let identity: [Requirement] = [
        Requirement("ASVS 7.2.2, OWASP", "an id that was never issued is not adopted") { bench in
            let store = try await bench.sessions.create(for: "adopted")
            try await bench.sessions.revoke(store.token)
            let foreign = try #require(SessionToken(rawValue: Self.foreignToken))
            #expect(try await bench.status(foreign) == "unknown")
            #expect(try await bench.sessions.set(["a": [1]], in: foreign) == nil)
            #expect(try await bench.status(foreign) == "unknown")
        },
        Requirement("ASVS 7.2.3, 11.5.1", "tokens have 372 evenly distributed bits") { bench in
            let count = 64
            var digits: [[Int]] = []
            for number in 0..<count {
                let token = try await bench.sessions.create(for: "random-\(number)").token
                digits.append(Self.randomDigits(of: token))
            }
            let ones = digits.joined().reduce(0) { $0 + $1.nonzeroBitCount }
            // Ten times the standard deviation, either way.
            #expect((count * 372 * 467 / 1_000...count * 372 * 533 / 1_000).contains(ones))
            // Of 64 draws from 64 digits some forty differ.
            for place in 0..<62 {
                #expect(Set(digits.map { $0[place] }).count > 20, "digit \(place)")
            }
        },
        Requirement("ASVS 7.2.4", "a new login gives a new token, and the old one ends") { bench in
            let old = try await bench.sessions.create(for: "relogin").token
            let rotation = try await bench.sessions.rotate(old, grace: .zero, assurance: 2)
            guard case .rotated(let new) = rotation else {
                Issue.record("not rotated")
                return
            }
            #expect(new.token != old)
            #expect(try await bench.status(old) == "revoked")
            #expect(try await bench.status(new.token) == "valid")
        },
        Requirement("OWASP renewal timeout", "a token is due for rotation in time") { bench in
            var policy = Policy(name: "renewed-tokens")
            policy.rotateAfter = .seconds(1)
            try await bench.client.policies.set(policy)
            var options = SessionOptions()
            options.policy = policy.name
            let session = try await bench.sessions.create(for: "rotated", options)
            try await bench.pass(seconds: 2)
            guard case .valid(let valid) = try await bench.sessions.validate(session.token) else {
                Issue.record("not valid")
                return
            }
            #expect(valid.mustRotate)
        },
        Requirement("OWASP", "text that is not an id is refused") { _ in
            let texts = ["", "\0", "a\r\nb", String(repeating: "é", count: 69), "..", "*3\r\n$7"]
            for text in texts { #expect(SessionToken(rawValue: text) == nil) }
            #expect(SessionToken(rawValue: Self.foreignToken) != nil)
        },
    ]

    /// Well formed, but issued by no store.
    private static let foreignToken =
        "AAAAAAAAAAAAAAAAAAADxr.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACnB"
}

// MARK: Ends

extension Requirement {
    /// Uses one session every third of the idle time, in seconds, and another one not at all.
    /// Returns `false` if a reply came so late that the session may have expired, which proves
    /// nothing.
    private static func expectEndWithoutUse(after idle: Int, _ bench: Bench) async throws -> Bool {
        let options = SessionOptions(idle: .seconds(idle))
        let unused = try await bench.sessions.create(for: "unused-\(idle)", options).token
        var lastUse = ContinuousClock.now
        let used = try await bench.sessions.create(for: "used-\(idle)", options).token
        for _ in 0..<4 {
            try await bench.pass(seconds: idle / 3)
            let use = ContinuousClock.now
            let status = try await bench.status(used)
            guard lastUse.duration(to: .now) < .seconds(idle) else { return false }
            #expect(status == "valid")
            lastUse = use
        }
        #expect(try await bench.status(unused) == "expired")
        return true
    }

    static let ends: [Requirement] = [
        Requirement("ASVS 7.3.1", "a session expires if it is not used, and not before") { bench in
            // Longer than a single node takes to restart; then several times as long, for slow
            // hosts.
            for idle in [16, 48, 144] {
                if try await Self.expectEndWithoutUse(after: idle, bench) { return }
            }
            Issue.record("the store never answered in time")
        },
        Requirement("ASVS 7.3.2", "use does not extend the absolute timeout") { bench in
            let options = SessionOptions(lifetime: .seconds(16))
            let token = try await bench.sessions.create(for: "absolute", options).token
            #expect(try await bench.status(token) == "valid")
            for _ in 0..<4 {
                try await bench.pass(seconds: 5)
                _ = try await bench.status(token)
            }
            #expect(try await bench.status(token) == "expired")
        },
        Requirement("ASVS 7.3.2", "a lower limit applies to existing sessions") { bench in
            var policy = Policy(name: "lowered")
            try await bench.client.policies.set(policy)
            var options = SessionOptions(idle: .zero, lifetime: .seconds(86_400))
            options.policy = policy.name
            let token = try await bench.sessions.create(for: "lowered", options).token
            policy.lifetime = .seconds(1)
            try await bench.client.policies.set(policy)
            try await bench.pass(seconds: 2)
            #expect(try await bench.status(token) == "expired")
            let renewal = try await bench.sessions.renew(token, lifetime: .seconds(60))
            #expect(renewal == .expired)
        },
        Requirement("ASVS 7.4.1", "a session that was ended stays ended") { bench in
            let token = try await bench.sessions.create(for: "ended").token
            try await bench.sessions.revoke(token, reason: "logout")
            for _ in 0..<3 {
                #expect(try await bench.status(token) == "revoked")
                #expect(try await bench.sessions.renew(token, lifetime: .seconds(60)) == .revoked)
                #expect(try await bench.sessions.set(["cart": [1]], in: token) == nil)
                #expect(try await bench.sessions.rotate(token) == .revoked)
                try await bench.pass(seconds: 1)
            }
            #expect(try await bench.sessions.sessions(of: "ended").isEmpty)
        },
        Requirement("ASVS 7.1.1, NIST SP 800-63B", "the presets meet the levels that they name") {
            _ in
            let levels = Policy.Preset.allCases.map { preset in
                Policy(name: "p", preset: preset).assuranceLevel
            }
            #expect(levels == [1, 2, 3, 2, 3])
            #expect(Policy(name: "none").assuranceLevel == nil)
        },
    ]
}
