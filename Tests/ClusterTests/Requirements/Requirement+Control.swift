// Requirements on who may end and list sessions, on what they are bound to, and on races.

import Crypto
import HoldfastClient
import Testing

extension Requirement {
    static let control: [Requirement] = [
        Requirement("ASVS 7.1.2", "a subject never has more sessions than its limit") { bench in
            var policy = Policy(name: "capped")
            policy.cap = .evict(above: 3)
            try await bench.client.policies.set(policy)
            var options = SessionOptions()
            options.policy = policy.name
            let given = options
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<12 {
                    group.addTask {
                        do {
                            _ = try await bench.sessions.create(for: "capped", given)
                        } catch let error as HoldfastError where error.refusal == .conflict {
                            // The node died before the reply, and a later login has ended the
                            // session.
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(try await bench.sessions.sessions(of: "capped").count == 3)
        },
        Requirement("ASVS 7.4.2", "all sessions of an account end in one call") { bench in
            var tokens: [SessionToken] = []
            for _ in 0..<4 { tokens.append(try await bench.sessions.create(for: "disabled").token) }
            try await bench.sessions.revokeAll(of: "disabled", reason: "disabled", by: "admin")
            for token in tokens { #expect(try await bench.status(token) == "revoked") }
            #expect(try await bench.sessions.sessions(of: "disabled").isEmpty)
        },
        Requirement("ASVS 7.4.3", "all other sessions end, and this one stays valid") { bench in
            let other = try await bench.sessions.create(for: "password").token
            let own = try await bench.sessions.create(for: "password").token
            try await bench.sessions.revokeAll(of: "password", except: own.handle)
            #expect(try await bench.status(other) == "revoked")
            #expect(try await bench.status(own) == "valid")
        },
        Requirement("ASVS 7.4.5", "an administrator ends all sessions of an application") { bench in
            let policy = Policy(name: "breached")
            try await bench.client.policies.set(policy)
            var options = SessionOptions()
            options.policy = policy.name
            var tokens: [SessionToken] = []
            for number in 0..<5 {
                tokens.append(try await bench.sessions.create(for: "user-\(number)", options).token)
            }
            let stranger = try await bench.sessions.create(for: "user-0").token
            try await bench.client.policies.endSessions(
                of: policy.name,
                reason: "breach",
                by: "ops"
            )
            for token in tokens { #expect(try await bench.status(token) == "revoked") }
            #expect(try await bench.status(stranger) == "valid")
            let late = try await bench.sessions.create(for: "user-0", options).token
            #expect(try await bench.status(late) == "valid")
        },
        Requirement(
            "ASVS 7.5.1, 7.5.3",
            "the level of a login is returned, and only a new token raises it"
        ) {
            bench in
            var options = SessionOptions()
            options.assurance = 1
            let old = try await bench.sessions.create(for: "step-up", options).token
            let rotation = try await bench.sessions.rotate(old, grace: .seconds(60), assurance: 2)
            guard case .rotated(let new) = rotation,
                case .valid(let byOld) = try await bench.sessions.validate(old),
                case .valid(let byNew) = try await bench.sessions.validate(new.token)
            else {
                Issue.record("not rotated")
                return
            }
            #expect(byOld.assurance == 1)
            #expect(byNew.assurance == 2)
            #expect(byNew.issuedAt >= byNew.state.createdAt)
        },
        Requirement("ASVS 7.5.2", "users can list and end their sessions without a token") {
            bench in
            var options = SessionOptions()
            options.device = "phone"
            let phone = try await bench.sessions.create(for: "devices", options).token
            let own = try await bench.sessions.create(for: "devices").token
            let list = try await bench.sessions.sessions(of: "devices")
            #expect(list.map(\.device) == ["phone", ""])
            let isShown = "\(list)".contains(phone.rawValue.suffix(46))
            #expect(!isShown)
            try await bench.sessions.revoke(try #require(list.first).handle)
            #expect(try await bench.status(phone) == "revoked")
            #expect(try await bench.status(own) == "valid")
        },
    ]

    static let binding: [Requirement] = [
        Requirement("OWASP cookie theft", "an id that is presented from elsewhere is refused") {
            bench in
            var policy = Policy(name: "bound")
            policy.address = .prefix(ipv4: 24, ipv6: 56)
            policy.agent = .family
            try await bench.client.policies.set(policy)
            var options = SessionOptions()
            options.policy = policy.name
            await #expect(throws: HoldfastError.self) {
                try await bench.sessions.create(for: "bound", options)
            }
            (options.ip, options.agent) = ("192.0.2.7", "Firefox/121.0 (X11)")
            let token = try await bench.sessions.create(for: "bound", options).token
            let home = Origin(ip: "192.0.2.200", agent: "Firefox/122.1 (X11)")
            let elsewhere = Origin(ip: "198.51.100.1", agent: "curl/8")
            #expect(try await bench.status(token, from: home) == "valid")
            #expect(
                try await bench.sessions.validate(token, from: elsewhere)
                    == .mismatch(Mismatch(parts: [.ip, .agent]))
            )
            #expect(try await bench.status(token) == "mismatch")
            #expect(try await bench.status(token, from: home) == "valid")
            #expect(try await bench.sessions.fields(of: token) == [:], "the application's own look")
        },
        Requirement("OWASP cookie theft", "after another login, a user can continue elsewhere") {
            bench in
            var policy = Policy(name: "stepping-up")
            policy.address = .exact
            policy.mismatch = .stepUp
            try await bench.client.policies.set(policy)
            var options = SessionOptions()
            (options.policy, options.ip) = (policy.name, "2001:db8::1")
            let token = try await bench.sessions.create(for: "traveller", options).token
            let elsewhere = Origin(ip: "2001:db8:1::1")
            guard
                case .mismatch(let mismatch) = try await bench.sessions.validate(
                    token,
                    from: elsewhere
                )
            else {
                Issue.record("taken as it is")
                return
            }
            #expect(mismatch.stepUp?.subject == "traveller")
            let rotation = try await bench.sessions.rotate(
                token,
                grace: .zero,
                assurance: 2,
                boundTo: elsewhere
            )
            guard case .rotated(let session) = rotation else {
                Issue.record("not rotated")
                return
            }
            #expect(try await bench.status(session.token, from: elsewhere) == "valid")
        },
        Requirement("DBSC", "an id is refused once its device stops proving") { bench in
            var policy = Policy(name: "device-bound")
            policy.proofEvery = .seconds(2)
            try await bench.client.policies.set(policy)
            let device = P256.Signing.PrivateKey()
            var options = SessionOptions()
            options.policy = policy.name
            options.publicKey = Array(device.publicKey.x963Representation)
            let token = try await bench.sessions.create(for: "device", options).token
            try await bench.pass(seconds: 3)
            #expect(
                try await bench.sessions.validate(token) == .mismatch(Mismatch(parts: [.key]))
            )
            let challenge = try #require(try await bench.sessions.challenge(for: token))
            func prove(by key: P256.Signing.PrivateKey) async throws -> ProofOutcome {
                try await bench.sessions.prove(
                    token,
                    challenge: challenge,
                    publicKey: Array(key.publicKey.x963Representation),
                    signature: Array(
                        try key.signature(for: Array(challenge.utf8)).rawRepresentation
                    )
                )
            }
            #expect(try await prove(by: P256.Signing.PrivateKey()) == .notProven)
            #expect(try await prove(by: device) == .proven)
        },
        Requirement("OWASP, ASVS 16.3", "all events can be read, and each only once") { bench in
            var cursor = EventCursor.start
            let token = try await bench.sessions.create(for: "watched").token
            try await bench.sessions.revoke(token, reason: "logout", by: "watched")
            #expect(try await bench.status(token) == "revoked")
            #expect(try await bench.status(token) == "revoked")
            var kinds: [SessionEvent.Kind] = []
            var ids: Set<String> = []
            while true {
                let page = try await bench.sessions.eventPage(after: cursor, limit: 7)
                cursor = page.cursor
                guard !page.events.isEmpty else { break }
                for event in page.events where event.handle == token.handle {
                    kinds.append(event.kind)
                    ids.insert(event.id)
                }
            }
            #expect(kinds == [.created, .revoked, .usedAfterEnd])
            #expect(ids.count == 3)
        },
    ]

    static let races: [Requirement] = [
        Requirement(
            "connect-redis#328",
            "a slow request that saves after the logout does not revive the session"
        ) {
            bench in
            let token = try await bench.sessions.create(
                for: "slow",
                SessionOptions(fields: ["cart": [1]])
            ).token
            let before = try #require(try await bench.sessions.fields(of: token))
            try await bench.sessions.revoke(token)
            #expect(try await bench.sessions.set(before, in: token) == nil)
            #expect(try await bench.status(token) == "revoked")
            #expect(try await bench.sessions.sessions(of: "slow").isEmpty)
        },
        Requirement("spring-session#2021", "a write that races a logout leaves no partial session")
        {
            bench in
            for round in 0..<10 {
                let subject = "half-\(round)"
                let token = try await bench.sessions.create(for: subject).token
                async let written = bench.sessions.set(["a": [1], "b": [2]], in: token)
                async let ended = bench.sessions.revoke(token)
                _ = try await (written, ended)
                #expect(try await bench.status(token) == "revoked")
                #expect(try await bench.sessions.fields(of: token) == nil)
                #expect(try await bench.sessions.sessions(of: subject).isEmpty)
            }
        },
        Requirement("spring-session#1471", "requests that change different fields keep both") {
            bench in
            let token = try await bench.sessions.create(for: "fields-side-by-side").token
            try await withThrowingTaskGroup(of: Void.self) { group in
                for number in 0..<8 as Range<UInt8> {
                    group.addTask {
                        try await bench.sessions.set(["field-\(number)": [number]], in: token)
                    }
                }
                try await group.waitForAll()
            }
            #expect(try await bench.sessions.fields(of: token)?.count == 8)
        },
    ]
}
