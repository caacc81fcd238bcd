// Tests sessions with refresh tokens. Pair n has the id `digest(n)` and the token `token(n)`.

import Bytes
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

func token(_ number: Int) -> ShortDigest { ShortDigest(digest(1_000_000 + number)) }

func refresh(of pair: Int, to next: Int, session: Int = 0) -> RefreshSession {
    RefreshSession(
        handle: handle(session),
        family: token(-1),
        token: token(pair),
        nextID: digest(next),
        nextToken: token(next),
        seed: Seed(high: 1, low: UInt64(next))
    )
}

@Suite("Refresh tokens")
struct RefreshTests {
    private var machine = StateMachine.fresh()
    private let minute: UInt64 = 60_000

    private mutating func logIn(_ change: (inout SessionPolicy) -> Void = { _ in }) {
        var policy = SessionPolicy(name: bytes("default"), revision: 1)
        (policy.idLifetime, policy.reuse) = (.seconds(900), .end)
        change(&policy)
        #expect(
            machine.apply(.raiseLevel(.third)) == .ok && machine.apply(.setPolicy(policy)) == .ok
        )
        var create = login(0, "alice", idle: 1_440 * minute, lifetime: 400 * 1_440 * minute)
        (create.assurance, create.methods, create.key, create.ip) = (
            1, bytes("pwd"), digest(500_005), bytes("10.0.0.1")
        )
        #expect(machine.apply(.create(create)) == .refused(.refreshTokenRequired))
        create.refresh = FirstToken(family: token(-1), token: token(0))
        guard case .created = machine.apply(.create(create)) else {
            Issue.record("no login"); return
        }
    }

    /// Returns the number of the pair in the reply; `nil` for any other outcome.
    private mutating func pair(_ request: RefreshSession) -> Int? {
        guard case .refreshed(let session) = machine.apply(.refresh(request)) else { return nil }
        return session.origin.map { Int($0.seed.low) }
    }

    /// Validates an id as a leader does.
    @discardableResult
    private mutating func use(_ pair: Int) -> Validation {
        let request = ValidateSession(handle: handle(0), digest: digest(pair), purpose: .use)
        if machine.validate(request, now: machine.time).followUp == .logFirstUse {
            _ = machine.apply(.firstUse([FirstUse(request)]))
        }
        return machine.validate(request, now: machine.time)
    }

    private func status(_ pair: Int) -> StatusWord { machine.status(0, digest: digest(pair)) }

    @Test(
        "a year of refreshes keeps one record of one size, and the first token counts as stolen"
    )
    mutating func year() throws {
        logIn()
        let size = machine.gauges.payloadBytes
        var current = 0
        for number in 1...35_040 {
            machine.at(UInt64(number) * 15 * minute)
            if number.isMultiple(of: 10) {
                _ = pair(refresh(of: current, to: 2 * number + 1))
                machine.at(UInt64(number) * 15 * minute + minute)
            }
            current = try #require(pair(refresh(of: current, to: 2 * number)))
            use(current)
        }
        #expect(
            status(current) == .valid && machine.gauges.payloadBytes == size
                && machine.records.count == 1
        )
        var plain = StateMachine.fresh()
        var create = login(0, "alice")
        (create.methods, create.key, create.ip) = (bytes("pwd"), digest(500_005), bytes("10.0.0.1"))
        _ = plain.apply(.create(create))
        #expect(size - plain.gauges.payloadBytes == 93)
        #expect(machine.apply(.refresh(refresh(of: 0, to: 1))) == .tokenReused)
        #expect(status(current) == .revoked && machine.fullCheck == [])
    }

    @Test("a repeat gets the same pair in the grace period, even after its use, and is theft later")
    mutating func repeats() {
        logIn()
        #expect(pair(refresh(of: 0, to: 1)) == 1)
        use(1)
        machine.at(29_999)
        #expect(pair(refresh(of: 0, to: 2)) == 1 && status(0) == .valid && status(2) == .unknown)
        machine.at(30_000)
        #expect(use(0).canRefresh && machine.session(handle(0))?.seed == nil, "the seed is erased")
        #expect(machine.apply(.refresh(refresh(of: 0, to: 3))) == .tokenReused)
        guard case .notRefreshed(.revoked) = machine.apply(.refresh(refresh(of: 1, to: 4))) else {
            Issue.record("alive"); return
        }
    }

    @Test(
        "an unknown token is no theft until a restored session has refreshed",
        arguments: [true, false]
    )
    mutating func restored(hasRefreshed: Bool) {
        logIn()
        machine.at(minute)
        machine.noteRestore()
        machine.at(2 * minute)
        if hasRefreshed { #expect(pair(refresh(of: 0, to: 1)) == 1) }
        #expect((machine.apply(.refresh(refresh(of: 7, to: 8))) == .tokenReused) == hasRefreshed)
        #expect(status(hasRefreshed ? 1 : 0) == .revoked)
    }

    @Test("a tentative refresh ends neither the session nor its newest pair")
    mutating func tentative() {
        func tentative(of old: Int, to next: Int) -> RefreshSession {
            var request = refresh(of: old, to: next)
            request.isTentative = true
            return request
        }
        logIn()
        #expect(pair(tentative(of: 0, to: 1)) == 1 && pair(tentative(of: 0, to: 2)) == 1)
        machine.at(minute)
        #expect(machine.apply(.refresh(tentative(of: 0, to: 3))) == .refused(.unconfirmed))
        use(1)
        #expect(machine.apply(.refresh(tentative(of: 0, to: 3))) == .refused(.unconfirmed))
        #expect(pair(tentative(of: 1, to: 4)) == 4)
        #expect(machine.apply(.refresh(tentative(of: 0, to: 5))) == .refused(.unconfirmed))
        #expect(status(4) == .valid)
    }

    @Test("a maximum of a policy's own sessions spares the phone", arguments: [true, false])
    mutating func ownMaximum(evicts: Bool) {
        logIn()
        var web = SessionPolicy(name: bytes("web"), revision: 1)
        (web.cap, web.countsOwnSessions) = (evicts ? .evictAbove(2) : .rejectAbove(2), true)
        #expect(machine.apply(.raiseLevel(.fourth)) == .ok && machine.apply(.setPolicy(web)) == .ok)
        for number in 1...4 {
            var create = login(number, "alice")
            // The request's maximum counts all sessions, and its refusal must end none.
            (create.policy, create.cap) = (web.name, number == 4 ? .rejectAbove(2) : .unlimited)
            _ = machine.apply(.create(create))
        }
        #expect(
            (0...4).filter { machine.status($0) == .valid } == (evicts ? [0, 2, 3] : [0, 1, 2])
        )
    }

    @Test("the place of a rotation survives the log")
    func fifthLevel() {
        let handle = SessionHandle(high: 1, low: 2)
        var rotate = RotateSession(
            handle: handle,
            digest: digest(1),
            successor: handle,
            successorDigest: digest(2),
            sealedSecret: [],
            grace: .zero
        )
        rotate.client = ClientInfo(ip: [49], agent: [97], place: [65])
        let entry = EntryPayload.decode(EntryPayload.encode(time: .zero, [.rotate(rotate)])[...])
        #expect(entry.commands == [.rotate(rotate)])
    }

    @Test("the options of OAuth and DPoP survive the log")
    mutating func fourthLevel() throws {
        let first = FirstToken(family: token(-1), token: token(0))
        var (create, request) = (login(0, "alice"), refresh(of: 0, to: 1))
        (create.refresh, create.key, create.needsProof) = (first, digest(9), true)
        request.knownIssue = machine.time
        var policy = SessionPolicy(name: bytes("web"), revision: 1)
        policy.countsOwnSessions = true
        let bind = BindSession(
            id: HashedID(handle(1), digest(1)),
            key: digest(9),
            nextID: digest(2),
            token: first,
            seed: request.seed
        )
        _ = machine.apply(.raiseLevel(.fourth))
        var browser = login(1, "bob", idle: 30 * minute)
        browser.isBindable = true
        (policy.hasPlaces, request.client.place) = (true, [65])
        for command in [
            Command.create(create), .create(browser), .refresh(request), .setPolicy(policy),
            .bind(bind),
        ] {
            var writer = ByteWriter()
            command.encode(into: &writer)
            var reader = ByteReader(writer.bytes[...])
            #expect(try Command(from: &reader) == command)
            _ = machine.apply(command)
        }
        #expect(machine.status(1, digest: digest(2)) == .valid && machine.fullCheck == [])
    }

    @Test("a limit of sessions ends the phone that has not refreshed for longest")
    mutating func eviction() {
        logIn { $0.cap = .evictAbove(2) }
        for number in 1...2 {
            machine.at(UInt64(number) * minute)
            if number == 2 { #expect(pair(refresh(of: 0, to: 9)) == 9) }
            var create = login(number, "alice")
            create.refresh = FirstToken(family: token(-1), token: token(0))
            _ = machine.apply(.create(create))
        }
        #expect((0...2).map { machine.session(handle($0)) != nil } == [true, false, true])
    }

    @Test("a lost reply is survived however late, and the pair that was lost ends")
    mutating func lostReply() {
        logIn { $0.reuse = .report }
        #expect(pair(refresh(of: 0, to: 1)) == 1)
        #expect(
            machine.validate(handle(0), digest(1), now: machine.time, purpose: .peek).followUp
                == .answer
        )
        machine.at(1_400 * minute)
        #expect(pair(refresh(of: 0, to: 2)) == 2 && status(1) == .unknown)
        // A use of the lost id that was checked before this refresh says nothing about the new one.
        _ = machine.apply(
            .firstUse([
                FirstUse(ValidateSession(handle: handle(0), digest: digest(1), purpose: .use))
            ])
        )
        machine.at(1_500 * minute)
        #expect(pair(refresh(of: 0, to: 3)) == 3)
        for stolen in [1, 2] {
            #expect(machine.apply(.refresh(refresh(of: stolen, to: 9))) == .tokenReused)
        }
        #expect(machine.events(after: nil, limit: 99)?.count { $0.kind == .usedAfterEnd } == 1)
        #expect(pair(refresh(of: 3, to: 4)) == 4)
        #expect(
            machine.apply(.refresh(refresh(of: 0, to: 9))) == .tokenReused,
            "even in a grace period"
        )
        var foreign = refresh(of: 4, to: 5)
        foreign.family = token(-2)
        #expect(machine.apply(.refresh(foreign)) == .sessionNotFound)
    }

    @Test("the id is short-lived, and neither extends the session nor gets another id")
    mutating func idAlone() {
        logIn()
        #expect(
            machine.apply(.rotate(rotation(of: 0, to: 7, grace: .zero)))
                == .refused(.hasRefreshToken)
        )
        let renew = RenewSession(id: HashedID(handle(0), digest(0)), idle: nil, lifetime: nil)
        #expect(machine.apply(.renew(renew)) == .refused(.hasRefreshToken))
        let deadline = machine.session(handle(0))?.deadline
        machine.at(15 * minute - 1)
        _ = machine.apply(.touch([handle(0)]))
        #expect(use(0).followUp == .answer && machine.session(handle(0))?.deadline == deadline)
        #expect(
            machine.validate(handle(0), digest(0), now: .test(15 * minute), purpose: .use).followUp
                == .logTime
        )
        machine.at(15 * minute)
        #expect(status(0) == .expired && use(0).canRefresh)
        #expect(
            machine.apply(.takeField(TakeField(id: HashedID(handle(0), digest(0)), name: [])))
                == .ended(.expired)
        )
        machine.at(1_441 * minute)
        #expect(
            !use(0).canRefresh
                && machine.apply(.refresh(refresh(of: 0, to: 1))) == .notRefreshed(.expired)
        )
    }

    @Test("a shorter policy ends ids at once, and a longer one does not revive them")
    mutating func policyChange() {
        logIn()
        machine.at(2 * minute)
        for (revision, seconds) in [(2, 60), (3, 900)] as [(UInt64, UInt64)] {
            var policy = SessionPolicy(name: bytes("default"), revision: revision)
            policy.idLifetime = .seconds(seconds)
            #expect(machine.apply(.setPolicy(policy)) == .ok && status(0) == .expired)
        }
    }

    @Test("the previous id, or any refresh token, logs out")
    mutating func logOut() {
        logIn()
        _ = pair(refresh(of: 0, to: 1))
        machine.at(60 * minute)
        var byToken = RevokeSession(handle: handle(0))
        byToken.family = token(-2)
        #expect(machine.apply(.revoke(byToken)) == .revoked(0))
        byToken.family = token(-1)
        for revoke in [byToken, RevokeSession(handle: handle(0), digest: digest(0))] {
            var copy = machine
            #expect(copy.apply(.revoke(revoke)) == .revoked(1) && copy.status(0) == .revoked)
        }
    }

    @Test("a token from before a step-up never gets its level")
    mutating func stepUp() {
        logIn()
        machine.at(minute)
        var stepUp = refresh(of: 0, to: 1)
        (stepUp.assurance, stepUp.methods) = (2, bytes("pwd otp"))
        #expect(pair(stepUp) == 1 && pair(stepUp) == 1 && status(0) == .expired)
        #expect(machine.session(handle(0))?.login == Login(assurance: 2, at: .test(minute)))
        #expect(machine.apply(.refresh(refresh(of: 0, to: 2))) == .refused(.tokenJustReplaced))
        machine.at(2 * minute)
        #expect(pair(refresh(of: 0, to: 2)) == 2)
        let session = machine.session(handle(0))
        #expect(
            session?.login == Login(assurance: 1, at: .test(0)) && session?.methods == bytes("pwd")
        )
    }

    @Test("a bound session refreshes only from its network, and with its device's proof")
    mutating func binding() {
        logIn {
            ($0.binding.proofEvery, $0.binding.ipv4Bits, $0.binding.action) = (
                .seconds(900), 24, .stepUp
            )
        }
        func mismatch(_ request: RefreshSession) -> Mismatch? {
            if case .notRefreshed(.mismatch(_, let parts, _)) = machine.apply(.refresh(request)) {
                parts
            } else {
                nil
            }
        }
        machine.at(60 * minute)
        var request = refresh(of: 0, to: 1)
        #expect(mismatch(request) == [.address, .key])
        (request.client.ip, request.key) = (bytes("10.0.0.9"), digest(500_006))
        #expect(mismatch(request) == .key)
        (request.client.ip, request.key) = (bytes("10.9.9.9"), digest(500_005))
        #expect(mismatch(request) == .address)
        request.assurance = 1
        #expect(pair(request) == 1)
        let client = ClientInfo(ip: bytes("10.9.9.1"))
        guard
            case .valid = machine.validate(
                handle(0),
                digest(1),
                now: machine.time,
                purpose: .use,
                client: client
            ).status
        else { Issue.record("the refresh is no proof, or has not moved the session"); return }
    }

    @Test(
        "random commands of level 3 survive the log and snapshots",
        arguments: 1...12 as ClosedRange<UInt64>
    )
    mutating func random(seed: UInt64) throws {
        _ = machine.apply(.raiseLevel(.third))
        var source = CommandSource(seed: seed)
        var restored = machine
        for step in 0..<600 {
            source.clock += UInt64(source.random.below(source.random.chance(3) ? 400_000 : 3_000))
            let command = source.nextOfThirdLevel()
            var entry = try EntryPayload(decoding: EntryPayload.encode(time: .zero, [command])[...])
            let decoded = try #require(try entry.next())
            #expect(decoded == command)
            machine.at(source.clock)
            restored.at(source.clock)
            #expect(machine.apply(command) == restored.apply(decoded))
            try #require(
                machine.fullCheck == [] && machine.digest == restored.digest,
                "step \(step)"
            )
            if step.isMultiple(of: 20) {
                restored = try StateMachine(snapshot: machine.encodedSnapshot())
            }
        }
    }
}

extension CommandSource {
    fileprivate mutating func nextOfThirdLevel() -> Command {
        let number = random.below(names)
        let field = SessionField(
            name: bytes("field-\(random.below(3))"),
            value: random.bytes(3)[...]
        )
        let seed = random.chance(50) ? Seed(high: 1, low: random.next()) : nil
        switch (next(), random.below(8)) {
        case (.create(var create), _):
            (create.seed, create.awaitsGuest) = (seed, random.chance(30))
            if random.chance(60) { create.refresh = FirstToken(family: token(-1), token: token(0)) }
            return .create(create)
        case (.rotate(var rotate), _):
            (rotate.seed, rotate.methods) = (seed, random.chance(30) ? bytes("hwk") : nil)
            return .rotate(rotate)
        case (.revoke(var revoke), 0..<4):
            (revoke.family, revoke.subject) = (random.chance(50) ? token(-1) : nil, bytes("user-1"))
            return .revoke(revoke)
        case (.setPolicy(var policy), 0..<3):
            policy.idLifetime = .seconds(UInt64(1 + random.below(20)))
            return .setPolicy(policy)
        case (_, 0...1):
            var request = refresh(of: random.below(3), to: random.below(3), session: number)
            request.nextID = digest(number + random.below(2))
            if random.chance(30) {
                (request.assurance, request.methods, request.client.ip) = (
                    2, bytes("otp"), bytes("::1")
                )
            }
            return .refresh(request)
        case (.oldCall, 2):
            return .firstUse([
                FirstUse(
                    ValidateSession(handle: handle(number), digest: digest(number), purpose: .use)
                )
            ])
        case (.oldCall, 3):
            return .handOver(
                HandOver(id: HashedID(handle(number), digest(number)), login: handle(1))
            )
        case (.oldCall, 4): return .adopt(AdoptFields(handle: handle(number), fields: [field]))
        case (.oldCall, 5):
            var change = ChangeSubject(subject: bytes("user-\(number % 3)"))
            (change.fields, change.removedNames, change.request) = (
                [field], [bytes("field-1")], RequestID(rawValue: seed?.low ?? 0)
            )
            return .changeSubject(change)
        case (let command, _): return command
        }
    }
}
