// Policies, which override requests and also apply to existing sessions.

import Bytes
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Policies")
struct PolicyTests {
    private func policy(
        _ name: String = "default",
        _ revision: UInt64 = 1,
        _ change: (inout SessionPolicy) -> Void = { _ in }
    ) -> SessionPolicy {
        var policy = SessionPolicy(name: bytes(name), revision: revision)
        change(&policy)
        return policy
    }

    /// A machine with more records than one sweep step checks, stored before any session.
    private func crowded() -> StateMachine {
        var machine = StateMachine.fresh()
        for number in 0..<Limits.sweepStepsPerEntry + 10 {
            _ = machine.apply(.set(SetValue(key: key("\(number)"), value: [])))
        }
        return machine
    }

    @Test("a login gets at most the timeouts of its policy, and exactly these if it asks for none")
    func login() {
        var machine = StateMachine.fresh()
        let strict = policy("aal2") {
            $0.idle = .seconds(1_800)
            $0.lifetime = .seconds(43_200)
        }
        #expect(machine.apply(.setPolicy(strict)) == .ok)
        func ends(_ idle: UInt64?, _ lifetime: UInt64?, _ name: String = "aal2") -> [UInt64] {
            var create = StateMachineTests.login(1, "alice")
            create.idle = idle.map { .seconds($0) }
            create.lifetime = lifetime.map { .seconds($0) }
            create.policy = bytes(name)
            var copy = machine
            guard case .created(let info, _) = copy.apply(.create(create)) else { return [] }
            let idleEnd = info.idleExpiresAt?.duration(since: .test(0)).count ?? 0
            return [idleEnd / 1_000, info.expiresAt.duration(since: .test(0)).count / 1_000]
        }
        #expect(ends(nil, nil) == [1_860, 43_200])
        #expect(ends(0, 100_000) == [1_860, 43_200])
        #expect(ends(160, 600) == [170, 600])
        #expect(ends(nil, nil, "") == [1_860, 43_200])
        #expect(ends(0, 100_000, "") == [0, 100_000])
        #expect(ends(nil, nil, "unheard of") == [])
    }

    @Test("a preview counts the sessions that a change would end", arguments: [100, 20_000])
    func preview(count: Int) {
        var machine = StateMachine.fresh()
        _ = machine.apply(.setPolicy(policy("other")))
        // Half have another policy, and a fifth of the rest are old.
        for number in 0..<count {
            if number == count / 5 { machine.at(600_000) }
            var create = StateMachineTests.login(number + 1, "user\(number)")
            create.policy = bytes(number.isMultiple(of: 2) ? "other" : "")
            (create.idle, create.lifetime) = (.seconds(1_800), .seconds(43_200))
            _ = machine.apply(.create(create))
        }
        let found = machine.preview(policy { $0.lifetime = .seconds(360) }, now: .test(601_000))
        let tolerance = count / 101 / 2
        #expect(
            abs(found.sessions - count / 2) <= tolerance * 4
                && abs(found.ended - count / 10) <= tolerance * 2
        )
        #expect(
            machine.preview(policy { $0.lifetime = .seconds(900) }, now: .test(601_000)).ended == 0
        )
        #expect(
            machine.preview(policy { $0.idle = .seconds(60) }, now: .test(601_000)).ended
                == found.ended
        )
    }

    @Test("no renewal exceeds the policy's absolute timeout")
    func renewal() throws {
        var machine = StateMachine.fresh()
        _ = machine.apply(.setPolicy(policy { $0.lifetime = .seconds(1_000) }))
        _ = machine.apply(.create(StateMachineTests.login(1, "alice")))
        machine.at(900_000)
        let renew = RenewSession(
            id: HashedID(handle(1), digest(1)),
            idle: .zero,
            lifetime: .seconds(1_000)
        )
        guard case .renewed(let info) = machine.apply(.renew(renew)) else {
            Issue.record("not renewed")
            return
        }
        #expect(info.expiresAt == .test(1_000_000))
    }

    @Test("a lower limit applies to live sessions at once, swept or not")
    func lowered() {
        var machine = crowded()
        _ = machine.apply(.create(StateMachineTests.login(1, "alice", idle: 0)))
        _ = machine.apply(.create(StateMachineTests.login(2, "alice", idle: 0)))
        machine.at(400_000)
        #expect(machine.apply(.setPolicy(policy { $0.lifetime = .seconds(500) })) == .ok)
        #expect(machine.sweep != nil)
        #expect(machine.list(bytes("alice")).map(\.expiresAt) == [.test(500_000), .test(500_000)])
        machine.time = .test(500_000)
        #expect(machine.status(1) == .expired)
        #expect(machine.list(bytes("alice")).isEmpty)
        #expect(
            machine.apply(.setPolicy(policy("b"))) == .refused(.policyChangeInProgress),
            "one at a time"
        )
        #expect(machine.nextDeadline == .zero, "the leader continues the sweep")
        machine.at(500_001)
        #expect(machine.sweep == nil)
        #expect(machine.status(1) == .expired)
        #expect(machine.apply(.setPolicy(policy("b"))) == .ok)
        #expect(machine.checkInvariants() == [])
    }

    @Test("a shorter idle timeout counts unlogged uses")
    func unloggedUse() throws {
        var machine = StateMachine.fresh()
        _ = machine.apply(.create(StateMachineTests.login(1, "alice", idle: 1_000_000)))
        // Uses within a minute after the last logged one are not logged.
        machine.at(50_000)
        _ = machine.apply(.setPolicy(policy { $0.idle = .seconds(160) }))
        let view = try #require(machine.session(handle(1)))
        #expect(view.idleExpiresAt == .test(50_000 + 170_000))
    }

    @Test("all sessions of a policy end at once and permanently", arguments: [true, false])
    func ended(isCrowded: Bool) throws {
        var machine = isCrowded ? crowded() : StateMachine.fresh()
        _ = machine.apply(.setPolicy(policy("web")))
        machine.at(1)
        for number in 1...3 {
            var create = StateMachineTests.login(number, "alice")
            create.policy = number == 3 ? [] : bytes("web")
            _ = machine.apply(.create(create))
        }
        machine.at(2)
        let note = RevocationNote(reason: bytes("breach"), actor: bytes("admin"))
        var end = EndPolicy(name: bytes("web"))
        end.note = note
        end.request = RequestID(rawValue: 7)
        #expect(machine.apply(.endPolicy(end)) == .ok)
        #expect([1, 2, 3].map { machine.status($0) } == [.revoked, .revoked, .valid])
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(3)])
        let touched = machine.apply(.touch([handle(1), handle(2), handle(3)]))
        #expect(touched == .touched(1))
        var late = StateMachineTests.login(4, "alice")
        late.policy = bytes("web")
        _ = machine.apply(.create(late))
        #expect(
            machine.apply(.endPolicy(end)) == .ok,
            "a retry does not end sessions created since"
        )
        machine.at(3)
        #expect([1, 2, 3, 4].map { machine.status($0) } == [.revoked, .revoked, .valid, .valid])
        let copy = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(copy.status(1) == .revoked)
        #expect(copy.digest == machine.digest)
        end.name = bytes("gone")
        #expect(machine.apply(.endPolicy(end)) == .refused(.unknownPolicy))
        #expect(machine.checkInvariants() == [])
    }

    @Test("if two settings have the same revision, the same one wins in either order")
    func ties() {
        let settings = [policy { $0.idle = .seconds(60) }, policy { $0.idle = .seconds(90) }]
        let machines = [settings, settings.reversed()].map { order in
            var machine = StateMachine.fresh()
            for policy in order + order { _ = machine.apply(.setPolicy(policy)) }
            return machine
        }
        #expect(machines[0].policyList == machines[1].policyList)
    }

    @Test("the policy setting with the higher revision wins, in either order")
    func revisions() {
        var machine = StateMachine.fresh()
        let first = policy("web", 5) { $0.idle = .seconds(5) }
        let second = policy("web", 6) { $0.idle = .seconds(6) }
        #expect(machine.apply(.setPolicy(second)) == .ok)
        #expect(machine.apply(.setPolicy(first)) == .conflict(6))
        #expect(machine.apply(.setPolicy(second)) == .ok, "a retry")
        #expect(machine.policyList == [second])
        for number in 1..<Limits.policies {
            #expect(machine.apply(.setPolicy(policy("p\(number)"))) == .ok)
        }
        #expect(machine.apply(.setPolicy(policy("one more"))) == .refused(.tooManyPolicies))
    }

    @Test("from level 2 on, the default policy does not count toward the limit on policies")
    func defaultAtLimit() throws {
        var machine = StateMachine.fresh()
        _ = machine.apply(.create(StateMachineTests.login(1, "alice")))
        for number in 1..<Limits.policies {
            #expect(machine.apply(.setPolicy(policy("p\(number)"))) == .ok)
        }
        let last = Command.setPolicy(policy("last"))
        let end = Command.endPolicy(EndPolicy(name: bytes("default")))
        for order in [[last, end], [end, last]] {
            var group = machine
            #expect(group.apply(order[0]) == .ok)
            #expect(group.apply(order[1]) == .refused(.tooManyPolicies), "as the first release")
            #expect(group.apply(.raiseLevel(.second)) == .ok)
            #expect(group.apply(order[1]) == .ok)
            #expect(group.status(1) == .revoked)
            #expect(group.apply(.setPolicy(policy("extra"))) == .refused(.tooManyPolicies))
            let copy = try StateMachine(snapshot: group.encodedSnapshot())
            #expect(copy.digest == group.digest)
            #expect(copy.checkInvariants() == [])
            var writer = ByteWriter()
            group.policies.encode(into: &writer)
            var reader = ByteReader(writer.bytes[...])
            let tableAtFirstLevel = try? PolicyTable(from: &reader, at: .first)
            #expect(tableAtFirstLevel == nil)
        }
    }

    @Test("a subject has no more sessions than its policy allows, whatever the login requests")
    func cap() {
        var machine = StateMachine.fresh()
        _ = machine.apply(.setPolicy(policy { $0.cap = .evictAbove(2) }))
        for number in 1...4 {
            _ = machine.apply(.create(StateMachineTests.login(number, "alice")))
        }
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(3), handle(4)])
        let asked = StateMachineTests.login(5, "alice", cap: .rejectAbove(1))
        #expect(machine.apply(.create(asked)) == .limitReached)
    }

    @Test("use of a rotated id after its grace period ends the session, if the policy says so")
    func reuse() {
        for (reuse, status) in [(SessionPolicy.Reuse.report, StatusWord.valid), (.end, .revoked)] {
            var machine = StateMachine.fresh()
            _ = machine.apply(.setPolicy(policy { $0.reuse = reuse }))
            _ = machine.apply(.create(StateMachineTests.login(1, "alice")))
            _ = machine.apply(.rotate(rotation(of: 1, to: 2, grace: .seconds(30))))
            let now = MachineTime.test(30_000)
            machine.at(30_000)
            let use = machine.validate(handle(1), digest(1), now: now, purpose: .use)
            guard case .logMisuse(let misuse) = use.followUp else {
                Issue.record("the use was not logged")
                return
            }
            _ = machine.apply(.misuse([misuse]))
            #expect(machine.status(2) == status)
            let last = machine.events(after: .zero, limit: 9)?.map(\.kind).suffix(1)
            #expect(last == [reuse == .end ? .revoked : .usedAfterEnd])
        }
    }

    @Test("a validation returns when the policy requires a new id")
    func rotatesAt() {
        var machine = StateMachine.fresh()
        _ = machine.apply(.setPolicy(policy { $0.rotateAfter = .seconds(60) }))
        _ = machine.apply(.create(StateMachineTests.login(1, "alice")))
        let found = machine.validate(handle(1), digest(1), now: .test(0), purpose: .peek)
        #expect(found.rotatesAt == .test(60_000))
    }
}
