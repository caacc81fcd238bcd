// What sessions do from level 7 on without an option, and what earlier entries still do.

import Bytes
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Safe defaults of sessions")
struct SafeDefaultTests {
    private static func machine(at level: ClusterLevel) -> StateMachine {
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(level))
        return machine
    }

    private static func phone(_ number: Int, device: UInt64? = nil, cap: SubjectCap = .unlimited)
        -> Command
    {
        var create = login(number, "alice", cap: cap)
        (create.ip, create.device, create.deviceID) = (bytes("192.0.2.1"), bytes("Pixel"), device)
        create.refresh = FirstToken(family: token(-1), token: token(number))
        return .create(create)
    }

    private func steal(in machine: inout StateMachine) {
        _ = machine.apply(Self.phone(0))
        for (pair, next, ip) in [(0, 1, "203.0.113.6"), (1, 2, "203.0.113.6"), (0, 3, "192.0.2.7")]
        {
            var request = refresh(of: pair, to: next)
            request.client.ip = bytes(ip)
            _ = machine.apply(.refresh(request))
        }
    }

    @Test(
        "a reused refresh token ends its session, unless the policy opts out",
        arguments: [
            (ClusterLevel.sixth, SessionPolicy.Reuse.tokens, false), (.latest, .tokens, true),
            (.latest, .report, false),
        ]
    )
    func reuse(level: ClusterLevel, reuse: SessionPolicy.Reuse, ends: Bool) {
        var (machine, policy) = (Self.machine(at: level), SessionPolicy.builtIn)
        policy.reuse = reuse
        _ = machine.apply(.setPolicy(policy))
        steal(in: &machine)
        #expect(machine.status(0, digest: digest(2)) == (ends ? .revoked : .valid))
        #expect(machine.isConsistent)
    }

    @Test("an opt-out is logged as the default until the previous release need not read it")
    func lowered() {
        var policy = SessionPolicy.builtIn
        policy.reuse = .report
        let requester = Requester(user: bytes("ops"), address: [])
        let plain = Command.setPolicy(policy)
        for original in [plain, .audited(plain, by: requester)] {
            var command = original
            command.lower(to: .latest)
            #expect(command == original && command.level == .latest)
            command.lower(to: .floor)
            #expect(command.withoutAuditWrapper == .setPolicy(.builtIn) && command.level == .floor)
        }
    }

    @Test("the event of a theft has both parties, until the subject is forgotten")
    func incident() {
        var machine = StateMachine.latest
        steal(in: &machine)
        func theft() -> SessionEvent? {
            machine.newestEvents(limit: 1, of: [EventTopic(kind: .usedAfterEnd, isReuse: true)])
                .first
        }
        #expect(theft()?.ip == bytes("192.0.2.7"))
        #expect(
            theft()?.incident
                == Incident(otherIP: bytes("203.0.113.6"), device: bytes("Pixel"), hasEnded: true)
        )
        #expect(
            machine.history(of: bytes("alice"), limit: 9).map(\.kind) == [
                .revoked, .usedAfterEnd, .created,
            ]
        )
        _ = machine.apply(.forget(ForgetSubject(subject: bytes("alice"))))
        #expect(theft()?.incident == Incident(otherIP: [], device: [], hasEnded: true))
    }

    @Test(
        "only a declared guest passes on its fields",
        arguments: [
            (ClusterLevel.sixth, "alice", true), (.latest, "alice", false),
            (.latest, "guest:1", true),
        ]
    )
    func guests(level: ClusterLevel, subject: String, passes: Bool) {
        var (machine, create) = (Self.machine(at: level), login(1, subject))
        create.fields = [SessionField(name: bytes("role"), value: bytes("admin"))]
        _ = machine.apply(.create(create))
        let outcome = machine.apply(
            .handOver(HandOver(id: HashedID(handle(1), digest(1)), login: handle(2)))
        )
        #expect(outcome == (passes ? .handedOver(create.fields) : .ended(.revoked)))
        #expect(machine.status(1) == .revoked)
    }

    /// Session 1 has become 2, which no holder has used.
    private func rotatedUntilUsed() -> StateMachine {
        var machine = StateMachine.latest
        _ = machine.apply(.create(login(1, "alice", idle: 0)))
        _ = machine.apply(
            .rotate(rotation(of: 1, to: 2, grace: RotateSession.untilUsed, sealed: [7]))
        )
        return machine
    }

    @Test("an old id gets its successor until that is used, and then has a grace period")
    func untilUsed() throws {
        var machine = rotatedUntilUsed()
        machine.at(3_000_000)
        machine.use(1)
        let again = machine.apply(.rotate(rotation(of: 1, to: 3, grace: RotateSession.untilUsed)))
        guard case .rotated(let result) = again else { throw DecodeError.invalid("\(again)") }
        #expect(result.successor == handle(2) && result.sealedSecret == [7])
        #expect(
            machine.validate(handle(1), digest(1), now: machine.time, purpose: .use).validUntil
                == nil
        )
        machine.at(4_000_000)
        #expect(machine.isConsistent)
        machine.use(2)
        machine.at(4_029_999)
        #expect(machine.status(1) == .valid)
        machine.at(4_030_000)
        #expect(
            machine.status(1) == .revoked && machine.status(2) == .valid && machine.isConsistent
        )
    }

    @Test("a rotation of the successor counts as its use")
    func rotatedAgain() {
        var machine = rotatedUntilUsed()
        _ = machine.apply(
            .rotate(rotation(of: 2, to: 3, grace: RotateSession.untilUsed, sealed: [8]))
        )
        machine.at(30_000)
        #expect([1, 2, 3].map { machine.status($0) } == [.revoked, .valid, .valid])
    }

    @Test(
        "an old id that may get its successor ends both in one call",
        arguments: [nil, 2] as [UInt8?]
    )
    func stepUp(assurance: UInt8?) {
        var (machine, rotate) = (rotatedUntilUsed(), rotation(of: 1, to: 3, grace: .zero))
        rotate.assurance = assurance
        let outcome = machine.apply(.rotate(rotate))
        #expect([1, 2, 3].map { machine.status($0) } == [.revoked, .revoked, .valid])
        #expect(machine.session(handle(3))?.assurance == assurance ?? 0)
        #expect(machine.apply(.rotate(rotate)) == outcome)
        #expect(machine.apply(.rotate(rotation(of: 1, to: 4, grace: .zero))) == .ended(.rotated))
        #expect(machine.isConsistent)
    }

    @Test("a request that was on its way during a step-up is refused, but is no theft")
    func inFlight() {
        var (machine, policy) = (StateMachine.latest, SessionPolicy.builtIn)
        policy.reuse = .end
        _ = machine.apply(.setPolicy(policy))
        _ = machine.apply(.create(login(1, "alice")))
        _ = machine.apply(.rotate(rotation(of: 1, to: 2, grace: .zero)))
        for (time, status) in [(29_999, .valid), (30_000, .revoked)] as [(UInt64, StatusWord)] {
            machine.at(time)
            _ = machine.apply(.misuse([Misuse(handle: handle(1), kind: .afterEnd)]))
            #expect(machine.status(1) == .revoked && machine.status(2) == status)
        }
    }

    @Test("an id from before a login cannot replace that login's")
    func afterLogin() {
        var (machine, rotate) = (
            rotatedUntilUsed(), rotation(of: 2, to: 3, grace: .seconds(60), sealed: [8])
        )
        machine.at(1)
        rotate.assurance = 2
        _ = machine.apply(.rotate(rotate))
        for old in [1, 2] {
            #expect(
                machine.apply(.rotate(rotation(of: old, to: 4, grace: .zero))) == .ended(.rotated)
            )
        }
    }

    @Test(
        "lost logins leave no session, and evict no other device",
        arguments: [SubjectCap.evictAbove(2), .rejectAbove(2), .unlimited]
    )
    func devices(cap: SubjectCap) {
        var machine = StateMachine.latest
        for number in [1, 2] {
            _ = machine.apply(Self.phone(number, device: UInt64(number)))
            machine.use(number)
        }
        for number in 3...5 { _ = machine.apply(Self.phone(number, device: 2, cap: cap)) }
        let live = machine.list(bytes("alice"))
        #expect(live.filter { !machine.isOvertaken($0) }.map(\.handle) == [1, 2, 5].map(handle))
        machine.use(5)
        #expect(machine.list(bytes("alice")).map(\.handle) == [1, 5].map(handle))
        #expect(machine.isConsistent)
    }

    @Test("a login that arrives after its retry ends no session, and ends once its id has expired")
    func lateLogin() {
        var machine = StateMachine.latest
        for number in [0, 9] { _ = machine.apply(Self.phone(number, device: 1)) }
        machine.use(0)
        #expect([0, 9].allSatisfy { machine.status($0) == .valid })
        machine.at(500_000)
        _ = machine.apply(.refresh(refresh(of: 0, to: 1)))
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(0)] && machine.isConsistent)
    }

    @Test("a device's unused logins are few, count once, and end with the logout of the last")
    func unusedLogins() {
        var machine = StateMachine.latest
        for number in 1...40 { _ = machine.apply(Self.phone(number, device: 1)) }
        #expect(machine.list(bytes("alice")).map(\.handle) == (25...40).map(handle))
        #expect(machine.apply(Self.phone(41, device: 2, cap: .rejectAbove(1))) == .limitReached)
        _ = machine.apply(Self.phone(41, device: 2, cap: .rejectAbove(2)))
        _ = machine.apply(.revoke(RevokeSession(handle: handle(40))))
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(41)] && machine.isConsistent)
        machine.at(500_000)
        _ = machine.apply(Self.phone(42, device: 2))
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(42)])
    }

    @Test("a phone that keeps its tokens ends a lost login, once that login's id has expired")
    func lostLogin() {
        var machine = StateMachine.latest
        _ = machine.apply(Self.phone(0, device: 1))
        machine.use(0)
        _ = machine.apply(Self.phone(9, device: 1, cap: .rejectAbove(1)))
        for (pair, time, count) in [(0, 499_999, 2), (1, 500_000, 1)] as [(Int, UInt64, Int)] {
            machine.at(time)
            _ = machine.apply(.refresh(refresh(of: pair, to: pair + 1)))
            #expect(machine.list(bytes("alice")).count == count && machine.isConsistent)
        }
        #expect(machine.status(0, digest: digest(2)) == .valid)
    }

    @Test("a device's session and its unused login count once, and are evicted together")
    func rivals() {
        var machine = StateMachine.latest
        _ = machine.apply(Self.phone(1, device: 1))
        machine.use(1)
        _ = machine.apply(Self.phone(2, device: 1))
        _ = machine.apply(Self.phone(3, device: 2, cap: .rejectAbove(2)))
        #expect([1, 2, 3].allSatisfy { machine.status($0) == .valid })
        _ = machine.apply(Self.phone(4, device: 3, cap: .evictAbove(2)))
        #expect(machine.list(bytes("alice")).map(\.handle) == [3, 4].map(handle))
    }
}
