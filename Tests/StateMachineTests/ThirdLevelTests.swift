// Tests what cluster level 3 adds to rotations and fields, and the login of a guest.

import Bytes
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Sessions at level 3")
struct ThirdLevelTests {
    private var machine = StateMachine.fresh()
    private let cart = SessionField(name: bytes("cart"), value: bytes("a secret book"))

    private func stores(_ text: String) -> Bool {
        machine.encodedSnapshot().firstRange(of: text.utf8) != nil
    }

    @Test("beyond 1,024 rotations the oldest ids are unknown, and a late login revives none")
    mutating func endlessRotation() {
        _ = machine.apply(.raiseLevel(.third))
        _ = machine.apply(.create(login(0, "alice")))
        for number in 0..<3_000 {
            _ = machine.apply(.rotate(rotation(of: number, to: number + 1, grace: .zero)))
        }
        #expect(
            [0, 1, 1_975, 1_976, 3_000].map { machine.status($0) } == [
                .unknown, .unknown, .unknown, .revoked, .valid,
            ]
        )
        #expect(machine.apply(.create(login(0, "alice"))) == .handleTaken)
        machine.at(600_000)
        #expect(machine.gauges.tombstones == 1_024 && machine.fullCheck == [])
        #expect(machine.apply(.revoke(RevokeSession(handle: handle(1_976)))) == .revoked(1))
    }

    @Test("a successor's secret is erased after the grace period", arguments: [true, false])
    mutating func erasure(wasRotatedAtLevelTwo: Bool) {
        _ = machine.apply(.raiseLevel(wasRotatedAtLevelTwo ? .second : .third))
        _ = machine.apply(.create(login(0, "alice")))
        _ = machine.apply(
            .rotate(rotation(of: 0, to: 1, grace: .seconds(30), sealed: bytes("first secret")))
        )
        machine.at(20_000)
        _ = machine.apply(
            .rotate(rotation(of: 1, to: 2, grace: .seconds(30), sealed: bytes("second secret")))
        )
        _ = machine.apply(
            .renew(
                RenewSession(
                    id: HashedID(handle(2), digest(2)),
                    idle: .zero,
                    lifetime: .seconds(20_000)
                )
            )
        )
        machine.at(30_000)
        #expect(stores("first secret") == wasRotatedAtLevelTwo)
        _ = machine.apply(.raiseLevel(.third))
        #expect(!stores("first secret") && stores("second secret"))
        machine.at(19_000_000)
        #expect(
            !stores("second secret") && machine.status(0) == .revoked && machine.fullCheck == []
        )
        #expect(machine.apply(.revoke(RevokeSession(handle: handle(0)))) == .revoked(1))
    }

    @Test("a guest's fields go to one login, once, and are erased after the time for retries")
    mutating func guest() {
        _ = machine.apply(.raiseLevel(.third))
        var (guest, user) = (login(0, "guest"), login(5, "alice"))
        guest.fields = [cart, SessionField(name: bytes("role"), value: bytes("admin"))]
        (user.fields, user.awaitsGuest) = (
            [SessionField(name: bytes("role"), value: bytes("user"))], true
        )
        for create in [guest, user] { _ = machine.apply(.create(create)) }
        _ = machine.apply(.rotate(rotation(of: 0, to: 1, grace: .seconds(30))))
        let handOver = Command.handOver(
            HandOver(id: HashedID(handle(0), digest(0)), login: handle(5))
        )
        for _ in 0..<2 { #expect(machine.apply(handOver) == .handedOver(guest.fields)) }
        #expect(machine.status(1) == .revoked)
        #expect(
            machine.apply(
                .handOver(HandOver(id: HashedID(handle(1), digest(1)), login: handle(6)))
            ) == .ended(.revoked)
        )
        #expect(
            machine.apply(
                .handOver(HandOver(id: HashedID(handle(1), digest(9)), login: handle(5)))
            ) == .sessionNotFound
        )
        let adopt = Command.adopt(AdoptFields(handle: handle(5), fields: guest.fields))
        #expect(
            machine.apply(adopt) == .ok
                && machine.session(handle(5))?.fields == user.fields + [cart]
        )
        _ = machine.apply(
            .unsetFields(UnsetFields(id: HashedID(handle(5), digest(5)), names: [cart.name]))
        )
        #expect(machine.apply(adopt) == .ok && machine.session(handle(5))?.fields == user.fields)
        machine.at(600_000)
        #expect(
            !stores("a secret book") && machine.status(1) == .revoked && machine.fullCheck == []
        )
    }

    @Test("fields change in all sessions of a subject or in none, and a retry undoes nothing")
    mutating func allSessions() {
        var full = login(1, "alice")
        full.fields = [
            SessionField(
                name: bytes("big"),
                value: [UInt8](repeating: 0, count: Limits.sessionBytes - 10)[...]
            )
        ]
        for create in [login(0, "alice"), full, login(2, "bob")] {
            _ = machine.apply(.create(create))
        }
        var change = ChangeSubject(subject: bytes("alice"))
        (change.fields, change.request) = ([cart], .one)
        #expect(
            machine.apply(.changeSubject(change)) == .refused(.tooLarge) && !stores("a secret book")
        )
        change.removedNames = [bytes("big")]
        #expect(machine.apply(.changeSubject(change)) == .integer(2))
        #expect((0...2).map { machine.session(handle($0))?.fields } == [[cart], [cart], []])
        _ = machine.apply(
            .unsetFields(UnsetFields(id: HashedID(handle(0), digest(0)), names: [cart.name]))
        )
        _ = machine.apply(.create(login(3, "alice")))
        #expect(machine.apply(.changeSubject(change)) == .integer(3))
        #expect([0, 3].allSatisfy { machine.session(handle($0))?.fields == [] }, "a retry")
    }

    @Test("the most sessions of a subject change at once, unless they are large")
    mutating func manySessions() {
        for number in 0..<Limits.sessionsPerSubject {
            var create = login(number, "alice")
            create.fields = (0..<12).map {
                SessionField(
                    name: bytes("field \($0)"),
                    value: [UInt8](repeating: 0, count: 150)[...]
                )
            }
            _ = machine.apply(.create(create))
        }
        var change = ChangeSubject(subject: bytes("alice"))
        change.fields = [cart]
        #expect(machine.apply(.changeSubject(change)) == .integer(Limits.sessionsPerSubject))
        change.fields[0].value = [UInt8](repeating: 1, count: 4_096)[...]
        #expect(machine.apply(.changeSubject(change)) == .refused(.tooManyToChange))
    }
}
