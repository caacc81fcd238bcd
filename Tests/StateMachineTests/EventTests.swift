// Events: a reader that resumes from its last event gets each later event once, in order.

import Bytes
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Events")
struct EventTests {
    private func kinds(_ machine: StateMachine, after id: EventID = .zero) -> [SessionEvent.Kind] {
        machine.events(after: id, limit: 100)?.map(\.kind) ?? []
    }

    @Test("record each step of a session's life with its log index")
    func life() throws {
        var machine = StateMachine.fresh()
        var index: UInt64 = 10
        func apply(_ command: Command, at offset: UInt64) {
            index += 1
            machine.beginEntry(at: .test(offset), commandCount: 1, index: index)
            _ = machine.apply(command)
        }
        var create = login(1, "alice", idle: 5_000, lifetime: 20_000)
        create.ip = bytes("192.0.2.7")
        apply(.create(create), at: 0)
        // Moves no deadline by a minute, so it causes no event.
        let again = RenewSession(id: HashedID(handle(1), digest(1)), idle: nil, lifetime: nil)
        apply(
            .renew(
                RenewSession(
                    id: HashedID(handle(1), digest(1)),
                    idle: nil,
                    lifetime: Milliseconds(100_000)
                )
            ),
            at: 1_000
        )
        apply(.renew(again), at: 1_500)
        apply(.rotate(rotation(of: 1, to: 2, grace: .zero)), at: 2_000)
        let note = RevocationNote(reason: bytes("logout"), actor: bytes("alice"))
        apply(.revoke(RevokeSession(handle: handle(2), note: note)), at: 3_000)
        apply(.create(login(3, "bob", idle: 1_000, lifetime: 20_000)), at: 3_000)
        apply(.time, at: 4_062)
        let events = try #require(machine.events(after: .zero, limit: 100))
        #expect(
            events.map(\.kind) == [.created, .renewed, .rotated, .revoked, .created, .expired]
        )
        #expect(events.map(\.id.index) == [11, 12, 14, 15, 16, 17])
        #expect(events.map(\.id.ordinal) == [0, 0, 0, 0, 0, 0])
        #expect(events[0].ip == bytes("192.0.2.7"))
        #expect(events[2].successor == handle(2))
        #expect(events[3].reason == bytes("logout"))
        #expect(events[3].actor == bytes("alice"))
        #expect(events[5].reason == bytes("idle"))
        #expect(events[5].time == .test(4_062))
        #expect(
            events.map(\.subject) == Array(repeating: bytes("alice"), count: 4) + [
                bytes("bob"), bytes("bob"),
            ]
        )
    }

    @Test("a reader that resumes from its last event id misses none and gets none twice")
    func resumed() throws {
        var machine = StateMachine.fresh()
        var random = SeededRandom(7)
        var seen: [SessionEvent] = []
        var number = 0
        for index in 1...400 as ClosedRange<UInt64> {
            machine.beginEntry(at: .test(index), commandCount: 1, index: index)
            for _ in 0..<random.below(4) {
                number += 1
                _ = machine.apply(.create(login(number, "user-\(number)")))
            }
            if random.below(5) == 0 {
                machine = try StateMachine(snapshot: machine.encodedSnapshot())
            }
            while random.below(3) == 0 {
                let last = seen.last?.id ?? .zero
                seen += try #require(machine.events(after: last, limit: 1 + random.below(5)))
            }
        }
        while let more = machine.events(after: seen.last?.id ?? .zero, limit: 7), !more.isEmpty {
            seen += more
        }
        #expect(seen.map(\.handle) == (1...number).map { handle($0) })
        #expect(number > 300)
        #expect(machine.lastEvent == seen.last?.id)
    }

    @Test("old events are dropped at the size limit, and readers that need them get an error")
    func dropped() throws {
        var machine = StateMachine.fresh()
        let user = String(repeating: "u", count: 1_000)
        var first: EventID?
        for index in 1...UInt64(Limits.eventLogBytes / 1_000 + 100) {
            machine.beginEntry(at: .test(index), commandCount: 1, index: index)
            _ = machine.apply(.create(login(Int(index), user + "\(index % 50)")))
            first = first ?? machine.lastEvent
        }
        #expect(first != nil && machine.events(after: first, limit: 10) == nil)
        #expect(
            machine.events(after: .zero, limit: 10) == nil,
            "a reader that needs dropped events"
        )
        #expect(machine.events(after: machine.lastEvent.next, limit: 10) == nil, "another history")
        let kept = try #require(machine.events(after: nil, limit: 10))
        #expect(kept.count == 10)
        #expect(kept[0].id.index > 50)
        #expect(machine.events(after: kept[0].id, limit: 3)?.first?.id == kept[1].id)
        let copy = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(copy.digest == machine.digest)
        #expect(
            copy.events(after: kept[0].id, limit: 3) == machine.events(after: kept[0].id, limit: 3)
        )
    }

    @Test("a rotated id in its own grace period is no misuse, even if its successor has none")
    func reusedInGrace() {
        var machine = StateMachine.fresh()
        var policy = SessionPolicy(name: bytes("default"), revision: 1)
        policy.reuse = .end
        _ = machine.apply(.setPolicy(policy))
        _ = machine.apply(.create(login(1, "alice")))
        for (old, grace) in [(1, 30), (2, 0)] {
            let rotate = rotation(of: old, to: old + 1, grace: .seconds(UInt64(grace)))
            _ = machine.apply(.rotate(rotate))
        }
        func use(at now: UInt64) -> FollowUp {
            machine.validate(handle(1), digest(1), now: .test(now), purpose: .use).followUp
        }
        #expect(use(at: 1_000) == .answer)
        #expect(use(at: 30_000) == .logTime, "by machine time the grace period lasts")
        let misuse = Misuse(handle: handle(1), kind: .afterEnd)
        _ = machine.apply(.misuse([misuse]))
        #expect(machine.status(3) == .valid)
        machine.at(30_000)
        #expect(use(at: 30_000) == .logMisuse(misuse))
        _ = machine.apply(.misuse([misuse]))
        #expect(machine.status(3) == .revoked)
    }

    @Test("a tentative validation of a rotated id logs no reuse")
    func tentativeValidation() {
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(.floor))
        for number in [1, 5] { _ = machine.apply(.create(login(number, "alice"))) }
        _ = machine.apply(.rotate(rotation(of: 1, to: 2, grace: .zero)))
        _ = machine.apply(.revoke(RevokeSession(handle: handle(5))))
        for (number, isDoubted) in [(1, true), (5, false)] {
            var request = ValidateSession(
                handle: handle(number),
                digest: digest(number),
                purpose: .use
            )
            request.isTentative = true
            let validation = machine.validate(request, now: machine.time)
            let misuse = FollowUp.logMisuse(Misuse(handle: handle(number), kind: .afterEnd))
            #expect(validation.isUnconfirmed == isDoubted)
            #expect(validation.followUp == (isDoubted ? .answer : misuse))
        }
    }

    @Test("a rejected login and a use after the end are reported once")
    func misuses() {
        var machine = StateMachine.fresh()
        _ = machine.apply(.create(login(1, "alice")))
        #expect(machine.apply(.create(login(2, "alice", cap: .rejectAbove(1)))) == .limitReached)
        _ = machine.apply(.revoke(RevokeSession(handle: handle(1))))
        func use(_ client: ClientInfo) -> FollowUp {
            machine.validate(
                handle(1),
                digest(1),
                now: machine.time,
                purpose: .use,
                client: client
            ).followUp
        }
        let misuse = Misuse(handle: handle(1), kind: .afterEnd, ip: bytes("192.0.2.9"))
        #expect(use(ClientInfo(ip: bytes("192.0.2.9"))) == .logMisuse(misuse))
        for _ in 0..<3 { #expect(machine.apply(.misuse([misuse])) == .ok) }
        #expect(use(ClientInfo()) == .answer)
        #expect(kinds(machine) == [.created, .limitReached, .revoked, .usedAfterEnd])
        let last = machine.events(after: .zero, limit: 9)?.last
        #expect(last?.ip == bytes("192.0.2.9"))
        #expect(last?.reason == bytes("revoked"))
    }
}
