// SET, UNSET and TAKE on the fields of a session.

import Bytes
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Session fields")
struct FieldTests {
    private func field(_ name: String, _ value: String) -> SessionField {
        SessionField(name: bytes(name), value: bytes(value))
    }

    private func set(
        _ number: Int = 1,
        _ fields: SessionField...,
        ifVersion: UInt64? = nil,
        request: UInt64 = 0
    ) -> Command {
        var set = SetFields(id: HashedID(handle(number), digest(number)), fields: fields)
        set.ifVersion = ifVersion
        set.request = RequestID(rawValue: request)
        return .setFields(set)
    }

    private func unset(_ names: String..., request: UInt64 = 0) -> Command {
        var unset = UnsetFields(id: HashedID(handle(1), digest(1)), names: names.map { bytes($0) })
        unset.request = RequestID(rawValue: request)
        return .unsetFields(unset)
    }

    private func take(_ name: String, request: UInt64 = 0) -> Command {
        var take = TakeField(id: HashedID(handle(1), digest(1)), name: bytes(name))
        take.request = RequestID(rawValue: request)
        return .takeField(take)
    }

    private func machine() -> StateMachine {
        var machine = StateMachine.fresh()
        var create = login(1, "alice")
        create.fields = [field("a", "1"), field("b", "2")]
        _ = machine.apply(.create(create))
        return machine
    }

    private func fields(of machine: StateMachine) -> [String] {
        (machine.session(handle(1))?.fields ?? []).map {
            String(decoding: $0.name + [61] + $0.value, as: UTF8.self)
        }
    }

    @Test("SET changes and adds the named fields, and keeps all others and their order")
    func patch() {
        var machine = machine()
        #expect(machine.apply(set(1, field("c", "3"), field("a", "4"))) == .version(2))
        #expect(fields(of: machine) == ["a=4", "b=2", "c=3"])
        #expect(machine.apply(unset("a", "x")) == .integer(1))
        #expect(machine.apply(unset("x")) == .integer(0))
        #expect(machine.session(handle(1))?.version == 3)
        #expect(machine.apply(take("c")) == .value(bytes("3")))
        #expect(machine.apply(take("c")) == .value(nil))
        #expect(fields(of: machine) == ["b=2"])
        #expect(machine.session(handle(1))?.version == 4)
        #expect(machine.checkInvariants() == [])
    }

    @Test("SET with a version has no effect on another version")
    func versions() {
        var machine = machine()
        #expect(machine.apply(set(1, field("a", "x"), ifVersion: 1)) == .version(2))
        #expect(machine.apply(set(1, field("a", "y"), ifVersion: 1)) == .conflict(2))
        #expect(fields(of: machine) == ["a=x", "b=2"])
    }

    @Test("a retry gets the first answer, whatever changed since")
    func retries() {
        var machine = machine()
        #expect(machine.apply(set(1, field("a", "x"), ifVersion: 1, request: 7)) == .version(2))
        #expect(machine.apply(set(1, field("a", "y"), request: 8)) == .version(3))
        #expect(machine.apply(set(1, field("a", "x"), ifVersion: 1, request: 7)) == .version(2))
        #expect(fields(of: machine) == ["a=y", "b=2"])
        #expect(machine.apply(take("b", request: 9)) == .value(bytes("2")))
        #expect(machine.apply(set(1, field("b", "new"))) == .version(5))
        #expect(machine.apply(take("b", request: 9)) == .value(bytes("2")))
        #expect(machine.apply(unset("b", request: 10)) == .integer(1))
        #expect(machine.apply(set(1, field("b", "newer"))) == .version(7))
        #expect(machine.apply(unset("b", request: 10)) == .integer(1))
        #expect(fields(of: machine) == ["a=y", "b=newer"])
        #expect(machine.apply(unset("b", request: 9)) == .refused(.requestReused))
    }

    @Test("the last sixteen requests are remembered, even after a snapshot")
    func memory() throws {
        var machine = machine()
        for request in 1...17 as ClosedRange<UInt64> {
            _ = machine.apply(set(1, field("a", "\(request)"), request: request))
        }
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        for request in 2...17 as ClosedRange<UInt64> {
            let again = set(1, field("a", "again"), request: request)
            #expect(machine.apply(again) == .version(request + 1))
        }
        #expect(fields(of: machine) == ["a=17", "b=2"])
        #expect(machine.apply(set(1, field("a", "again"), request: 1)) == .version(19))
        #expect(machine.checkInvariants() == [])
    }

    @Test("a session respects its limits, and drops remembered answers first")
    func limits() {
        var machine = machine()
        let half = String(repeating: "x", count: Limits.sessionBytes / 2)
        #expect(machine.apply(set(1, field("big", half))) == .version(2))
        #expect(machine.apply(set(1, field("bigger", half))) == .refused(.tooLarge))
        #expect(machine.apply(take("big", request: 5)) == .value(bytes(half)))
        let other = String(repeating: "y", count: Limits.sessionBytes / 2)
        #expect(machine.apply(set(1, field("big", other), request: 6)) == .version(4))
        #expect(
            machine.apply(take("big", request: 5)) == .value(bytes(other)),
            "the answer is no longer remembered"
        )
        #expect(
            machine.apply(set(1, field("big", half))) == .version(6),
            "the same without a request id"
        )
        _ = machine.apply(unset("big"))
        let many = (0..<Limits.fields).map { field("field-\($0)", "") }
        let all = SetFields(id: HashedID(handle(1), digest(1)), fields: many)
        #expect(machine.apply(.setFields(all)) == .refused(.tooLarge))
        #expect(fields(of: machine) == ["a=1", "b=2"])
        #expect(machine.checkInvariants() == [])
    }

    /// As in connect-redis#328 and spring-session#2021: a slow request that saves after the logout
    /// must not restore the session, not even in part.
    @Test("a change after the session's end reports the end and has no effect")
    func late() {
        var machine = machine()
        _ = machine.apply(.revoke(RevokeSession(handle: handle(1))))
        let before = machine.gauges
        for command in [set(1, field("a", "late")), unset("a"), take("a")] {
            #expect(machine.apply(command) == .ended(.revoked))
        }
        #expect(machine.apply(set(2, field("a", "nobody"))) == .sessionNotFound)
        #expect(machine.gauges == before)
        #expect(machine.session(handle(1)) == nil)
    }

    @Test("a change with the wrong secret has no effect")
    func secret() {
        var machine = machine()
        let wrong = SetFields(id: HashedID(handle(1), digest(2)), fields: [field("a", "x")])
        #expect(machine.apply(.setFields(wrong)) == .sessionNotFound)
        #expect(fields(of: machine) == ["a=1", "b=2"])
    }

    @Test("a change of fields does not restart the idle timeout")
    func noUse() {
        var machine = machine()
        machine.at(500_000)
        _ = machine.apply(set(1, field("a", "x")))
        #expect(machine.session(handle(1))?.lastTouch == .test(0))
        machine.at(1_100_000)
        #expect(machine.apply(set(1, field("a", "y"))) == .ended(.expired))
    }

    @Test("many fields are set at once as they are one by one")
    func manyFields() {
        let fields = (0..<200).map {
            SessionField(name: bytes("\($0 * $0 % 101)"), value: bytes("\($0)"))
        }
        let (old, new) = (Array(fields[..<20]), Array(fields[20...]))
        #expect(old.setting(new) == new.reduce(old) { $0.setting([$1]) })
    }
}
