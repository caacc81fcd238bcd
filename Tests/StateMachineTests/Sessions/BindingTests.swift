// The binding of sessions to network, user agent and device key.

import Glibc
import StateInvariants
import TestKit
import Testing

@testable import Bytes
@testable import Keyspace
@testable import StateMachine

@Suite("Binding")
struct BindingTests {
    private func bound(_ change: (inout Binding) -> Void) -> StateMachine {
        var machine = StateMachine.fresh()
        var policy = SessionPolicy(name: bytes("default"), revision: 1)
        change(&policy.binding)
        #expect(machine.apply(.setPolicy(policy)) == .ok)
        var create = login(1, "alice", idle: 1_600_000)
        create.ip = bytes("192.0.2.7")
        create.agent = bytes(
            "Mozilla/5.0 (X11; Linux x86_64; rv:121.0) Gecko/20100101 Firefox/121.0"
        )
        create.key = digest(7)
        guard case .created = machine.apply(.create(create)) else {
            Issue.record("no session")
            return machine
        }
        return machine
    }

    private func validation(
        _ machine: StateMachine,
        ip: String = "",
        agent: String = "",
        _ purpose: ValidatePurpose = .use
    ) -> Validation {
        machine.validate(
            handle(1),
            digest(1),
            now: machine.time,
            purpose: purpose,
            client: ClientInfo(ip: bytes(ip), agent: bytes(agent))
        )
    }

    private func mismatch(_ validation: Validation) -> Mismatch? {
        switch validation.status {
        case .mismatch(_, let mismatch, _): mismatch
        case .valid: []
        default: nil
        }
    }

    @Test("a policy compares the whole address or its network")
    func address() {
        let exact = bound { $0.ipv4Bits = 32 }
        #expect(mismatch(validation(exact, ip: "192.0.2.7")) == [])
        #expect(mismatch(validation(exact, ip: "::ffff:192.0.2.7")) == [])
        #expect(mismatch(validation(exact, ip: "192.0.2.8")) == .address)
        #expect(mismatch(validation(exact)) == .address, "a missing address is a mismatch")
        #expect(mismatch(validation(exact, ip: "not an address")) == .address)
        let network = bound { $0.ipv4Bits = 24 }
        #expect(mismatch(validation(network, ip: "192.0.2.255")) == [])
        #expect(mismatch(validation(network, ip: "192.0.3.7")) == .address)
        #expect(mismatch(validation(network, ip: "2001:db8::1")) == .address)
        let off = bound { _ in }
        #expect(mismatch(validation(off, ip: "198.51.100.1")) == [])
    }

    @Test("a policy compares the whole user agent or ignores its numbers")
    func agent() {
        let same = "Mozilla/5.0 (X11; Linux x86_64; rv:121.0) Gecko/20100101 Firefox/121.0"
        let newer = "Mozilla/5.0 (X11; Linux x86_64; rv:122.0) Gecko/20100101 Firefox/122.0.1"
        let other = "Mozilla/5.0 (Windows NT 10.0; rv:121.0) Gecko/20100101 Firefox/121.0"
        let exact = bound { $0.agent = .exact }
        #expect(mismatch(validation(exact, agent: same)) == [])
        #expect(mismatch(validation(exact, agent: newer)) == .agent)
        let family = bound { $0.agent = .family }
        #expect(mismatch(validation(family, agent: newer)) == [])
        #expect(mismatch(validation(family, agent: other)) == .agent)
        #expect(mismatch(validation(family)) == .agent)
    }

    @Test("a mismatch is logged at most once a minute, and does not count as a use")
    func reported() throws {
        var machine = bound { $0.ipv4Bits = 32 }
        machine.at(500_000)
        let elsewhere = validation(machine, ip: "198.51.100.1")
        let misuse = Misuse(
            handle: handle(1),
            kind: .mismatch(.address),
            ip: bytes("198.51.100.1")
        )
        #expect(elsewhere.followUp == .logMisuse(misuse))
        #expect(validation(machine, ip: "198.51.100.1", .peek).followUp == .answer)
        _ = machine.apply(.misuse([misuse, misuse]))
        #expect(validation(machine, ip: "198.51.100.1").followUp == .answer)
        #expect(try #require(machine.session(handle(1))).lastTouch == .test(0))
        machine.at(560_000)
        #expect(validation(machine, ip: "198.51.100.1").followUp == .logMisuse(misuse))
        let events = try #require(machine.events(after: .zero, limit: 9))
        #expect(events.map(\.kind) == [.created, .mismatch])
        #expect(events[1].reason == bytes("ip"))
        #expect(events[1].subject == bytes("alice"))
        #expect(validation(machine, ip: "192.0.2.7").followUp == .logTouch)
    }

    @Test("if the policy only warns, the id is valid and the use counts")
    func warned() throws {
        var machine = bound {
            $0.ipv4Bits = 32
            $0.action = .warn
        }
        machine.at(500_000)
        let elsewhere = validation(machine, ip: "198.51.100.1")
        #expect(mismatch(elsewhere) == [])
        #expect(elsewhere.toleratedMismatch == .address)
        guard case .logMisuse(let misuse) = elsewhere.followUp else {
            Issue.record("the mismatch was not logged")
            return
        }
        _ = machine.apply(.misuse([misuse]))
        #expect(try #require(machine.session(handle(1))).lastTouch == .test(500_000))
    }

    @Test("a login without the properties that its policy requires is refused")
    func unbound() {
        var machine = bound {
            $0.ipv6Bits = 64
            $0.agent = .family
            $0.proofEvery = .seconds(60)
        }
        let refused = machine.apply(.create(login(2, "bob")))
        #expect(refused == .refused(.bindingValueMissing([.address, .agent, .key])))
    }

    @Test("a new login changes the binding, but only with the current id")
    func boundAnew() {
        var machine = bound {
            $0.ipv4Bits = 32
            $0.action = .stepUp
        }
        func rotate(_ old: Int, to new: Int, _ client: ClientInfo?) -> Outcome {
            var rotate = rotation(of: old, to: new, grace: .seconds(30))
            rotate.client = client
            return machine.apply(.rotate(rotate))
        }
        let home = ClientInfo(ip: bytes("198.51.100.1"), agent: bytes("curl"))
        guard case .rotated = rotate(1, to: 2, home) else {
            Issue.record("not rotated")
            return
        }
        #expect(
            rotate(2, to: 3, ClientInfo(agent: bytes("curl")))
                == .refused(.bindingValueMissing(.address))
        )
        #expect(machine.session(handle(2))?.ip == home.ip)
        #expect(machine.session(handle(2)).map(machine.agent) == home.agent)
        #expect(machine.session(handle(2))?.subject == bytes("alice"))
        #expect(rotate(1, to: 3, ClientInfo(ip: bytes("203.0.113.1"))) == .ended(.rotated))
        #expect(machine.checkInvariants() == [])
    }

    @Test("a challenge stays valid for at least half a minute when others ask for one")
    func challengeOfTwo() {
        var machine = bound { $0.proofEvery = .seconds(600) }
        func ask(_ number: UInt64) -> Outcome {
            let challenge = Challenge(high: number, low: 0)
            return machine.apply(
                .challenge(
                    ChallengeSession(id: HashedID(handle(1), digest(1)), challenge: challenge)
                )
            )
        }
        func prove(_ number: UInt64) -> Outcome {
            let challenge = Challenge(high: number, low: 0)
            return machine.apply(
                .prove(
                    ProveSession(
                        id: HashedID(handle(1), digest(1)),
                        challenge: challenge,
                        key: digest(7)
                    )
                )
            )
        }
        #expect(ask(1) == .challenged(Challenge(high: 1, low: 0)))
        machine.at(29_999)
        #expect(ask(2) == .challenged(Challenge(high: 1, low: 0)))
        machine.at(30_000)
        #expect(ask(3) == .challenged(Challenge(high: 3, low: 0)))
        machine.at(59_998)
        #expect(ask(4) == .challenged(Challenge(high: 3, low: 0)))
        #expect(prove(2) == .integer(0), "this challenge was never issued")
        #expect(prove(1) == .integer(1))
        #expect(prove(3) == .integer(1))
        #expect(prove(1) == .integer(1), "a retry")
        #expect(machine.checkInvariants() == [])
    }

    @Test("a rotation cannot exceed the session size limit")
    func tooLarge() throws {
        var machine = StateMachine.fresh()
        var create = login(1, "alice")
        let room = Limits.sessionBytes - SessionLayout.variableBytes(of: create) - 1
        create.fields = [
            SessionField(name: bytes("f"), value: Array(repeating: 7, count: room)[...])
        ]
        guard case .created = machine.apply(.create(create)) else {
            Issue.record("the session is exactly at the limit")
            return
        }
        var rotate = rotation(of: 1, to: 2, grace: .zero)
        rotate.client = ClientInfo(ip: bytes("192.0.2.1"), agent: bytes("curl"))
        #expect(machine.apply(.rotate(rotate)) == .refused(.tooLarge))
        rotate.client = nil
        guard case .rotated = machine.apply(.rotate(rotate)) else {
            Issue.record("the size does not change")
            return
        }
        #expect(machine.checkInvariants() == [])
        #expect(try StateMachine(snapshot: machine.encodedSnapshot()).digest == machine.digest)
    }

    @Test("a session cannot be rotated to another network if its policy refuses mismatches")
    func refusedElsewhere() {
        var machine = bound { $0.ipv4Bits = 24 }
        func rotate(to new: Int, ip: String) -> Outcome {
            var rotate = rotation(of: 1, to: new, grace: .seconds(30))
            rotate.client = ClientInfo(ip: bytes(ip), agent: bytes("curl"))
            return machine.apply(.rotate(rotate))
        }
        #expect(rotate(to: 2, ip: "198.51.100.1") == .refused(.bindingMismatch))
        guard case .rotated = rotate(to: 2, ip: "192.0.2.99") else {
            Issue.record("the same network")
            return
        }
    }

    @Test("a challenge serves for one proof, and a retry gets the same answer")
    func key() {
        var machine = bound { $0.proofEvery = .seconds(600) }
        let challenge = Challenge(high: 1, low: 2)
        func prove(_ key: Int, _ challenge: Challenge) -> Outcome {
            machine.apply(
                .prove(
                    ProveSession(
                        id: HashedID(handle(1), digest(1)),
                        challenge: challenge,
                        key: digest(key)
                    )
                )
            )
        }
        func ask(_ challenge: Challenge) -> Outcome {
            machine.apply(
                .challenge(
                    ChallengeSession(id: HashedID(handle(1), digest(1)), challenge: challenge)
                )
            )
        }
        #expect(mismatch(validation(machine)) == [], "the login counts")
        machine.at(600_000)
        #expect(mismatch(validation(machine)) == .key)
        #expect(prove(7, challenge) == .integer(0), "the challenge was not requested")
        #expect(ask(challenge) == .challenged(challenge))
        let other = Challenge(high: 3, low: 4)
        #expect(ask(other) == .challenged(challenge), "an open challenge is returned again")
        #expect(prove(8, challenge) == .integer(0), "another key")
        #expect(prove(7, Challenge(high: 9, low: 9)) == .integer(0), "another challenge")
        #expect(prove(7, challenge) == .integer(1))
        machine.at(700_000)
        #expect(prove(7, challenge) == .integer(1), "a retry")
        #expect(mismatch(validation(machine)) == [])
        machine.at(1_199_999)
        #expect(mismatch(validation(machine)) == [], "the retry is not another proof")
        machine.at(1_200_000)
        #expect(mismatch(validation(machine)) == .key)
        #expect(ask(other) == .challenged(other))
        machine.at(1_260_000)
        #expect(prove(7, other) == .integer(0), "too late")
        #expect(machine.checkInvariants() == [])
    }

    @Test("time is logged if a proof is too old by the leader's clock but not by machine time")
    func proofByTheLeadersClock() {
        let machine = bound { $0.proofEvery = .seconds(600) }
        func followUp(at offset: UInt64) -> FollowUp {
            let now = MachineTime.test(offset)
            return machine.validate(handle(1), digest(1), now: now, purpose: .peek).followUp
        }
        #expect(followUp(at: 599_999) == .answer)
        #expect(followUp(at: 600_000) == .logTime)
    }

    @Test("addresses are parsed like by inet_pton")
    func addresses() {
        var random = SeededRandom(5)
        var good = 0
        let parts = ["0", "1", "255", "256", "01", ":", "::", ".", "ab", "FFFF", "12345", "g", "%"]
        let whole = [
            "::", "::1", "1::", "2001:db8::8:800:200c:417a", "::ffff:192.0.2.1", "1:2:3:4:5:6:7:8",
            "1:2:3:4:5:6:7::", "::2:3:4:5:6:7:8", "1::3:4:5:6:7:8", "1:2:3:4:5:6:192.0.2.1",
            "192.0.2.1", "1:2:3:4:5:6:7:192.0.2.1", "1::2::3", ":::", "1:", ":1", "", "1.2.3",
        ]
        for round in 0..<60_000 {
            var text = round < whole.count ? whole[round] : ""
            if round >= whole.count {
                for _ in 0..<random.below(16) { text += parts[random.below(parts.count)] }
            }
            let expected = Self.system(text)
            let found = NetworkAddress(bytes(text)).map { [$0.high, $0.low] }
            if expected != nil { good += 1 }
            if found != expected { Issue.record("\(text): \(found ?? []), not \(expected ?? [])") }
        }
        #expect(good > 500)
    }

    private static func system(_ text: String) -> [UInt64]? {
        var four = in_addr()
        if inet_pton(AF_INET, text, &four) == 1 {
            return [0, 0xffff << 32 | UInt64(UInt32(bigEndian: four.s_addr))]
        }
        var six = in6_addr()
        guard inet_pton(AF_INET6, text, &six) == 1 else { return nil }
        return withUnsafeBytes(of: &six) { bytes in
            [0, 8].map {
                UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: $0, as: UInt64.self))
            }
        }
    }
}
